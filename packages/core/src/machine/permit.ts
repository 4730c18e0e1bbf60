/**
 * A host checks a request against its own state, and the command takes effect later. `apply` never evaluates a policy.
 * It only makes sure that nothing behind the decision has changed in between.
 */
import { ERROR_CODES, type ErrorBody } from '../base/errors.ts';
import type { Permit } from '../model/actor.ts';
import type { VmSpec } from '../model/vm.ts';
import { projectOf } from '../model/vm-name.ts';
import { stepsOf } from './collection/commands.ts';
import type { Command } from './command.ts';
import type { CommandResult } from './command-result.ts';
import type { ClusterState } from './state/state.ts';
import { volumeOf } from './volume/volume-of.ts';

/** The project of a volume's VM, or of its last VM. Undefined when the volume does not exist. */
export function projectOfVolume(state: ClusterState, uid: string): string | undefined {
  const { volume, vm } = volumeOf(state, uid) ?? {};
  if (vm !== undefined) return projectOf(vm.name);
  return volume !== undefined && 'formerVm' in volume ? projectOf(volume.formerVm) : undefined;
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

/** Whether the decision behind a permit would be the same now. `atMs` is the time in the proposal. */
export function stillHolds(state: ClusterState, permit: Permit, atMs: number, command: Command): boolean {
  const { checkedAt } = permit;
  if (checkedAt === undefined) return true;
  if ((state.cluster?.accessIndex ?? 0) > checkedAt) return false;
  if (permit.user !== undefined) {
    const user = state.table('user').get(permit.user);
    if (user === undefined || user.modifiedIndex > checkedAt) return false;
  }
  if (permit.key !== undefined) {
    const key = state.table('key').get(permit.key);
    if (key === undefined || key.createdIndex > checkedAt || key.expiresAtMs <= atMs) return false;
  }
  return volumeProjects(state, command).every((project, at) => project === permit.volumesOf?.[at]);
}

/** The answer to a command whose permit no longer holds. */
export function outdated(index: number): CommandResult {
  const message = 'permissions changed while the request was on its way, and nothing was done: try again';
  return { ok: false, index, error: { code: ERROR_CODES.conflict, message, details: { permit: 'outdated' } } };
}

/** Whether an error came from {@link outdated}. The request must then be checked again. */
export function isOutdated(error: { readonly details?: ErrorBody['details'] | undefined }): boolean {
  return error.details?.['permit'] === 'outdated';
}
