/**
 * Produces a host's account of its audit log for `compare.ts`. The account is a stream of steps that name where the
 * files contradict their hash chain, and give a digest of each change.
 *
 * The log has several series of lines. A series consists of segments (a file of lines and a file of their hashes), and
 * a head that says where it begins and ends. See `files.ts`.
 */
import { hash } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import type { AuditProblem, AuditProof } from '@n3x/core/api/audit-routes';
import { N3xError } from '@n3x/core/base/errors';
import { auditLineSchema } from '@n3x/core/model/user/audit';
import { type AuditLog, SERIES, type SeriesName } from './audit-log.ts';
import { link, parseAs, parseRow, readRows, type Segment, startOf } from './files.ts';
import { LINES_PER_TURN, type ReadContext } from './search.ts';
import type { Series, SeriesView } from './series.ts';

/** Throws if retention has removed a segment that was just read, so that the removal does not look like tampering. */
async function requireKept(series: Series, { number }: Segment): Promise<void> {
  if (number >= (await series.head()).first) return;
  throw new N3xError('N3X_OVERLOADED', 'old audit files were removed during the check: try again');
}

/** The log index of a change's line; 0 for any other line. */
function indexOf(text: string | undefined): number {
  const line = parseAs(auditLineSchema, text);
  return line?.type === 'change' ? line.index : 0;
}

/** The first place at which the lines of a file do not fit their chain. */
async function firstBreak(
  file: string,
  lines: readonly string[],
  rows: readonly string[],
): Promise<AuditProblem | undefined> {
  if (rows.length === 0) return { kind: 'broken', message: `the chain of ${file} is missing` };
  // Whether a line's hash leads from one row of the chain to the next. Row 0 is the end of the previous segment.
  const fits = (line: number, row: number): boolean =>
    link(parseRow(rows[row]).chain, lines[line] ?? '') === parseRow(rows[row + 1]).chain;
  for (let at = 0; at < Math.max(lines.length, rows.length - 1); at++) {
    if (at % LINES_PER_TURN === 0) await setImmediate();
    if (fits(at, at)) continue;
    const surplus = lines.length - (rows.length - 1);
    // The line was changed if the counts agree, or if the next line fits again. Otherwise the counts tell whether lines
    // were inserted or removed.
    const kind = surplus === 0 || fits(at + 1, at + 1) ? 'changed' : surplus > 0 ? 'inserted' : 'removed';
    const index = (kind === 'inserted' ? indexOf(lines[at]) : 0) || parseRow(rows[at + 1]).index;
    return { kind, index: index || undefined, message: `line ${at + 1} of ${file} was ${kind}` };
  }
  return undefined;
}

/** Verifies the hash chain of one series, and yields its problems. */
async function* checkChain(log: AuditLog, name: SeriesName): AsyncGenerator<AuditProof> {
  const { head, segments } = await log.series[name].view();
  const broken = (index: number, where: string): AuditProof => {
    const message = `the chain breaks ${where}: lines were removed or rewritten`;
    return { type: 'problem', problem: { kind: 'broken', index: index || undefined, message } };
  };
  let chain = head.start;
  for (const segment of segments) {
    const file = `${name}/${segment.name}.jsonl`;
    const lines = await readRows(`${segment.path}.jsonl`, 0, segment.bytes);
    const rows = await readRows(`${segment.path}.chain`, 0, segment.chainBytes);
    await requireKept(log.series[name], segment);
    const start = parseRow(rows[0]);
    if (start.chain !== chain) yield broken(start.index, `before ${file}`);
    const problem = await firstBreak(file, lines, rows);
    // An empty step tells the reader that the check is still running.
    yield problem === undefined ? { type: 'digests', lines: [] } : { type: 'problem', problem };
    chain = parseRow(rows.at(-1)).chain;
  }
  if (chain !== head.chain) yield broken(head.last, `at the end of ${name}`);
}

/**
 * Turns audit lines into the steps of an account. A recovered cluster continues the indexes of its predecessor, so both
 * form one sequence.
 */
class Digests {
  /** The highest index that a line may have. */
  readonly #maxIndex: number;
  /** The first index that the lines so far say nothing about. */
  #nextIndex = 1;
  /**
   * Whether the last gap was open-ended, which marks that the host left its cluster. The next gap then gets the reason
   * `left`.
   */
  #hasLeft = false;

  constructor(applied: number) {
    this.#maxIndex = applied;
  }

  *steps(texts: readonly string[]): Generator<AuditProof> {
    let lines: [number, string][] = [];
    for (const text of texts) {
      const line = parseAs(auditLineSchema, text);
      if (line?.type === 'change' && line.index >= this.#nextIndex && line.index <= this.#maxIndex) {
        lines.push([line.index, hash('sha256', text, 'base64')]);
        this.#nextIndex = line.index + 1;
      } else if (line?.type !== 'gap') {
        const problem = { index: indexOf(text) || this.#nextIndex, message: 'a line is unreadable or out of place' };
        yield { type: 'problem', problem: { kind: 'inserted', ...problem } };
      } else {
        const from = Math.max(line.from, this.#nextIndex);
        if (line.to !== undefined) {
          yield { type: 'digests', lines };
          yield { type: 'gap', gap: { from, to: line.to, reason: this.#hasLeft ? 'left' : line.reason } };
          lines = [];
        }
        this.#hasLeft = line.to === undefined;
        this.#nextIndex = line.to === undefined ? from : line.to + 1;
      }
    }
    yield { type: 'digests', lines };
  }
}

/**
 * Yields the digests and gaps of the changes that belong to this cluster or to those that it was recovered from (its
 * `lineage`), and then the last index covered.
 */
async function* digestsOf(
  series: Series,
  { head, segments }: SeriesView,
  reading: ReadContext,
): AsyncGenerator<AuditProof> {
  const ours = segments.filter(({ cluster }) => reading.lineage.includes(cluster));
  const isCurrent = head.cluster === reading.lineage.at(-1);
  // The index up to which retention has removed lines.
  const removedThrough = ours[0] === undefined ? head.last : (await startOf(ours[0])).index;
  if (removedThrough > 0 && head.first > 1)
    yield { type: 'gap', gap: { from: 1, to: removedThrough, reason: 'retention' } };
  const digests = new Digests(isCurrent ? head.through : reading.index());
  for (const segment of ours) {
    const texts = await readRows(`${segment.path}.jsonl`, 0, segment.bytes);
    await requireKept(series, segment);
    for (let at = 0; at < texts.length; at += LINES_PER_TURN) {
      yield* digests.steps(texts.slice(at, at + LINES_PER_TURN));
      await setImmediate(undefined, { signal: reading.signal });
    }
  }
  yield { type: 'end', through: isCurrent ? head.through : 0 };
}

/** Yields this host's account. It reads the whole log from the disk, one file at a time. */
export async function* prove(log: AuditLog, reading: ReadContext): AsyncGenerator<AuditProof> {
  await log.flush(reading.index());
  const { failure, series } = log;
  if (failure !== undefined) yield { type: 'problem', problem: { kind: 'unwritable', message: `it ${failure}` } };
  for (const name of SERIES) yield* checkChain(log, name);
  yield* digestsOf(series.changes, await series.changes.view(), reading);
}
