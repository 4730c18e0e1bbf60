/**
 * The clients of one simulated host and their pending requests. Checks that each request gets exactly one answer in
 * time.
 */
import type { LoopInput } from '@n3x/core/loop/input';
import type { ClientPort, CommandOutcome, ReadOutcome } from '@n3x/core/ports/client';
import { Violation } from './observer.ts';
import { rule } from './rule.ts';

/** Number of answered requests to remember. */
const ANSWERED_KEPT = 4_096;

export const ANSWERED_ONCE = rule('S2 answered-once', {
  summary: 'a request is answered once, by its deadline',
  promise: 'Every request gets exactly one answer by its deadline: the result, or that the result is unknown.',
  broken:
    'A request got no answer, or two. Look at whether the host restarted, lost its role or dropped the request in between.',
  shows: ['clients', 'reads', 'applies'],
});

/** A command from a client. */
export type AskedCommand = Extract<LoopInput, { type: 'command' }>['command'];

/** Who asks for a command, and the permit with which the host allowed it. */
export type Requester = Pick<Extract<LoopInput, { type: 'command' }>, 'principal' | 'permit'>;

/** Called once. Gets undefined when the daemon ends first. */
export type CommandDone = (outcome: CommandOutcome | undefined) => void;
export type ReadDone = (outcome: ReadOutcome | undefined) => void;

/** A pending request of a client. */
interface Pending<Done> {
  /** On the host's monotonic clock. */
  readonly deadlineMs: number;
  readonly done: Done;
}

type PendingCommand = Pending<CommandDone> & { readonly requestId: string };

export class HostClients implements ClientPort {
  readonly #hostName: string;
  readonly #input: (input: LoopInput) => void;
  readonly #onAnswer: (requestId: string, outcome: CommandOutcome) => void;
  readonly #commands = new Map<number, PendingCommand>();
  readonly #reads = new Map<number, Pending<ReadDone>>();
  /** Requests that already have an answer. */
  readonly #answered = new Set<number>();
  #nextRequest = 1;

  /** `onAnswer` sees each answer to a command before the client. */
  constructor(
    hostName: string,
    input: (input: LoopInput) => void,
    onAnswer: (requestId: string, outcome: CommandOutcome) => void,
  ) {
    this.#hostName = hostName;
    this.#input = input;
    this.#onAnswer = onAnswer;
  }

  /** Sends a command. Returns a function with which the client stops waiting. */
  command(
    requestId: string,
    command: AskedCommand,
    deadlineMs: number,
    done: CommandDone,
    by: Requester = { principal: 'client' },
  ): () => void {
    const id = this.#nextRequest++;
    this.#commands.set(id, { requestId, deadlineMs, done });
    this.#input({ type: 'command', id, requestId, command, ...by, deadlineMs });
    return () => {
      if (this.#commands.delete(id)) this.#input({ type: 'cancel', id });
    };
  }

  /** Sends a read, like {@link command}. */
  read(deadlineMs: number, done: ReadDone): () => void {
    const id = this.#nextRequest++;
    this.#reads.set(id, { deadlineMs, done });
    this.#input({ type: 'read', id, deadlineMs });
    return () => {
      if (this.#reads.delete(id)) this.#input({ type: 'cancel', id });
    };
  }

  /** Ends all pending requests without an answer, because the daemon has ended. */
  lose(): void {
    const lost = [...this.#commands.values(), ...this.#reads.values()];
    this.#commands.clear();
    this.#reads.clear();
    for (const { done } of lost) done(undefined);
  }

  /** Throws a {@link Violation} for a request whose answer is overdue. */
  checkDeadlines(nowMs: number): void {
    const overdue = (what: string) =>
      new Violation(ANSWERED_ONCE, `${this.#hostName} has not answered ${what} by its deadline`);
    for (const { requestId, deadlineMs } of this.#commands.values())
      if (deadlineMs < nowMs) throw overdue(`request ${requestId}`);
    for (const [id, { deadlineMs }] of this.#reads) if (deadlineMs < nowMs) throw overdue(`read ${id} of its clients`);
  }

  commandDone(id: number, outcome: CommandOutcome): void {
    const waiting = this.#takeAnswered(this.#commands, id);
    if (waiting === undefined) return;
    this.#onAnswer(waiting.requestId, outcome);
    waiting.done(outcome);
  }

  readDone(id: number, outcome: ReadOutcome): void {
    this.#takeAnswered(this.#reads, id)?.done(outcome);
  }

  /** Removes and returns a request that gets its answer, unless its client has left. Throws at a second answer. */
  #takeAnswered<Request>(pending: Map<number, Request>, id: number): Request | undefined {
    if (this.#answered.has(id))
      throw new Violation(ANSWERED_ONCE, `${this.#hostName} answers request ${id} of its clients a second time`);
    const waiting = pending.get(id);
    if (!pending.delete(id)) return undefined;
    this.#answered.add(id);
    if (this.#answered.size > ANSWERED_KEPT) {
      const [oldest = 0] = this.#answered;
      this.#answered.delete(oldest);
    }
    return waiting;
  }

  changed(): void {
    // The clients of the simulator watch nothing.
  }

  reset(): void {
    // The clients of the simulator watch nothing.
  }
}
