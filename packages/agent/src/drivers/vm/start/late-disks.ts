/** Adds disks to a running cloud-hypervisor (`vm.add-disk` in its docs/hotplug.md). */
import { describeError } from '@n3x/core/base/errors';
import { RESTART_NEEDED } from '@n3x/core/model/volume/hot-plug';
import type { AttachedVolume } from '@n3x/core/model/volume/volume';
import { DriverFailure } from '../../../base/failure.ts';
import { changeCloud, cloudDisks } from '../../guests/guest-disks.ts';
import { hasDiskControl, withControl } from '../../guests/guest-pause.ts';
import type { RunningGuest } from '../../guests/running-guests.ts';
import { isCopied } from '../../storage/volumes/volume-data.ts';
import type { VolumeStore } from '../../storage/volumes/volume-store.ts';
import { servedDisk } from './storage-daemon.ts';

type Guest = Pick<RunningGuest, 'name' | 'pid'>;

/** Returns the socket of the export. Until the guest's next start, the disk has no write cache. */
function serve(guest: Guest, uid: string, path: string): Promise<string> {
  const { nodes, exported } = servedDisk({ path, isDirect: false, queues: 1 }, uid);
  return withControl(guest, async (control) => {
    const present = await control.execute('query-named-block-nodes', { flat: true });
    for (const node of nodes)
      if (!present.some((one) => one['node-name'] === node['node-name'])) await control.execute('blockdev-add', node);
    if (!(await control.execute('query-block-exports')).some(({ id }) => id === exported.id))
      await control.execute('block-export-add', exported);
    return exported.addr.path;
  });
}

/** Adds the disks that the guest lacks. Their images must be linked in its directory. Rejects with a `DriverFailure`. */
export async function addCloudDisks(
  store: VolumeStore,
  guest: Guest,
  volumes: readonly AttachedVolume[],
): Promise<void> {
  const hasDaemon = await hasDiskControl({ ...guest, hypervisor: 'cloud-hypervisor' });
  const waiting: string[] = [];
  try {
    for (const volume of volumes) {
      const found = await store.find(volume);
      if (found === undefined) throw new Error(`the volume ${volume.name} is missing`);
      const id = `n3x-${volume.uid}`;
      const path = `${volume.name}.img`;
      if ((await cloudDisks(guest, found.image)).some((one) => one.id === id || one.isImage)) continue;
      if (!(await isCopied(found))) await changeCloud(guest, 'add-disk', { id, path, image_type: 'Raw' });
      else if (hasDaemon)
        await changeCloud(guest, 'add-disk', {
          id,
          vhost_user: true,
          vhost_socket: await serve(guest, volume.uid, path),
        });
      // With this disk, the VM could have no backups and replicas until its next start.
      else waiting.push(volume.name);
    }
  } catch (error) {
    const message = `cloud-hypervisor did not take a new disk (${describeError(error)}): the guest gets it with \`n3xctl vm restart ${guest.name}\``;
    throw new DriverFailure('HostError', message, true);
  }
  if (waiting.length === 0) return;
  const message = `gets its volume ${waiting.join(', ')} only at its next start, because that needs a storage daemon`;
  throw new DriverFailure(RESTART_NEEDED, message, false);
}
