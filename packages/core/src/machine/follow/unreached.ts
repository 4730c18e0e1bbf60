/**
 * Finds the VMs that are built from a followed branch, but that its commits do not reach: no collection of the follow
 * declares them, or their declaration names another flake of that branch.
 */
import { isOnBranch, isSameFlake, originOf } from '../../model/follow/flake-origin.ts';
import type { Follow } from '../../model/follow/follow.ts';
import { flakeRefs, isPinned } from '../../model/vm/flake-refs.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { latestBuild, pinFor } from '../../model/vm/vm-pins.ts';
import type { ClusterState } from '../state/state.ts';

/** A VM that the commits of its branch do not reach. */
export interface Unreached {
  /** The VM, or its set. */
  readonly kind: 'vm' | 'vmset';
  readonly name: string;
  /** The commit of its build. Undefined if that is not known, as after an adoption. */
  readonly commit: string | undefined;
  /** Whether it comes from the flake that the follow evaluates, and not from another one in the same branch. */
  readonly isOwnFlake: boolean;
  /** Whether a collection of the follow declares it. */
  readonly isDeclared: boolean;
  /** Set if the follow has deployed a commit that it lacks: the time of the first one that the follow remembers. */
  readonly behindSinceMs: number | undefined;
}

function behindSince({ deployed, change, head, outcomes }: Follow, vm: Vm, commit: string | undefined) {
  if (deployed === undefined) return undefined;
  const later = outcomes.filter(({ atMs }) => atMs >= deployed.atMs).map((one) => one.commit);
  if (commit !== undefined && [deployed.commit, change?.commit, head, ...later].includes(commit)) return undefined;
  const builtAtMs = vm.revision?.atMs ?? vm.createdAtMs;
  if (commit === undefined && deployed.atMs <= builtAtMs) return undefined;
  const missed = outcomes.find((one) => one.result === 'deployed' && one.atMs > builtAtMs && one.commit !== commit);
  return missed?.atMs ?? Math.max(builtAtMs, deployed.atMs);
}

/** Undefined if the VM is not built from the follow's branch, or if its commits reach it. */
export function unreachedBy(state: ClusterState, follow: Follow, vm: Vm): Unreached | undefined {
  const refs = flakeRefs(vm.spec).map(([, ref]) => ref);
  if (refs.length === 0 || vm.deleting || vm.isolated === true) return undefined;
  const { kind, name, collection } = (vm.memberOf && state.table('vmset').get(vm.memberOf.set)) ?? vm;
  const branch = originOf(follow.settings.flake);
  const pins = latestBuild(vm)?.pins ?? [];
  for (const ref of refs) {
    // In a collection, a fixed commit is the choice of its files, or of their last apply.
    if (collection !== undefined && isPinned(ref)) continue;
    const asked = originOf(ref);
    if (asked === undefined || asked.repository !== branch?.repository) continue;
    const built = originOf(pinFor({ ref }, pins)?.locked ?? '');
    // Nix records the name of a default branch. Its older versions write HEAD.
    const recorded = built?.branch === 'HEAD' ? undefined : built?.branch;
    if (!isOnBranch({ ...asked, branch: asked.branch ?? recorded }, branch)) continue;
    const commit = asked.commit ?? built?.commit;
    return {
      kind,
      name,
      commit,
      isOwnFlake: isSameFlake(ref, follow.settings.flake),
      isDeclared: follow.collections.includes(collection?.name ?? ''),
      behindSinceMs: behindSince(follow, vm, commit),
    };
  }
  return undefined;
}

/** An unreached VM or set that lacks a deployed commit. */
export type Outdated = Unreached & { readonly behindSinceMs: number };

/** Whether an unreached VM lacks a deployed commit. */
export function isOutdated(one: Unreached | undefined): one is Outdated {
  return one?.behindSinceMs !== undefined;
}

/** The VMs and sets among `vms` that lack a commit of the follow, and that it does not update. */
export function outdatedOf(state: ClusterState, follow: Follow, vms: Iterable<Vm> = state.vms()): Outdated[] {
  const found = new Map<string, Outdated>();
  for (const vm of vms) {
    const one = unreachedBy(state, follow, vm);
    if (isOutdated(one) && !found.has(one.name)) found.set(one.name, one);
  }
  return [...found.values()];
}
