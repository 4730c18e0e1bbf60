/** Which volumes `volume prune` deletes. The web UI uses it too. */
import type { VolumeView } from '@n3x/core/api/volume-routes';

/**
 * Whether another volume has replaced this one, after a restore, a failover or `vm recreate-volumes`, and this one is
 * not being deleted yet.
 */
export const isPrunable = ({ replaced, recreatedAs, state }: VolumeView): boolean =>
  (replaced ?? recreatedAs) !== undefined && state !== 'deleting';

/**
 * Whether the volume that replaced this one is still being restored. If the restore fails, the replaced volume may be
 * the VM's only data.
 */
export const awaitsRestore = ({ formerVm, vmDeleted, name }: VolumeView, all: readonly VolumeView[]): boolean =>
  !vmDeleted && all.some((one) => one.restoring !== undefined && one.vm === formerVm && one.name === name);
