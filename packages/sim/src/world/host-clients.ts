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
interface PendingCommand {
  readonly requestId: string;
  /** On the host's monotonic clock. */
  readonly deadlineMs: number;
  readonly done: CommandDone;
}

export class HostClients implements ClientPort {
  readonly #hostName: string;
  readonly #input: (input: LoopInput) => void;
  readonly #onAnswer: (requestId: string, outcome: CommandOutcome) => void;
  readonly #commands = new Map<number, PendingCommand>();
  readonly #reads = new Map<number, ReadDone>();
  /** Commands that already have an answer. */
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
    this.#reads.set(id, done);
    this.#input({ type: 'read', id, deadlineMs });
    return () => {
      if (this.#reads.delete(id)) this.#input({ type: 'cancel', id });
    };
  }

  /** Ends all pending requests without an answer, because the daemon has ended. */
  lose(): void {
    const lost = [...[...this.#commands.values()].map((waiting) => waiting.done), ...this.#reads.values()];
    this.#commands.clear();
    this.#reads.clear();
    for (const done of lost) done(undefined);
  }

  /** Throws a {@link Violation} for a command whose answer is overdue. */
  checkDeadlines(nowMs: number): void {
    for (const { requestId, deadlineMs } of this.#commands.values()) {
      if (deadlineMs >= nowMs) continue;
      throw new Violation(ANSWERED_ONCE, `${this.#hostName} has not answered request ${requestId} by its deadline`);
    }
  }

  commandDone(id: number, outcome: CommandOutcome): void {
    const waiting = this.#commands.get(id);
    this.#commands.delete(id);
    if (waiting === undefined) {
      if (!this.#answered.has(id)) return;
      throw new Violation(ANSWERED_ONCE, `${this.#hostName} answers request ${id} of its clients a second time`);
    }
    this.#answered.add(id);
    if (this.#answered.size > ANSWERED_KEPT) {
      const [oldest = 0] = this.#answered;
      this.#answered.delete(oldest);
    }
    this.#onAnswer(waiting.requestId, outcome);
    waiting.done(outcome);
  }

  readDone(id: number, outcome: ReadOutcome): void {
    const done = this.#reads.get(id);
    this.#reads.delete(id);
    done?.(outcome);
  }

  changed(): void {
    // The clients of the simulator watch nothing.
  }

  reset(): void {
    // The clients of the simulator watch nothing.
  }
}
