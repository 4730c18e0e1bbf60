/** Records all requests of clients and their answers, in order, for the checkers. */
import type { Answer, Operation } from './operation.ts';

/**
 * One operation of one client. Times ending in `At` are positions in the order of all recorded events. Those ending in
 * `AtMs` are simulated ms.
 */
export interface RecordedOperation {
  readonly client: number;
  readonly operation: Operation;
  readonly requestId: string;
  readonly invokedAt: number;
  readonly invokedAtMs: number;
  /** Infinite until there is an answer. */
  returnedAt: number;
  returnedAtMs: number;
  answer: Answer | undefined;
  /** When the client gave up. Infinite until then. */
  abandonedAt: number;
  abandonedAtMs: number;
}

/** An invocation or an answer. */
export interface Moment {
  readonly at: number;
  readonly recorded: RecordedOperation;
  readonly isReturn: boolean;
}

/**
 * Minimum number of recent operations kept per object, unless the history keeps all. Older operations have already been
 * checked.
 */
const KEPT_MIN = 1_000;

/** All operations by object. */
export class History {
  readonly #byObject = new Map<string, RecordedOperation[]>();
  /** Operations that may still get an answer, oldest first. */
  readonly #pending = new Set<RecordedOperation>();
  /** The invocations and answers that `takeSettled` has not yet returned. */
  #moments: Moment[] = [];
  readonly #keepsAll: boolean;
  #nextPosition = 0;
  #size = 0;
  #unanswered = 0;

  /** Keeps either `all` operations, or the last {@link KEPT_MIN} on each object. */
  constructor(keeps: 'all' | 'recent' = 'all') {
    this.#keepsAll = keeps === 'all';
  }

  /** Number of operations so far. */
  get size(): number {
    return this.#size;
  }

  /** Number of operations without an answer. */
  get unknown(): number {
    return this.#unanswered;
  }

  /** The kept histories of all objects. */
  get objects(): ReadonlyMap<string, readonly RecordedOperation[]> {
    return this.#byObject;
  }

  /** Records a request. */
  invoke(client: number, operation: Operation, requestId: string, atMs: number): RecordedOperation {
    const recorded: RecordedOperation = {
      client,
      operation,
      requestId,
      invokedAt: this.#nextPosition++,
      invokedAtMs: atMs,
      returnedAt: Number.POSITIVE_INFINITY,
      returnedAtMs: Number.POSITIVE_INFINITY,
      answer: undefined,
      abandonedAt: Number.POSITIVE_INFINITY,
      abandonedAtMs: Number.POSITIVE_INFINITY,
    };
    const list = this.#byObject.get(operation.object);
    if (list === undefined) this.#byObject.set(operation.object, [recorded]);
    else list.push(recorded);
    // Remove many at a time, since removing one with each operation would be slow.
    if (!this.#keepsAll && list !== undefined && list.length >= 2 * KEPT_MIN) list.splice(0, KEPT_MIN);
    this.#moments.push({ at: recorded.invokedAt, recorded, isReturn: false });
    this.#pending.add(recorded);
    this.#size++;
    this.#unanswered++;
    return recorded;
  }

  /** Records an answer. */
  return(recorded: RecordedOperation, answer: Answer, atMs: number): void {
    recorded.answer = answer;
    recorded.returnedAt = this.#nextPosition++;
    recorded.returnedAtMs = atMs;
    this.#moments.push({ at: recorded.returnedAt, recorded, isReturn: true });
    this.#pending.delete(recorded);
    this.#unanswered--;
  }

  /** Records that no answer will come. The operation may have taken effect, or may still do so. */
  abandon(recorded: RecordedOperation, atMs: number): void {
    this.#pending.delete(recorded);
    recorded.abandonedAt = this.#nextPosition++;
    recorded.abandonedAtMs = atMs;
  }

  /** Records that no pending operation will get an answer. */
  abandonAll(): void {
    this.#pending.clear();
  }

  /**
   * Removes and returns all moments before the oldest operation that may still get an answer. Their outcomes can no
   * longer change.
   */
  takeSettled(): readonly Moment[] {
    const [oldest] = this.#pending;
    const moments = this.#moments;
    const end = oldest === undefined ? moments.length : moments.findIndex(({ at }) => at >= oldest.invokedAt);
    const settled = moments.slice(0, end < 0 ? moments.length : end);
    this.#moments = moments.slice(settled.length);
    return settled;
  }
}
