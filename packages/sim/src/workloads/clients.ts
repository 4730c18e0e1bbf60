/**
 * The clients of a world. Each sends one operation at a time to some host. If that host is down, has no quorum or takes
 * too long, the client repeats the request under the same id at another host. Some are impatient and ask a second host
 * while the first one is still working.
 */
import type { Random } from '@n3x/core/base/random';
import type { Trace } from '../trace/trace.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { World } from '../world/world.ts';
import type { History, RecordedOperation } from './history.ts';
import {
  type Answer,
  type Operation,
  type ReadResult,
  readObject,
  type ScriptedOperation,
  type Workload,
} from './operation.ts';

/** Time limit for a host to handle a request, in ms. */
const TIMEOUT_MS = 5_000;
/** How long a client waits for an answer before it tries another host, in ms. A stalled host sends none. */
const ANSWER_WAIT_MS = 6_000;
/** Percentage of attempts that the client aborts early, and the maximum time in ms until it does. */
const ABORTED_PERCENT = 2;
const ABORT_DELAY_MAX_MS = 2_000;
/** Pause before another host is tried, in ms. */
const RETRY_MS = 100;
/** How many of a thousand operations go to two hosts at the same time. */
const IMPATIENT_PERMILLE = 30;
/** Number of attempts after which a client gives up. Whether the operation took effect may then be unknown. */
const ATTEMPTS_MAX = 6;
/** How many of ten operations are given up after one to three attempts. */
const EARLY_GIVE_UPS_IN_TEN = 3;

/** All clients of one run. */
export class Clients {
  readonly #world: World;
  readonly #workload: Workload;
  readonly #random: Random;
  readonly #history: History;
  readonly #trace: Trace;
  #stopping = false;
  #busy = 0;
  #sequence = 1;

  constructor(world: World, workload: Workload, random: Random, history: History, trace: Trace) {
    this.#world = world;
    this.#workload = workload;
    this.#random = random;
    this.#history = history;
    this.#trace = trace;
  }

  /** Number of clients in the middle of an operation. */
  get busy(): number {
    return this.#busy;
  }

  /** Starts all clients, with random operations or the ones of a `script`. */
  start(script?: readonly ScriptedOperation[]): void {
    if (script !== undefined) {
      const startedAtMs = this.#world.timeline.nowMs;
      for (const number of new Set(script.map(({ client }) => client))) {
        const operationsOfClient = script.filter(({ client }) => client === number).sort((a, b) => a.atMs - b.atMs);
        new Client(this, number, this.#random.fork(`client/${number}`)).play(operationsOfClient, startedAtMs);
      }
      return;
    }
    for (let number = 1; number <= this.#workload.clients; number++) {
      new Client(this, number, this.#random.fork(`client/${number}`)).rest();
    }
  }

  /** Starts no new operations. Pending ones are repeated until they succeed. */
  finish(): void {
    this.#stopping = true;
  }

  get stopping(): boolean {
    return this.#stopping;
  }

  get world(): World {
    return this.#world;
  }

  get workload(): Workload {
    return this.#workload;
  }

  /** A unique number for an operation. */
  next(): number {
    return this.#sequence++;
  }

  /** Records the start of an operation. */
  begin(client: number, operation: Operation, requestId: string): RecordedOperation {
    this.#busy++;
    this.#trace.record({ type: 'invoke', client, host: '', text: `${requestId} ${label(operation)}` });
    return this.#history.invoke(client, operation, requestId, this.#world.timeline.nowMs);
  }

  /** Records the end of an operation, with or without an answer. */
  end(recorded: RecordedOperation, answer: Answer | undefined, host: string): void {
    this.#busy--;
    const text = `${recorded.requestId} ${answerText(answer)}`;
    this.#trace.record({ type: 'return', client: recorded.client, host, text });
    if (answer === undefined) this.#history.abandon(recorded, this.#world.timeline.nowMs);
    else this.#history.return(recorded, answer, this.#world.timeline.nowMs);
  }
}

class Client {
  readonly #clients: Clients;
  readonly #number: number;
  readonly #random: Random;
  /** The result of the client's last read of each object. */
  readonly #reads = new Map<string, ReadResult>();

  constructor(all: Clients, number: number, random: Random) {
    this.#clients = all;
    this.#number = number;
    this.#random = random;
  }

  /** Waits for a while, then starts the next operation. */
  rest(): void {
    const { pauseMs } = this.#clients.workload;
    this.#clients.world.timeline.after(this.#random.below(2 * pauseMs + 1), () => {
      if (!this.#clients.stopping) this.#operate();
    });
  }

  /** Executes the operations of a script in order. */
  play([next, ...rest]: readonly ScriptedOperation[], startedAtMs: number): void {
    if (next === undefined) return;
    this.#clients.world.timeline.at(startedAtMs + next.atMs, () => {
      if (!this.#clients.stopping) this.#attempt(next.operation, next.requestId, () => this.play(rest, startedAtMs));
    });
  }

  #operate(): void {
    const sequence = this.#clients.next();
    const operation = this.#clients.workload.next({
      random: this.#random,
      sequence,
      lastRead: (object) => this.#reads.get(object),
    });
    this.#attempt(operation, `c${this.#number}.${sequence}`, () => this.rest());
  }

  #attempt(operation: Operation, requestId: string, then: () => void): void {
    // Draws of one operation never affect the next one, so that a script can omit some.
    const random = this.#random.fork(requestId);
    const recorded = this.#clients.begin(this.#number, operation, requestId);
    const attempts = new Attempts(this.#clients, random, recorded, (answer, host) => {
      if (answer?.type === 'read') this.#reads.set(operation.object, answer.found);
      this.#clients.end(recorded, answer, host);
      then();
    });
    attempts.next();
    if (random.below(1_000) < IMPATIENT_PERMILLE) attempts.next();
  }
}

/** The attempts of one operation. */
class Attempts {
  readonly #clients: Clients;
  readonly #random: Random;
  readonly #recorded: RecordedOperation;
  readonly #done: (answer: Answer | undefined, host: string) => void;
  readonly #maxAttempts: number;
  #lastHost: SimulatedHost | undefined;
  #attemptCount = 0;
  #openAttempts = 0;
  #isOver = false;
  /** Whether any attempt may have taken effect. */
  #mayHaveTakenEffect = false;

  constructor(
    all: Clients,
    random: Random,
    recorded: RecordedOperation,
    done: (answer: Answer | undefined, host: string) => void,
  ) {
    this.#clients = all;
    this.#random = random;
    this.#recorded = recorded;
    this.#done = done;
    this.#maxAttempts = random.below(10) < EARLY_GIVE_UPS_IN_TEN ? 1 + random.below(3) : ATTEMPTS_MAX;
  }

  /** Sends the operation to some host, unless it has ended. */
  next(): void {
    if (this.#isOver) return;
    this.#attemptCount++;
    this.#openAttempts++;
    const host = this.#choose();
    let isOpen = true;
    const close = (settle: () => void): void => {
      if (!isOpen) return;
      isOpen = false;
      this.#openAttempts--;
      if (!this.#isOver) settle();
    };
    const failed = (isUnknown: boolean): void =>
      close(() => {
        this.#mayHaveTakenEffect ||= isUnknown;
        this.#retry();
      });
    const answered = (answer: Answer): void => close(() => this.#finish(answer, host?.name ?? ''));
    const cancel = host === undefined ? undefined : this.#send(host, answered, failed);
    if (cancel === undefined) {
      // No host accepted it, so it had no effect.
      failed(false);
      return;
    }
    const abortsEarly = this.#random.below(100) < ABORTED_PERCENT;
    this.#clients.world.timeline.after(abortsEarly ? this.#random.below(ABORT_DELAY_MAX_MS) : ANSWER_WAIT_MS, () => {
      if (!isOpen) return;
      cancel();
      failed(true);
    });
  }

  /** Picks a random running host. In one of four cases, it keeps the host of the previous attempt. */
  #choose(): SimulatedHost | undefined {
    const up = this.#clients.world.hosts.filter((host) => host.isUp);
    const keepsHost = this.#random.below(4) === 0 && this.#lastHost?.isUp === true;
    if (!keepsHost) this.#lastHost = up[this.#random.below(Math.max(1, up.length))];
    return this.#lastHost;
  }

  /**
   * Sends the operation to a host. Returns a function that cancels the wait for the answer, or undefined if the host
   * did not accept the request.
   */
  #send(
    host: SimulatedHost,
    answered: (answer: Answer) => void,
    failed: (isUnknown: boolean) => void,
  ): (() => void) | undefined {
    const { operation, requestId } = this.#recorded;
    if (operation.type === 'read') {
      return host.read(TIMEOUT_MS, (outcome) => {
        const state = host.loop?.state;
        if (outcome?.type !== 'ready' || state === undefined) failed(false);
        else answered({ type: 'read', found: readObject(state, operation.object) });
      });
    }
    return host.command(requestId, operation.command, TIMEOUT_MS, (outcome) => {
      if (outcome?.type === 'result') answered({ type: 'written', result: outcome.result });
      else failed(outcome === undefined || outcome.failure.outcome === 'unknown');
    });
  }

  /**
   * Once no attempt is open, tries again or gives up. After the load has ended, only the operations that give up early
   * have a limit.
   */
  #retry(): void {
    if (this.#openAttempts > 0) return;
    if (this.#attemptCount < this.#maxAttempts || (this.#clients.stopping && this.#maxAttempts === ATTEMPTS_MAX)) {
      this.#clients.world.timeline.after(RETRY_MS + this.#random.below(RETRY_MS), () => {
        this.next();
      });
      return;
    }
    // The outcome is unknown if any attempt may have taken effect. Otherwise the operation had no effect.
    this.#finish(this.#mayHaveTakenEffect ? undefined : { type: 'none' }, '');
  }

  #finish(answer: Answer | undefined, host: string): void {
    this.#isOver = true;
    this.#done(answer, host);
  }
}

function label(operation: Operation): string {
  return operation.type === 'read'
    ? `read ${operation.object}`
    : `${operation.command.type} ${operation.object}${operation.expected === undefined ? '' : ' if unchanged'}`;
}

function answerText(answer: Answer | undefined): string {
  if (answer === undefined) return 'unknown';
  if (answer.type === 'none') return 'no effect';
  if (answer.type === 'read') return `found ${JSON.stringify(answer.found)}`;
  const { result } = answer;
  return result.ok
    ? `ok at ${result.index}${result.changed ? '' : ', unchanged'}`
    : `${result.error.code} at ${result.index}`;
}
