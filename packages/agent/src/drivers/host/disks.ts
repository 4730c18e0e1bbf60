/** Reads the disks of a machine with lsblk(8). It changes nothing. */

import type { BareDisk } from '@n3x/core/model/host/hardware';
import { z } from 'zod';
import { type Exec, toolEnvironment } from '../../base/exec.ts';
import { withDeadline } from '../../base/waiting.ts';

const LIST_TIMEOUT_MS = 10_000;
const COLUMNS = 'KNAME,TYPE,SIZE,SERIAL,MODEL,PTUUID,UUID,FSTYPE,LABEL,PARTLABEL,MOUNTPOINT';
/** Virtual disks, and the boot areas of an eMMC, which repeat its serial number. */
const VIRTUAL = /^(?:zd|zram|ram|drbd|rbd|nbd|fd)\d|^mmcblk\d+(?:boot|rpmb)/;

const optionalText = z
  .string()
  .nullish()
  .transform((text) => text ?? '');
const deviceSchema = z.object({
  kname: optionalText,
  type: optionalText,
  serial: optionalText,
  model: optionalText,
  ptuuid: optionalText,
  uuid: optionalText,
  fstype: optionalText,
  label: optionalText,
  partlabel: optionalText,
  mountpoint: optionalText,
  size: z.coerce.number(),
  children: z.array(z.unknown()).default([]),
});
type BlockDevice = z.infer<typeof deviceSchema>;

/** Sanitises a string that hardware reports, so that the cluster accepts it: at most 96 printable ASCII characters. */
export function cleanHardwareText(text: string): string {
  return text
    .replaceAll('\0', '')
    .trim()
    .replace(/[^ -~]/g, '?')
    .slice(0, 96);
}

function withChildren(device: BlockDevice): BlockDevice[] {
  return [device, ...device.children.flatMap((one) => withChildren(deviceSchema.parse(one)))];
}

async function runForOutput(run: Exec, argv: readonly [string, ...string[]], timeoutMs: number): Promise<string> {
  // A program that waits for a dead disk cannot be killed, so there is a second deadline.
  const result = await withDeadline(
    run(argv, { timeoutMs, env: toolEnvironment() }),
    2 * timeoutMs,
    argv[0],
    () => undefined,
  );
  if (result.code !== 0) throw new Error(`${argv[0]} failed: ${result.spawnError ?? result.stderr.trim()}`);
  return result.stdout;
}

/** Returns the storage groups that a device belongs to, such as a ZFS pool, a RAID or an LVM volume group. */
async function poolsOf(run: Exec, { fstype, label, uuid, kname }: BlockDevice): Promise<string[]> {
  if (fstype === 'zfs_member') return [`zfs:${label}`];
  if (fstype === 'btrfs' || fstype === 'bcachefs') return [`${fstype}:${uuid}`];
  // lsblk does not say which cache belongs to which disk.
  if (fstype === 'bcache') return ['bcache'];
  // The label is HOST:NAME.
  if (fstype.endsWith('_raid_member')) return [`md:${label.split(':').at(-1) || uuid}`];
  if (fstype !== 'LVM2_member') return [];
  const group = await runForOutput(
    run,
    ['pvs', '--readonly', '--foreign', '--noheadings', '--options=vg_name', `/dev/${kname}`],
    6 * LIST_TIMEOUT_MS,
  );
  return group.trim() === '' ? [] : [`lvm:${group.trim()}`];
}

/** Lists all physical disks. Only an installer needs `withPools`, which takes longer. Rejects when a program fails. */
export async function readDisks(run: Exec, withPools: boolean): Promise<BareDisk[]> {
  const text = await runForOutput(
    run,
    ['lsblk', '--json', '--bytes', '--tree=KNAME', `--output=${COLUMNS}`],
    LIST_TIMEOUT_MS,
  );
  const { blockdevices } = z
    .object({ blockdevices: z.array(deviceSchema) })
    .parse(JSON.parse(text || '{"blockdevices":[]}'));
  const disks: BareDisk[] = [];
  for (const disk of blockdevices) {
    if (disk.type !== 'disk' || disk.size === 0 || VIRTUAL.test(disk.kname)) continue;
    const parts = withChildren(disk);
    const pools = withPools ? (await Promise.all(parts.map((one) => poolsOf(run, one)))).flat() : [];
    disks.push({
      name: disk.kname,
      serial: cleanHardwareText(disk.serial),
      model: cleanHardwareText(disk.model),
      sizeMib: Math.floor(disk.size / 1_048_576),
      uuid: cleanHardwareText(disk.ptuuid || disk.uuid),
      labels: [...new Set(parts.flatMap(({ partlabel }) => cleanHardwareText(partlabel) || []))],
      pools: [...new Set(pools.map(cleanHardwareText))],
      isMounted: parts.some(({ mountpoint }) => mountpoint !== ''),
    });
  }
  return disks;
}
