/** Notes on what a start does to the twins of a VM, and on copies that stay stopped. */
import { draftOf, type RestorePlan } from '../machine/backup/draft.ts';
import { firstOriginal } from '../machine/backup/restored-vm.ts';
import {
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
import { claimKey } from '../model/vm/claims.ts';
import type { Vm } from '../model/vm/vm.ts';

/**
 * What a start of this VM would declare shared, with the harm that its user must accept. Undefined if nothing collides,
 * or something that cannot be shared.
 */
export function sharingAtStart(state: ClusterState, vm: Vm): { shares: string[]; note: Note } | undefined {
  const collisions = lastingCollisions(state, vm);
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
