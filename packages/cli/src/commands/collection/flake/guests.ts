/**
 * Avoids needless rebuilds of guests. Each commit has a different flake reference, and a guest whose reference changes
 * is rebuilt. So a guest whose NixOS system is the same at the old and the new commit keeps its old references.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Declaration } from '@n3x/core/api/collection-routes';
import { isLocalFlake, type NixSystem, nixSystemSchema } from '@n3x/core/model/names';
import { SOURCE_ROLES, type SourceRole } from '@n3x/core/model/vm/built';
import { VM_FIELDS } from '@n3x/core/model/vm/fields/table';
import { isPinned } from '@n3x/core/model/vm/flake-refs';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import { guestSpec } from './collections.ts';
import { FlakeError, type Programs } from './programs.ts';
import { repositoryOf } from './references.ts';
import { pin, type Source } from './source.ts';
import type { Systems } from './systems.ts';

type Role = 'self' | SourceRole;

/**
 * Returns the spec with each flake reference replaced by the result of `map`. `at` identifies the reference's field, so
 * that the references of two specs of a VM can be matched.
 */
function mapReferences(spec: VmSpec, map: (ref: string, role: Role, at: string) => string): VmSpec {
  const { source } = spec;
  if (source.kind === 'flake') return { ...spec, source: { ...source, ref: map(source.ref, 'self', 'ref') } };
  const modules = source.modules.map((one, at) =>
    one.kind === 'flake' ? { ...one, ref: map(one.ref, 'self', `${at}`) } : one,
  );
  const inputs = SOURCE_ROLES.flatMap((role) =>
    source[role] === undefined ? [] : [[role, map(source[role], role, role)]],
  );
  return { ...spec, source: { ...source, modules, ...Object.fromEntries(inputs) } };
}

/** The flake references of a spec, by their fields. */
export function referencesIn(spec: VmSpec | undefined): Map<string, string> {
  const found = new Map<string, string>();
  const note = (ref: string, _: Role, at: string) => found.set(at, ref) && ref;
  if (spec !== undefined) mapReferences(spec, note);
  return found;
}

/**
 * Returns the values of the fields whose change needs a build. A volume's size and `from` are left out: a volume grows
 * without a build, and an update keeps its origin.
 */
function builtParts(spec: VmSpec): unknown[] {
  const fields = VM_FIELDS.filter((field) => field.changeIn(spec) === 'build' || field.changeIn(spec) === 'start');
  return JSON.parse(JSON.stringify(fields.map((field) => field.valueIn(spec) ?? null)), (key, value) =>
    key === 'sizeMib' || key === 'from' ? undefined : value,
  );
}

/** A guest that would be rebuilt only because the flake has a new commit. */
export interface Candidate {
  readonly name: string;
  /** The spec with the references of the new commit. */
  readonly next: VmSpec;
  /** The spec with the references that the cluster has now. */
  readonly kept: VmSpec;
  /** Writes the references of `kept` into the guest's declaration. */
  keep(): void;
}

function guestSpecs(objects: readonly Declaration[]): Map<string, VmSpec | undefined> {
  return new Map(objects.map((one) => [`${one.kind} ${one.name}`, guestSpec(one)]));
}

/** The guests among `objects` that may keep their references. A reference without a commit is never kept. */
export function candidatesOf(
  objects: readonly Declaration[],
  existing: readonly Declaration[],
  { there }: Source,
): Candidate[] {
  const specs = guestSpecs(existing);
  return objects.flatMap((object) => {
    const spec = guestSpec(object);
    const before = specs.get(`${object.kind} ${object.name}`);
    if (spec === undefined || before === undefined) return [];
    const old = referencesIn(before);
    const kept = mapReferences(spec, (ref, role, at) => {
      const was = old.get(at) ?? '';
      // If the repository has moved from a local path to a server, drop the old reference, so that hosts stop looking
      // for the path.
      const mayStay = isPinned(was) && (isLocalFlake(ref) || !isLocalFlake(was));
      return ref === there[role] && mayStay ? was : ref;
    });
    if (isDeepStrictEqual(kept, spec) || !isDeepStrictEqual(builtParts(kept), builtParts(before))) return [];
    return { name: object.name, next: { ...spec }, kept, keep: () => Object.assign(spec, kept) };
  });
}

/** The tools and inputs for comparing the systems of guests. */
export interface ComparisonInputs {
  readonly programs: Programs;
  readonly systems: Systems;
  readonly source: Source;
  /** The cluster's default sources, for guests that name none. */
  readonly sources: { readonly [Role in SourceRole]?: string | undefined };
}

/** Whether an error is caused by a flake reference, and not by this machine or the time limit. */
function isReferenceError(error: unknown): error is FlakeError {
  return error instanceof FlakeError && ['BuildFailed', 'FlakeNotFound'].includes(error.problem.reason);
}

function ignoreReferenceError(error: unknown): undefined {
  if (isReferenceError(error)) return undefined;
  throw error;
}

interface Evaluated {
  readonly defaults: object;
  readonly system: NixSystem;
  readonly derivation: string;
}

class Comparison {
  readonly #inputs: ComparisonInputs;
  readonly #answers = new Map<string, Promise<string | undefined>>();

  constructor(comparing: ComparisonInputs) {
    this.#inputs = comparing;
  }

  /** Resolves a reference to its current commit or hash, and caches the result. Undefined if that fails. */
  #resolve(ref: string, isGit = false): Promise<string | undefined> {
    const { programs } = this.#inputs;
    const ask = () =>
      isGit
        ? programs.git('ls-remote', '--', ref.replace(/^git\+/, ''), 'HEAD')
        : pin(programs, ref).catch(ignoreReferenceError);
    const answer = this.#answers.get(ref) ?? ask();
    this.#answers.set(ref, answer);
    return answer;
  }

  /**
   * Whether the repositories of the kept references still exist. A cache outlives a repository that was renamed or
   * moved, but a host without that cache could not fetch it.
   */
  async #isStillThere({ kept, next }: Candidate): Promise<boolean> {
    const now = referencesIn(next);
    for (const [at, ref] of referencesIn(kept)) {
      const repository = repositoryOf(ref);
      if (repository === repositoryOf(now.get(at) ?? '')) continue;
      const isGit = /^git(?:\+\w+)?:/.test(repository);
      if ((await this.#resolve(isGit || !ref.includes('narHash=') ? repository : ref, isGit)) === undefined)
        return false;
    }
    return true;
  }

  /** The sources that a generated guest gets from the cluster. Undefined if one is not known. */
  async #defaultsFor({ source }: VmSpec): Promise<object | undefined> {
    const defaults: { [Role in SourceRole]?: string } = {};
    for (const role of SOURCE_ROLES) {
      if (source.kind === 'flake' || source[role] !== undefined) continue;
      const named = this.#inputs.sources[role];
      const ref = named === undefined || isPinned(named) ? named : await this.#resolve(named);
      if (ref === undefined) return undefined;
      defaults[role] = ref;
    }
    return defaults;
  }

  /** The derivation of a guest. `defaults` are the sources that its spec does not name. */
  #derivation(name: string, spec: VmSpec, defaults: object, system: NixSystem): Promise<string> {
    const whole = { ...spec, source: { ...spec.source, ...defaults } };
    return this.#inputs.systems.derivation(name, whole, system, [...referencesIn(whole).values()].every(isPinned));
  }

  /** Evaluates a guest at the new commit. Undefined if the sources that it would get from the cluster are not known. */
  async evaluate(name: string, next: VmSpec): Promise<Evaluated | undefined> {
    const { source } = this.#inputs;
    const defaults = await this.#defaultsFor(next);
    if (defaults === undefined) return undefined;
    const local = mapReferences(next, (ref, role) => (ref === source.there[role] ? (source.here[role] ?? ref) : ref));
    const on = async (system: NixSystem) => ({
      defaults,
      system,
      derivation: await this.#derivation(name, local, defaults, system),
    });
    // The hosts are not known here, and a guest may evaluate only for their architecture.
    const { system: named } = next.placement;
    const [first = 'x86_64-linux', second] =
      named === undefined && next.source.kind === 'inline' ? nixSystemSchema.options : [named];
    return await on(first).catch(async (error: unknown) => {
      if (second === undefined || !isReferenceError(error) || error.problem.retriable) throw error;
      return (await on(second).catch(ignoreReferenceError)) ?? Promise.reject(error);
    });
  }

  async isSame(candidate: Candidate): Promise<boolean> {
    const { name, next, kept } = candidate;
    const now = (await this.#isStillThere(candidate)) ? await this.evaluate(name, next) : undefined;
    if (now === undefined) return false;
    return (
      now.derivation === (await this.#derivation(name, kept, now.defaults, now.system).catch(ignoreReferenceError))
    );
  }
}

/**
 * Runs `work`, and makes a timeout retriable if this attempt has cached some evaluations, since the next attempt will
 * get further.
 */
async function resumable({ systems }: ComparisonInputs, work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (error) {
    if (!(error instanceof FlakeError && error.problem.reason === 'BuildTimedOut' && systems.remembered > 0))
      throw error;
    throw new FlakeError('BuildTimedOut', `${error.message}; the next try begins with this guest`, true);
  }
}

/**
 * Restores the old references of each candidate whose system is unchanged. An old reference that cannot be evaluated
 * counts as a change. Rejects with `FlakeError`, also if a guest does not evaluate at the new commit.
 */
export async function keepUnchanged(
  comparing: ComparisonInputs,
  candidates: readonly Candidate[],
  onNext?: (name: string) => void,
): Promise<void> {
  const comparison = new Comparison(comparing);
  await resumable(comparing, async () => {
    for (const candidate of candidates) {
      onNext?.(candidate.name);
      if (await comparison.isSame(candidate)) candidate.keep();
    }
  });
}

/**
 * Evaluates the guests that will be built from this commit, so that an error shows before any host has rebooted for it.
 * Call it after {@link keepUnchanged}. Rejects with `FlakeError`.
 */
export async function checkBuilt(
  comparing: ComparisonInputs,
  objects: readonly Declaration[],
  existing: readonly Declaration[],
): Promise<void> {
  const comparison = new Comparison(comparing);
  const specs = guestSpecs(existing);
  await resumable(comparing, async () => {
    for (const object of objects) {
      const spec = guestSpec(object);
      if (spec === undefined || ![...referencesIn(spec).values()].includes(comparing.source.there.self ?? '')) continue;
      const before = specs.get(`${object.kind} ${object.name}`);
      if (before === undefined || !isDeepStrictEqual(builtParts(spec), builtParts(before)))
        await comparison.evaluate(object.name, spec);
    }
  });
}
