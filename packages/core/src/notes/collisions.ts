/** Notes on what a start does to the twins of a VM, and on copies that stay stopped. */
import { draftOf, type RestorePlan } from '../machine/backup/draft.ts';
import { firstOriginal } from '../machine/backup/restored-vm.ts';
import {
  type Collision,
  collisionAdvice,
  collisionsOf,
  collisionText,
  expectedCollisions,
  isEvaluationCurrent,
  isPassing,
  isShareable,
  lastingCollisions,
  missingClaims,
} from '../machine/claim/collisions.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { SavedVm } from '../model/backup/backup-job.ts';
import type { Cluster } from '../model/cluster/cluster.ts';
import type { Note } from '../model/note.ts';
import { claimHostId, claimKey } from '../model/vm/claims.ts';
import { buildGeneration, type Vm } from '../model/vm/vm.ts';

/**
 * The collisions that the first build of an unchanged copy will probably show. They are those for which its restore or
 * its clone has left it stopped.
 */
function collisionsBeforeBuild(state: ClusterState, vm: Vm): Collision[] {
  if (vm.copyOf === undefined || buildGeneration(vm) > 1 || vm.status.evaluated !== undefined) return [];
  return expectedCollisions(state, vm, state.vm(vm.copyOf.name), claimHostId(vm));
}

/**
 * Returns a note if a copy will probably be stopped after its first build. That is no refusal, because a backup may have
 * another configuration than its original has now.
 */
export function firstStartNotes(state: ClusterState, vm: Vm): Note[] {
  const collisions = collisionsBeforeBuild(state, vm);
  if (collisions.every((one) => isShareable(vm, one))) return [];
  const message = `n3x will probably stop ${vm.name} again before it boots, because ${collisionAdvice(vm, collisions)}`;
  return [{ code: 'CopyStaysStopped', message }];
}

/**
 * What a start of this VM would declare shared, with the harm that its user must accept. Undefined if nothing collides,
 * or something that cannot be shared.
 */
export function sharingAtStart(state: ClusterState, vm: Vm): { shares: string[]; note: Note } | undefined {
  const collisions = [...lastingCollisions(state, vm), ...collisionsBeforeBuild(state, vm)];
  if (collisions.length === 0 || !collisions.every((one) => isShareable(vm, one))) return undefined;
  const message = `${collisionText(vm.name, collisions)}, which ${vm.name} then uses too, also after later starts. To avoid that, stop the other guest first`;
  return { shares: [...new Set(collisions.map(({ claim }) => claimKey(claim)))], note: { code: 'BothUse', message } };
}

/** Returns a note for each running copy that must give way when this VM starts. */
export function yieldingCopyNotes(state: ClusterState, vm: Vm): Note[] {
  const collisions = isEvaluationCurrent(vm) ? collisionsOf(state, vm, missingClaims(vm)) : [];
  const copies = collisions.flatMap((one) => (one.vm?.power === 'running' && isPassing(vm, one) ? one.vm.name : []));
  return [...new Set(copies)].map((name) => ({
    code: 'CopyStops',
    message: `its copy ${name} is stopped first, because both cannot run`,
  }));
}

/** Returns a note if a VM that is restored as `name` would collide with a running guest, and so stays stopped. */
export function stoppedCopyNotes(
  state: ClusterState & { readonly cluster: Cluster },
  saved: SavedVm,
  name: string,
  { spec, host, declared }: RestorePlan,
): Note[] {
  const draft = draftOf(state, name, spec, declared);
  if (draft.type !== 'new') return [];
  const copy = { ...draft.vm, copyOf: firstOriginal(state, saved, name) };
  const collisions = expectedCollisions(state, copy, state.vm(saved.name), host.id);
  if (collisions.length === 0) return [];
  return [{ code: 'CopyStaysStopped', message: `${name} stays stopped, because ${collisionAdvice(copy, collisions)}` }];
}
