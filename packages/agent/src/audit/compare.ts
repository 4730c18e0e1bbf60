/**
 * Compares the audit logs of several hosts, index by index. Each host streams an account of its log (see `proof.ts`) in
 * steps: digests of lines, gaps (ranges of indexes that it did not record) and problems. Only one step per host is in
 * memory.
 */
import { createHash } from 'node:crypto';
import type { AuditProblem, AuditProof, AuditVerdict } from '@n3x/core/api/audit-routes';
import { describeError } from '@n3x/core/base/errors';
import type { AuditGap } from '@n3x/core/model/user/audit';

const PROBLEMS_MAX = 20;
const GAPS_MAX = 10_000;
/** Stands for an index that is absent or not known yet. It sorts after every real index. */
const NO_INDEX = Number.POSITIVE_INFINITY;

/** Reads the account of one host, and collects the verdict on that host. */
class Witness {
  readonly verdict: AuditVerdict;
  /** A hash of this host's lines at the indexes that every reached host covers. Hosts that agree get the same hash. */
  readonly chain = createHash('sha256');
  /** Whether the host's files contradict their own hash chain. */
  isBroken = false;
  readonly #steps: AsyncIterator<AuditProof>;
  /** The unread lines of the current step as `[index, digest]`, last first. */
  #lines: [number, string][] = [];
  /** The last index that the account covers. It is infinite until the account has ended. */
  #coveredThrough = NO_INDEX;
  /** The last gap that was reported as a problem, so that it is reported only once. */
  #blamedGap: AuditGap | undefined;

  constructor(host: string, steps: AsyncIterator<AuditProof>) {
    this.verdict = { host, changes: 0, alone: 0, chain: '', gaps: [], problems: [] };
    this.#steps = steps;
  }

  /** Index of the host's next unread line. */
  get next(): number {
    return this.#lines.at(-1)?.[0] ?? NO_INDEX;
  }

  /** Reads up to the next line. All gaps before that line are known afterwards. */
  async fill(): Promise<void> {
    try {
      while (this.#lines.length === 0 && this.#coveredThrough === NO_INDEX) {
        const step = await this.#steps.next();
        if (step.done === true) throw new Error('its answer broke off');
        this.#read(step.value);
      }
    } catch (error) {
      this.verdict.unreached = describeError(error);
      this.#coveredThrough = 0;
    }
  }

  #read(step: AuditProof): void {
    if (step.type === 'digests') this.#lines = step.lines.toReversed();
    else if (step.type === 'end') this.#coveredThrough = step.through;
    else if (step.type === 'problem') {
      this.isBroken ||= step.problem.kind !== 'unwritable';
      this.addProblem(step.problem);
    } else if (this.verdict.gaps.push(step.gap) > GAPS_MAX) throw new Error('it reports too many gaps');
  }

  /**
   * Consumes the host's line at `index` and returns its digest. Returns an empty string if the host covers that index
   * but has no line, and undefined if it did not record that index.
   */
  take(index: number): string | undefined {
    if (this.next === index) {
      this.verdict.changes += 1;
      return this.#lines.pop()?.[1];
    }
    const gap = this.verdict.gaps.find(({ from, to = NO_INDEX }) => from <= index && index <= to);
    if (gap?.reason === 'unrecorded' && gap !== this.#blamedGap) {
      this.#blamedGap = gap;
      this.addProblem({
        kind: 'removed',
        index,
        message: `the lines up to index ${gap.to} were removed, or could not be written`,
      });
    }
    return gap !== undefined || index > this.#coveredThrough ? undefined : '';
  }

  /** Adds a problem to the host's verdict, unless it is a duplicate or the list is full. */
  addProblem(problem: AuditProblem): void {
    const { problems } = this.verdict;
    const isKnown = problems.some(
      ({ index, kind }) => index !== undefined && index === problem.index && kind === problem.kind,
    );
    if (!isKnown && problems.length < PROBLEMS_MAX) problems.push(problem);
  }
}

function hostNames(witnesses: readonly Witness[]): string {
  const first = witnesses.slice(0, 3).map(({ verdict }) => verdict.host);
  return first.join(', ') + (witnesses.length > 3 ? ' and others' : '');
}

/**
 * Blames the hosts whose version of the line at `index` has less support. `versions` groups the hosts by digest. Hosts
 * with a broken chain count only in a tie.
 */
function judge(index: number, versions: ReadonlyMap<string, Witness[]>): void {
  const intactCount = (group: Witness[]): number => group.filter(({ isBroken }) => !isBroken).length;
  const bySupport = (a: Witness[], b: Witness[]): number => intactCount(b) - intactCount(a) || b.length - a.length;
  const [best = [], second = []] = [...versions.values()].sort((a, b) => bySupport(a, b));
  for (const [digest, group] of versions) {
    const blame = (kind: AuditProblem['kind'], message: string): void => {
      for (const witness of group) witness.addProblem({ kind, index, message });
    };
    if (bySupport(best, second) === 0)
      blame('differs', `it disagrees with ${hostNames(group === best ? second : best)}, and no version has a majority`);
    else if (group === best) continue;
    else if (digest === '') blame('removed', `the line is missing, but exists on ${hostNames(best)}`);
    else if (versions.get('') === best) blame('inserted', `the line does not exist on ${hostNames(best)}`);
    else blame('changed', `the line differs from the one on ${hostNames(best)}`);
  }
}

/** Compares what the hosts have at one index. A verdict's `alone` counts the lines that no other host could confirm. */
function compareAt(index: number, witnesses: readonly Witness[]): void {
  const versions = new Map<string, Witness[]>();
  let count = 0;
  for (const witness of witnesses) {
    const digest = witness.take(index);
    if (digest === undefined) continue;
    count += 1;
    const group = versions.get(digest) ?? [];
    group.push(witness);
    versions.set(digest, group);
  }
  for (const [digest, group] of versions) {
    for (const { chain, verdict } of group) {
      if (count === witnesses.length) chain.update(digest);
      if (count === 1) verdict.alone += 1;
    }
  }
  if (versions.size > 1) judge(index, versions);
}

/** Compares the accounts, and returns a verdict on each host. A host whose account fails counts as not reached. */
export async function compare(accounts: ReadonlyMap<string, AsyncIterator<AuditProof>>): Promise<AuditVerdict[]> {
  const all = [...accounts].map(([host, steps]) => new Witness(host, steps));
  for (;;) {
    await Promise.all(all.filter(({ next }) => next === NO_INDEX).map((witness) => witness.fill()));
    const index = Math.min(...all.map(({ next }) => next));
    if (index === NO_INDEX) break;
    compareAt(
      index,
      all.filter(({ verdict }) => verdict.unreached === undefined),
    );
  }
  await Promise.all([...accounts.values()].map((steps) => steps.return?.()));
  return all.map(({ verdict, chain }) => ({ ...verdict, chain: chain.digest('hex') }));
}
