/**
 * Evaluates the gate of a follow's step. A gate is the list of objects that must be ready, or deleted, before the next
 * step begins.
 */
import type { Change, Watched } from '../../model/follow/follow.ts';
import { SWITCHING } from '../../model/follow/switching.ts';
import { templateRevision, type VmSet } from '../../model/set/vm-set.ts';
import { isHalted, type Vm } from '../../model/vm/vm.ts';
import { findDeclarable, isDeleting, type Reference } from '../collection/members.ts';
import { isAvailable, setProgress, whatSetWaitsFor } from '../set/progress.ts';
import type { ClusterState } from '../state/state.ts';
import { effectiveStatus } from '../vm/effective.ts';
import { isStopIgnored } from '../vm/force.ts';

/** Why an object blocks a gate. `message` is one line. */
export interface GateBlock {
  readonly hasFailed: boolean;
  readonly message: string;
  /**
   * Set if the guest cannot start, which may last for days: its host is `away`, it has `noHost`, or its host `retries`.
   */
  readonly stuck?: 'away' | 'noHost' | 'retries' | undefined;
}

/** The values of `status.reason` that a running VM has while its update makes progress. */
const PROGRESS_REASONS: ReadonlySet<string> = new Set(['', 'Updating', SWITCHING]);

function whyStuck(state: ClusterState, { assignment, status, revision, generation }: Vm): GateBlock['stuck'] {
  if (assignment === null) return 'noHost';
  if (state.host(assignment.hostId)?.reachable !== true) return 'away';
  if (status.observedGeneration < generation) return undefined;
  if (status.phase === 'pending') return 'noHost';
  // It keeps running while its next build fails.
  const cannotBuild = status.phase === 'running' && !PROGRESS_REASONS.has(status.reason);
  return revision?.state === 'pending' && (status.phase === 'failed' || cannotBuild) ? 'retries' : undefined;
}

/** Why a VM blocks the gate of the step that was applied at `index`, or undefined if it does not. */
function vmBlock(state: ClusterState, vm: Vm, index: number): GateBlock | undefined {
  const { name, revision, generation } = vm;
  const status = effectiveStatus(vm, state.host(vm.assignment?.hostId));
  const failed = (why: string): GateBlock => ({ hasFailed: true, message: `VM ${name} ${why}` });
  // `restores` is set on a revision that returns to an earlier one.
  if (revision?.restores !== undefined && revision.index > index)
    return failed(`has rolled back: ${vm.revisions?.at(-1)?.message ?? 'a user has asked for that'}`);
  if (revision?.state === 'failed' && revision.index >= index) return failed(`has failed: ${revision.message}`);
  if (isStopIgnored(state, vm)) return failed(`has not stopped: ${status.message}`);
  const stuck = whyStuck(state, vm);
  const waiting = {
    hasFailed: false,
    stuck,
    message: `VM ${name} is ${status.phase}${status.message && `: ${status.message}`}`,
  };
  // A VM that should be stopped passes once it has stopped, because only a running guest can prove a build.
  if (vm.power === 'stopped') return vm.assignment === null || status.phase === 'stopped' ? undefined : waiting;
  if (status.observedGeneration < generation)
    return stuck ? waiting : { hasFailed: false, message: `VM ${name} waits for its host` };
  // A guest that has powered itself off has done its work.
  if (isAvailable(state, vm) || (isHalted(vm) && vm.status.halt?.phase === 'stopped')) return undefined;
  // The host judges an update itself, and may still be trying.
  const isBroken = (status.phase === 'failed' || status.phase === 'unhealthy') && revision?.state !== 'pending';
  if (isBroken) return { ...waiting, hasFailed: true };
  return status.phase === 'running' && !stuck ? { hasFailed: false, message: `VM ${name} is being updated` } : waiting;
}

/** Why a set blocks the gate, or undefined if it does not. */
function setBlock(state: ClusterState, set: VmSet, { revision }: Watched): GateBlock | undefined {
  const wanted = revision === undefined ? undefined : templateRevision(set, revision);
  if (wanted?.outcome === 'failed')
    return { hasFailed: true, message: `set ${set.name} has failed: ${wanted.message}` };
  const progress = setProgress(state, set);
  // `places` has one entry for each wanted member, and `excess` lists the members that must go.
  const { places, excess, noRoom } = progress;
  const remaining = places.filter(({ asWanted, updated }) => !asWanted || !updated).length + excess.length;
  if (remaining === 0) return undefined;
  const down = [...places.filter(({ asWanted }) => !asWanted), ...excess];
  // A missing member counts as without a host if another VM has its name (`taken`), or no host has room.
  const causes = down.map(({ vm, taken }) => (vm ? whyStuck(state, vm) : taken || noRoom ? 'noHost' : undefined));
  // A member that is still trying the new build may yet fail the commit, so the set is not stuck.
  const stuck = causes.includes(undefined) ? undefined : causes[0];
  const why = stuck === undefined ? '' : `: ${whatSetWaitsFor(set, progress)}`;
  return { hasFailed: false, stuck, message: `set ${set.name} has ${remaining} VMs left to update${why}` };
}

function objectBlock(state: ClusterState, watched: Watched, index: number): GateBlock | undefined {
  const object = findDeclarable(state, watched);
  if (object === undefined) return undefined;
  if (isDeleting(object))
    return watched.isDeleted && { hasFailed: false, message: `${object.kind} ${object.name} is being deleted` };
  if (watched.isDeleted) return undefined;
  if (object.kind === 'vm') return vmBlock(state, object, index);
  return object.kind === 'vmset' ? setBlock(state, object, watched) : undefined;
}

/** Returns the objects that block a gate, the failed ones first. Empty when the gate is passed. */
export function gateBlockers(state: ClusterState, gate: Change['gate']): (GateBlock & Reference)[] {
  const all = (gate?.watched ?? []).flatMap((one) => {
    const found = objectBlock(state, one, gate?.index ?? 0);
    return found === undefined ? [] : { ...found, kind: one.kind, name: one.name };
  });
  return all.sort((a, b) => Number(b.hasFailed) - Number(a.hasFailed));
}
