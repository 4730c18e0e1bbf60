/** Chooses the disks that a guest of cloud-hypervisor gets from a storage daemon, and writes that daemon's command. */
import { resolve } from 'node:path';
import { disksIn, type RunnerDisk, STORAGE_DAEMON, servedSocket } from '@n3x/core/runner/served-disks';
import { stat } from '../../../base/disk.ts';
import { outletOf, passingNode } from '../../guests/disk-filters.ts';
import { onPath } from '../../host/qemu.ts';
import { isFragmented } from '../../storage/snapshots/view-choice.ts';
import { type FoundVolume, isCopied } from '../../storage/volumes/volume-data.ts';

const PROGRAM = 'qemu-storage-daemon';

/** What a guest gets from its storage daemon. */
export interface Serving {
  readonly disks: readonly RunnerDisk[];
  readonly uids: readonly string[];
  /** Empty without disks. */
  readonly command: readonly string[];
  /** By uid: why a volume that needs the daemon is not served. */
  readonly unserved: Readonly<Record<string, string>>;
}

/** The nodes of a served disk from the bottom up, and its export. `key` tells it from the daemon's other disks. */
export function servedDisk({ path, isDirect, queues }: Omit<RunnerDisk, 'obstacle'>, key: number | string) {
  const node = `${STORAGE_DAEMON.prefix}${key}`;
  const options = { discard: 'unmap', cache: { direct: isDirect } };
  const file = { driver: 'file', filename: path, ...options };
  return {
    nodes: [{ driver: 'raw', 'node-name': node, file, ...options }, passingNode(outletOf(node), node)],
    exported: {
      type: 'vhost-user-blk' as const,
      id: `disk${key}`,
      'node-name': outletOf(node),
      addr: { type: 'unix', path: servedSocket(key) },
      writable: true,
      // The daemon tells the guest that it has no cache to flush, so it must have none until keeper.pl changes both.
      writethrough: true,
      'num-queues': queues,
    },
  };
}

function diskArguments(disk: RunnerDisk, position: number): string[] {
  const { nodes, exported } = servedDisk(disk, position);
  return [...nodes.flatMap((node) => ['--blockdev', JSON.stringify(node)]), '--export', JSON.stringify(exported)];
}

/**
 * Serves those of the images whose snapshots their pool cannot take in an instant. `command` starts the hypervisor in
 * `directory`.
 */
export async function planServing(
  directory: string,
  command: string,
  images: readonly FoundVolume[],
): Promise<Serving> {
  const program = await onPath(PROGRAM);
  const inodeOf = (path: string) =>
    stat(resolve(directory, path)).then(
      ({ dev, ino }) => `${dev}/${ino}`,
      () => path,
    );
  const all = await Promise.all(disksIn(command).map(async (disk) => ({ disk, inode: await inodeOf(disk.path) })));
  const unserved: Record<string, string> = {};
  const disks: RunnerDisk[] = [];
  const uids: string[] = [];
  const words: string[] = [];
  for (const volume of images) {
    if (!(await isCopied(volume)) && !(await isFragmented(volume))) continue;
    const inode = await inodeOf(volume.image);
    const [{ disk } = { disk: undefined }, other] = all.filter((one) => one.inode === inode);
    if (disk === undefined || other !== undefined) unserved[volume.uid] = 'its runner does not name its image once';
    else if (disk.obstacle !== undefined) unserved[volume.uid] = disk.obstacle;
    else if (program === undefined) unserved[volume.uid] = `${PROGRAM} was not in the PATH of n3xd`;
    else {
      words.push(...diskArguments(disk, disks.length));
      disks.push(disk);
      uids.push(volume.uid);
    }
  }
  const control = `socket,id=control,path=${STORAGE_DAEMON.control},server=on,wait=off`;
  const own = ['--pidfile', STORAGE_DAEMON.pid, '--chardev', control, '--monitor', 'chardev=control'];
  return {
    disks,
    uids,
    unserved,
    command: program !== undefined && disks.length > 0 ? [program, ...own, ...words] : [],
  };
}
