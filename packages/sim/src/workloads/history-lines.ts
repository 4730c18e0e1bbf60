/**
 * Converts a history (the clients' requests and their answers) to the format of external checkers (Jepsen's, as JSON):
 * one line for every invocation and one for its end, in the order of their occurrence. `docs/internals/simulation.md`
 * describes the format.
 */
import type { RecordedOperation } from './history.ts';

/** One line, as plain data. */
export interface HistoryLine {
  /** `ok`: it succeeded as answered. `fail`: it had no effect. `info`: the result is unknown. */
  readonly type: 'invoke' | 'ok' | 'fail' | 'info';
  /** Each process has one operation at a time, and none after an `info`. */
  readonly process: number;
  /** `read`, or the command's type. */
  readonly f: string;
  /** The object. Histories of different objects are independent. */
  readonly key: string;
  /**
   * In an `invoke`: the command, or null for a read. At the end: the result or the error, or null if there is neither.
   */
  readonly value: unknown;
  /** Virtual ms since the start of the run. */
  readonly time: number;
  /** The request id, which is the same for all attempts of one operation. */
  readonly request: string;
}

/** Client numbers are below this value. Each further process of a client adds it to the process number. */
const PROCESSES_APART = 1_000;

/** The lines of a history. Operations that never ended have no second line. */
export function historyLines(objects: ReadonlyMap<string, readonly RecordedOperation[]>): HistoryLine[] {
  const moments = [...objects.values()].flat().flatMap((recorded) => {
    const end = Math.min(recorded.returnedAt, recorded.abandonedAt);
    const began = { at: recorded.invokedAt, recorded, isEnd: false };
    return Number.isFinite(end) ? [began, { at: end, recorded, isEnd: true }] : [began];
  });
  const processes = new ProcessNumbers();
  return moments
    .sort((a, b) => a.at - b.at)
    .map(({ recorded, isEnd }) => (isEnd ? endLine(recorded, processes) : beginLine(recorded, processes)));
}

/** Assigns process numbers to operations. A process executes one operation at a time, so a client may need several. */
class ProcessNumbers {
  /** The numbers of idle processes, by client. */
  readonly #free = new Map<number, number[]>();
  readonly #countByClient = new Map<number, number>();
  readonly #busy = new Map<RecordedOperation, number>();

  /** Returns the process that executes the operation: an idle process of its client, or a new one. */
  begin(recorded: RecordedOperation): number {
    const { client } = recorded;
    const processCount = this.#countByClient.get(client) ?? 0;
    const free = this.#free.get(client)?.pop();
    if (free === undefined) this.#countByClient.set(client, processCount + 1);
    const process = free ?? client + processCount * PROCESSES_APART;
    this.#busy.set(recorded, process);
    return process;
  }

  /** Ends the operation and returns its process. With `isFree`, the process may start another operation. */
  end(recorded: RecordedOperation, isFree: boolean): number {
    const { client } = recorded;
    const process = this.#busy.get(recorded) ?? client;
    this.#busy.delete(recorded);
    if (isFree) this.#free.set(client, [...(this.#free.get(client) ?? []), process]);
    return process;
  }
}

function beginLine(recorded: RecordedOperation, processes: ProcessNumbers): HistoryLine {
  const { operation, invokedAtMs } = recorded;
  const process = processes.begin(recorded);
  const expected = operation.type === 'write' && operation.expected !== undefined ? operation.expected : undefined;
  const command = operation.type === 'write' ? operation.command : null;
  const value = expected === undefined ? command : { command, expected };
  return {
    type: 'invoke',
    process,
    ...functionAndKey(recorded),
    value,
    time: invokedAtMs,
    request: recorded.requestId,
  };
}

function endLine(recorded: RecordedOperation, processes: ProcessNumbers): HistoryLine {
  const { answer, returnedAtMs, abandonedAtMs, requestId } = recorded;
  const line = (type: HistoryLine['type'], value: unknown): HistoryLine => {
    const process = processes.end(recorded, type !== 'info');
    const time = answer === undefined ? abandonedAtMs : returnedAtMs;
    return { type, process, ...functionAndKey(recorded), value, time, request: requestId };
  };
  if (answer === undefined) return line('info', null);
  switch (answer.type) {
    case 'none':
      return line('fail', null);
    case 'read':
      return line('ok', answer.found);
    case 'written':
      return answer.result.ok ? line('ok', answer.result) : line('fail', answer.result.error);
  }
}

function functionAndKey({ operation }: RecordedOperation): { readonly f: string; readonly key: string } {
  return { f: operation.type === 'read' ? 'read' : operation.command.type, key: operation.object };
}
