/**
 * Avoids needless rebuilds of guests. Each commit has a different flake reference, and a guest whose reference changes
 * is rebuilt. So a guest whose NixOS system is the same at the old and the new commit keeps its old references.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Declaration } from '@n3x/core/api/collection-routes';
import { withLoginOf } from '@n3x/core/base/hidden';
import { isLocalFlake, type NixSystem, nixSystemSchema } from '@n3x/core/model/names';
import { SOURCE_ROLES, type SourceRole } from '@n3x/core/model/vm/built';
import { VM_FIELDS } from '@n3x/core/model/vm/fields/table';
import { isPinned } from '@n3x/core/model/vm/flake-refs';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import { guestSpec } from './collections.ts';
import { FlakeError, type Programs } from './programs.ts';
import { repositoryOf } from './references.ts';
import { type FlakeSource, pinReference } from './source.ts';
import type { Systems } from './systems.ts';

/** What a reference points to: the flake itself, or its nixpkgs or microvm.nix. */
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
  const collect = (ref: string, _: Role, at: string) => found.set(at, ref) && ref;
  if (spec !== undefined) mapReferences(spec, collect);
  return found;
}

/**
 * Returns the values of the fields whose change needs a build. A volume's size and `from` are left out: a volume grows
 * without a build, and an update keeps its origin.
 */
function buildInputs(spec: VmSpec): unknown[] {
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

/**
 * The guests among `objects` that may keep their references. A reference without a commit is never kept. `there` has
 * the references by which hosts would fetch the new commit.
 */
export function candidatesOf(
  objects: readonly Declaration[],
  existing: readonly Declaration[],
  { there }: FlakeSource,
): Candidate[] {
  const specs = guestSpecs(existing);
  return objects.flatMap((object) => {
    const spec = guestSpec(object);
    const before = specs.get(`${object.kind} ${object.name}`);
    if (spec === undefined || before === undefined) return [];
    const old = referencesIn(before);
    const kept = mapReferences(spec, (ref, role, at) => {
      // A key that may only read does not get the login of the old reference.
      const oldRef = withLoginOf(ref, old.get(at) ?? '');
      // If the repository has moved from a local path to a server, drop the old reference, so that hosts stop looking
      // for the path.
      const mayStay = isPinned(oldRef) && (isLocalFlake(ref) || !isLocalFlake(oldRef));
      return ref === there[role] && mayStay ? oldRef : ref;
    });
    // A guest is no candidate if it has no old reference to keep, or if another change needs a build anyway.
    if (isDeepStrictEqual(kept, spec) || !isDeepStrictEqual(buildInputs(kept), buildInputs(before))) return [];
    return { name: object.name, next: { ...spec }, kept, keep: () => Object.assign(spec, kept) };
  });
}

/** The tools and inputs for comparing the systems of guests. */
export interface ComparisonInputs {
  readonly programs: Programs;
  /** Evaluates the NixOS system of a guest. */
  readonly systems: Systems;
  readonly source: FlakeSource;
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
  /** The cluster's sources that were filled into the spec. */
  readonly defaults: object;
  readonly system: NixSystem;
  readonly derivation: string;
}

/** Compares the NixOS system of a guest at the old and the new commit. */
class Comparison {
  readonly #inputs: ComparisonInputs;
  readonly #resolved = new Map<string, Promise<string | undefined>>();

  constructor(comparing: ComparisonInputs) {
    this.#inputs = comparing;
  }

  /** Resolves a reference to its current commit or hash, and caches the result. Undefined if that fails. */
  #resolve(ref: string, isGit = false): Promise<string | undefined> {
    const { programs } = this.#inputs;
    const ask = () =>
      isGit
        ? programs.git('ls-remote', '--', ref.replace(/^git\+/, ''), 'HEAD')
        : pinReference(programs, ref).catch(ignoreReferenceError);
    const answer = this.#resolved.get(ref) ?? ask();
    this.#resolved.set(ref, answer);
    return answer;
  }

  /**
   * Whether the repositories of the kept references still exist. A cache outlives a repository that was renamed or
   * moved, but a host without that cache could not fetch it.
   */
  async #oldRepositoriesExist({ kept, next }: Candidate): Promise<boolean> {
    const newRefs = referencesIn(next);
    for (const [at, ref] of referencesIn(kept)) {
      const repository = repositoryOf(ref);
      if (repository === repositoryOf(newRefs.get(at) ?? '')) continue;
      const isGit = /^git(?:\+\w+)?:/.test(repository);
      // Ask Git about a Git repository. For other types, Nix resolves the repository, or the whole reference if it has
      // a hash.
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
    const completeSpec = { ...spec, source: { ...spec.source, ...defaults } };
    return this.#inputs.systems.derivation(
      name,
      completeSpec,
      system,
      [...referencesIn(completeSpec).values()].every(isPinned),
    );
  }

  /** Evaluates a guest at the new commit. Undefined if the sources that it would get from the cluster are not known. */
  async evaluate(name: string, next: VmSpec): Promise<Evaluated | undefined> {
    const { source } = this.#inputs;
    const defaults = await this.#defaultsFor(next);
    if (defaults === undefined) return undefined;
    // Evaluate with this machine's references (`here`) in place of the hosts' (`there`).
    const local = mapReferences(next, (ref, role) => (ref === source.there[role] ? (source.here[role] ?? ref) : ref));
    const evaluateFor = async (system: NixSystem) => ({
      defaults,
      system,
      derivation: await this.#derivation(name, local, defaults, system),
    });
    // The hosts are not known here, and a guest may evaluate only for their architecture. So a generated guest that
    // names none is tried with a second one.
    const { system: named } = next.placement;
    const [first = 'x86_64-linux', second] =
      named === undefined && next.source.kind === 'inline' ? nixSystemSchema.options : [named];
    return await evaluateFor(first).catch(async (error: unknown) => {
      if (second === undefined || !isReferenceError(error) || error.problem.retriable) throw error;
      return (await evaluateFor(second).catch(ignoreReferenceError)) ?? Promise.reject(error);
    });
  }

  async hasSameSystem(candidate: Candidate): Promise<boolean> {
    const { name, next, kept } = candidate;
    const atNewCommit = (await this.#oldRepositoriesExist(candidate)) ? await this.evaluate(name, next) : undefined;
    if (atNewCommit === undefined) return false;
    return (
      atNewCommit.derivation ===
      (await this.#derivation(name, kept, atNewCommit.defaults, atNewCommit.system).catch(ignoreReferenceError))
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
      if (await comparison.hasSameSystem(candidate)) candidate.keep();
    }
  });
}

/**
 * Evaluates the guests that will be built from this commit, so that an error shows before any host has rebooted for it.
 * Call it after {@link keepUnchanged}. Rejects with `FlakeError`.
 */
export async function checkChangedGuests(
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
      if (before === undefined || !isDeepStrictEqual(buildInputs(spec), buildInputs(before)))
        await comparison.evaluate(object.name, spec);
    }
  });
}
