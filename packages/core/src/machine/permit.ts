/**
 * Checks that a permit is still valid when its command is applied. A permit records a host's decision to allow a
 * request, made from that host's state at an earlier time. `apply` never evaluates a policy. It only verifies that
 * nothing behind the decision has changed since.
 */
import { ERROR_CODES, type ErrorBody } from '../base/errors.ts';
import type { Permit } from '../model/user/actor.ts';
import type { VmSpec } from '../model/vm/vm.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import { stepsOf } from './collection/commands.ts';
import type { Command } from './command.ts';
import type { CommandResult } from './command-result.ts';
import { deletionsOf } from './deletion/deletions.ts';
import { recordHash } from './state/record-hash.ts';
import type { ClusterState } from './state/state.ts';
import { ownerOf, volumeOf } from './volume/volume-of.ts';

/** The project of a volume's VM, or of its last VM. Undefined when the volume does not exist. */
export function projectOfVolume(state: ClusterState, uid: string): string | undefined {
  const owned = volumeOf(state, uid);
  return owned && projectOf(ownerOf(owned));
}

/** The uids of the existing volumes that a spec asks for. */
export function volumesIn({ source }: VmSpec): string[] {
  return source.kind === 'inline' ? source.volumes.flatMap(({ from }) => from ?? []) : [];
}

/** The uids of the volumes that a user's command names. */
export function volumesNamed(command: Command): string[] {
  if (command.type === 'collectionApply') return stepsOf(command).flatMap(volumesNamed);
  if (command.type === 'vmCreate' || command.type === 'vmUpdate') return volumesIn(command.spec);
  if (command.type === 'vmSetCreate' || command.type === 'vmSetUpdate') return volumesIn(command.template);
  return command.type.startsWith('volume') && 'uid' in command ? [command.uid] : [];
}

/** The project of each volume that a command names. It is empty for a volume that does not exist. */
export function volumeProjects(state: ClusterState, command: Command): string[] {
  return volumesNamed(command).map((uid) => projectOfVolume(state, uid) ?? '');
}

/**
 * Hashes the stored facts that decide which further permissions a command needs: the things that it deletes, the names
 * of the volumes that it changes, and the size and templates of its sets. A permit stores this hash as `reach`.
 */
export function permissionFactsHash(state: ClusterState, command: Command): number {
  if (command.type === 'vmClone' || command.type === 'vmRename') {
    // The generation covers the VM's spec, its power state and its volumes.
    const { uid = '', generation = 0 } = state.vm(command.name) ?? {};
    const snapshotId = command.type === 'vmClone' ? command.snapshot : undefined;
    return recordHash('', { uid, generation, owner: state.table('snapshot').get(snapshotId)?.vm ?? '' });
  }
  if (command.type === 'imageCreate' && command.request.source.type === 'vm') {
    const { vm, snapshot = '' } = command.request.source;
    const { uid = '', generation = 0 } = state.vm(vm) ?? {};
    return recordHash('', { uid, generation, owner: state.table('snapshot').get(snapshot)?.vm ?? '' });
  }
  const volumeName = (uid: string): string => {
    const owned = volumeOf(state, uid);
    return owned === undefined ? '' : `${ownerOf(owned)}.${owned.volume.name} ${owned.vm !== undefined}`;
  };
  const sets = (command.type === 'collectionApply' ? stepsOf(command) : [command]).flatMap((step) => {
    const set = step.type.startsWith('vmSet') && 'name' in step ? state.table('vmset').get(step.name) : undefined;
    return set === undefined ? [] : [[set.uid, set.generation, set.current, set.good]];
  });
  const deleted = deletionsOf(state, command).map(({ kind, id }) => [kind, id, volumeName(id)]);
  const affectsAllVolumes = command.type === 'vmSnapshot' || command.type === 'vmRestore';
  const vmVolumeUids = affectsAllVolumes ? (state.vm(command.name)?.volumes ?? []).map(({ uid }) => uid) : [];
  return recordHash('', { deleted, sets, volumes: [...volumesNamed(command), ...vmVolumeUids].map(volumeName) });
}

/**
 * Whether the decision behind a permit would be the same now. `atMs` is the time in the proposal. The permit's
 * `checkedAt` is the log index of the state from which the host decided.
 */
export function stillHolds(state: ClusterState, permit: Permit, atMs: number, command: Command): boolean {
  const { checkedAt } = permit;
  if (checkedAt === undefined) return true;
  // `accessIndex` is the index of the last change to a policy, or to what a project approves.
  if ((state.cluster?.accessIndex ?? 0) > checkedAt) return false;
  if (permit.user !== undefined) {
    const user = state.table('user').get(permit.user);
    if (user === undefined || user.modifiedIndex > checkedAt) return false;
  }
  if (permit.key !== undefined) {
    const key = state.table('key').get(permit.key);
    if (key === undefined || key.createdIndex > checkedAt || key.expiresAtMs <= atMs) return false;
  }
  if (permit.reach !== undefined && permit.reach !== permissionFactsHash(state, command)) return false;
  return volumeProjects(state, command).every((project, at) => project === permit.volumesOf?.[at]);
}

/** The answer to a command whose permit no longer holds. */
export function outdatedPermitResult(index: number): CommandResult {
  const message = 'permissions changed while the request was in progress, and nothing was done: try again';
  return { ok: false, index, error: { code: ERROR_CODES.conflict, message, details: { permit: 'outdated' } } };
}

/** Whether an error came from {@link outdatedPermitResult}. The request must then be checked again. */
export function isOutdated(error: { readonly details?: ErrorBody['details'] | undefined }): boolean {
  return error.details?.['permit'] === 'outdated';
}
