/**
 * Builds the needs (required permissions) for actions on volumes and snapshots. Policies always see such an object as
 * `VM.NAME`, however the request refers to it. `VM` is its current or last VM. Restores and failovers keep that name.
 */
import { type VolumeNames, volumesMatching } from '../api/volume-ref.ts';
import { isOfVm, type OwnedVolume } from '../machine/snapshot/find.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { ownerOf, volumeOf } from '../machine/volume/volume-of.ts';
import { vmVolumes } from '../model/vm/vm.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import { lineOf } from '../model/volume/volume.ts';
import type { Need } from './decide.ts';

/** Returns the need for an action on an existing volume. */
export function volumeNeed(state: ClusterState, action: string, uid: string): Need {
  const found = volumeOf(state, uid);
  if (found === undefined) return { action, name: uid, isLookedUp: true };
  const vm = ownerOf(found);
  const { name } = found.volume;
  const aliases = [uid, `${vm}-${name}`];
  return { action, name: `${vm}.${name}`, vm, aliases, project: projectOf(vm), isLookedUp: true };
}

/** Returns the need for an action on a volume that the request names through its VM. The volume may not exist yet. */
export function vmVolumeNeed(action: string, vm: string, name: string): Need {
  return { action, name: `${vm}.${name}`, vm, aliases: [vm], project: projectOf(vm) };
}

/** Returns the need for an action on a snapshot. */
export function snapshotNeed(state: ClusterState, action: string, id: string): Need {
  const { vm, name } = state.table('snapshot').get(id) ?? {};
  if (vm === undefined) return { action, name: id, isLookedUp: true };
  return { action, name: `${vm}.${name}`, vm, aliases: [id], project: projectOf(vm), isLookedUp: true };
}

/** Yields the attached volumes, sorted by VM name, and then the detached volumes. */
export function* allVolumes(state: ClusterState): Generator<OwnedVolume> {
  for (const vm of state.vms()) for (const volume of vmVolumes(vm)) yield { volume, vm };
  for (const volume of state.table('volume').all()) yield { volume, vm: undefined };
}

/** Whether the caller may see the volumes or snapshots of a project. */
type VisibilityCheck = (kind: 'volume' | 'snapshot', project: string) => boolean;

/** A volume with the names by which users find it. */
export type NamedVolume = VolumeNames & { readonly owned: OwnedVolume; readonly vm: string | null };

/** Returns the volumes that the caller may see. */
export function visibleVolumes(state: ClusterState, sees: VisibilityCheck): NamedVolume[] {
  return [...allVolumes(state)].flatMap((owned) => {
    const { volume, vm } = owned;
    const owner = ownerOf(owned);
    const isReplaced = 'replaced' in volume && volume.replaced !== undefined;
    const named = { owned, uid: volume.uid, name: volume.name, vm: vm?.name ?? null, owner, isReplaced };
    return sees('volume', projectOf(owner)) ? [named] : [];
  });
}

/**
 * How a request names a volume or a snapshot. `ref` is its id or its name. `vm`, `project` and `volume` limit the
 * snapshots that a name may mean.
 */
export interface Reference {
  readonly kind: 'volume' | 'snapshot';
  readonly ref: string;
  readonly vm?: string | undefined;
  readonly project?: string | undefined;
  readonly volume?: string | undefined;
}

/** Resolves a uid or a name to a volume that the caller may see. Returns undefined unless exactly one matches. */
function resolveVolume(state: ClusterState, ref: string, sees: VisibilityCheck): OwnedVolume | undefined {
  const byUid = volumeOf(state, ref);
  if (byUid !== undefined) return sees('volume', projectOf(ownerOf(byUid))) ? byUid : undefined;
  const [only, secondMatch] = volumesMatching(ref, visibleVolumes(state, sees));
  return secondMatch === undefined ? only?.owned : undefined;
}

/**
 * Resolves a reference among the objects that the caller may see, and returns the need for the action on the match.
 * Returns undefined unless exactly one object matches.
 */
export function needOfReference(
  state: ClusterState,
  action: string,
  reference: Reference,
  sees: VisibilityCheck,
): Need | undefined {
  const { kind, ref, vm, project, volume } = reference;
  const owned = kind === 'volume' || volume !== undefined ? resolveVolume(state, volume ?? ref, sees) : undefined;
  if (kind === 'volume') return owned && volumeNeed(state, action, owned.volume.uid);
  const byId = state.table('snapshot').get(ref);
  const candidates =
    byId === undefined ? [...state.table('snapshot').all()].filter(({ name }) => name === ref) : [byId];
  const [only, other] = candidates.filter((one) => {
    // A snapshot has one part for each volume. `line` identifies a volume across restores and failovers, which change
    // its uid.
    const isOfVolume = owned === undefined || one.parts.some(({ line }) => line === lineOf(owned.volume));
    const matchesFilters =
      isOfVolume &&
      (vm === undefined || isOfVm(state, one, vm)) &&
      (project ?? projectOf(one.vm)) === projectOf(one.vm);
    return matchesFilters && sees('snapshot', projectOf(one.vm));
  });
  return only !== undefined && other === undefined ? snapshotNeed(state, action, only.id) : undefined;
}
