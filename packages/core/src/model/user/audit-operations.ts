/**
 * Tells apart the requests that share one permission. The `action` of an audit line is the permission, as policies name
 * it. Its `operation` is what was asked for.
 */
import type { RequestLine } from './audit.ts';

/** By operation: the id of its route, and the type of its command. Either is absent if it does not tell the operation. */
export const OPERATIONS: Readonly<Record<string, { readonly route?: string; readonly command?: string }>> = {
  'bootimage.stop-discovery': { route: 'stopDiscovery', command: 'discoveryStop' },
  'cluster.check-join': { route: 'examineJoin' },
  'cluster.create-link-profile': { route: 'createLinkProfile', command: 'linkProfileCreate' },
  'cluster.delete-link-profile': { route: 'deleteLinkProfile', command: 'linkProfileDelete' },
  'cluster.draw-recovery-key': { route: 'drawRecoveryKey' },
  'follow.pause': { route: 'pauseFollow', command: 'followPause' },
  'follow.resume': { route: 'resumeFollow', command: 'followResume' },
  'host.cordon': {},
  'host.delete-power-method': { route: 'deletePowerMethod' },
  'host.forget-deploy': { route: 'forgetDeploy' },
  'host.set-power-method': { route: 'setPowerMethod' },
  'host.uncordon': {},
  'host.undrain': { route: 'undrainHost', command: 'hostUndrain' },
  'image.upload': { route: 'openImageUpload' },
  'key.invite': { route: 'inviteSelf', command: 'keyInvite' },
  'rollout.abort': { route: 'abortRollout' },
  'rollout.pause': { route: 'pauseRollout' },
  'rollout.resume': { route: 'resumeRollout' },
  'rollout.start': { route: 'startRollout' },
  'user.disable': {},
  'user.enable': {},
  'vm.adopt-volumes': { route: 'adoptVolumes', command: 'vmAdoptVolumes' },
  'vm.cancel-migration': { route: 'cancelMigration', command: 'vmMigrateCancel' },
  'vm.recreate-volumes': { route: 'recreateVolumes', command: 'volumeRecreate' },
  'vm.resolve-volumes': { route: 'resolveVolumes', command: 'vmResolveVolumes' },
  'vm.restore': { route: 'restoreVm', command: 'vmRestore' },
  'vm.screen': { route: 'openVmScreen' },
  'volume.cancel-move': { route: 'cancelVolumeMove', command: 'volumeMoveCancel' },
  'volume.replace-peer': { route: 'replaceVolumePeer', command: 'volumeReplacePeer' },
};

const BY_COMMAND = new Map(Object.entries(OPERATIONS).map(([operation, { command = '' }]) => [command, operation]));
BY_COMMAND.delete('');

/** The operation of a line, unless its action says it all. Most changes do not store it, because their command tells it. */
export function operationOf(line: RequestLine): string | undefined {
  if (line.operation !== undefined || line.type === 'access') return line.operation;
  if (line.disabled !== undefined) return line.disabled ? 'user.disable' : 'user.enable';
  return BY_COMMAND.get(line.command);
}
