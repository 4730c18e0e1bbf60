/** Passes inputs to the loop of one daemon, one at a time. A stalled process gets them later. */
import type { LoopInput } from '@n3x/core/loop/input';

/** Maximum number of inputs that wait for a stalled process. Further ones are lost, as in a full socket buffer. */
const STALL_BACKLOG = 20_000;

/** The inputs of one daemon. */
export class Inbox {
  readonly #take: (input: LoopInput) => void;
  readonly #replace: (input: LoopInput) => readonly LoopInput[] | undefined;
  #isStalled = false;
  #backlog: LoopInput[] = [];
  /** Inputs that arrived while the loop was working. It takes them next. */
  #queue: LoopInput[] = [];
  #isBusy = false;

  /** `take` receives one input at a time. `replace` may replace an input. If it returns undefined, the input stays. */
  constructor(take: (input: LoopInput) => void, replace: (input: LoopInput) => readonly LoopInput[] | undefined) {
    this.#take = take;
    this.#replace = replace;
  }

  get isStalled(): boolean {
    return this.#isStalled;
  }

  /** Holds back all further inputs. */
  stall(): void {
    this.#isStalled = true;
  }

  /** Passes on the waiting inputs. */
  resume(): void {
    if (!this.#isStalled) return;
    this.#isStalled = false;
    for (const input of this.#backlog.splice(0)) this.put(input);
  }

  /** Drops the waiting inputs, because the process has ended. */
  clear(): void {
    this.#isStalled = false;
    this.#backlog = [];
    this.#queue = [];
  }

  /** Passes an input on, or keeps it for later. */
  put(input: LoopInput): void {
    if (this.#isStalled) {
      if (this.#backlog.length < STALL_BACKLOG) this.#backlog.push(input);
      return;
    }
    const replacements = this.#replace(input);
    if (replacements !== undefined) this.#queue.push(...replacements);
    else if (this.#isBusy) this.#queue.push(input);
    if (this.#isBusy) return;
    this.#isBusy = true;
    if (replacements === undefined) this.#take(input);
    while (this.#queue.length > 0) {
      const next = this.#queue.shift();
      if (next !== undefined) this.#take(next);
    }
    this.#isBusy = false;
  }
}
