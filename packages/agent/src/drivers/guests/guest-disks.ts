/** Finds and resizes the drives of a running guest (qemu-qmp-ref(7), `query-block` and `block_resize`). */

import { parseJson } from '@n3x/core/base/json';
import { z } from 'zod';
import { stat } from '../../base/disk.ts';
import { DriverFailure } from '../../base/failure.ts';
import { exists } from '../../base/files.ts';
import { resolveProcessPath, storageDaemonSocket } from '../qmp/process-arguments.ts';
import type { Qmp } from '../qmp/qmp.ts';
import { isAboveDisk, outletOf } from './disk-filters.ts';
import { endViews } from './disk-views.ts';
import { withControl } from './guest-pause.ts';
import { askApi, requestText, withApi } from './http-apis.ts';
import type { RunningGuest } from './running-guests.ts';

/**
 * Patterns that capture a volume's uid from the path of its image, and from that of a copy
 * (../storage/volumes/volume-places.ts).
 */
const VOLUME_PATH = /\/(v\d+-\d+)(?:@\w+)?\/volume\.img$/;
const COPY_PATH = /\/\.(v\d+-\d+)(?:@\w+)?\.copy\/volume\.img$/;
const ANSWER_TIMEOUT_MS = 30_000;

/** The disks in cloud-hypervisor's `vm.info`. One that another process serves has no path. */
const infoSchema = z.object({
  config: z.object({ disks: z.array(z.object({ id: z.string(), path: z.string().nullish() })).nullish() }),
});

/** The options of a node and of those below it. */
const nodeSchema = z.object({
  filename: z.string().optional(),
  get file() {
    return nodeSchema.optional();
  },
  get backing() {
    return nodeSchema.nullish();
  },
});

/**
 * Extracts the path from QEMU's name for a drive's file. For a drive with options, such as a size or a filter, that name
 * is JSON with all of them.
 */
export function driveFilePath(file: string): string {
  let node = file.startsWith('json:') ? nodeSchema.safeParse(parseJson(file.slice('json:'.length))).data : undefined;
  while (node !== undefined && node.filename === undefined) node = node.file ?? node.backing ?? undefined;
  return node?.filename ?? file;
}

/**
 * Returns the uid of a drive's volume if it has moved to another pool. QEMU still reports the path of the copy that it
 * opened.
 */
export function movedVolume(file: string): string | undefined {
  return COPY_PATH.exec(driveFilePath(file))?.[1];
}

/**
 * Whether a drive has switched to a copy that has not been renamed to its volume yet. Writes to it would be lost if
 * QEMU ended.
 */
export async function isOnCopy(control: Qmp): Promise<boolean> {
  for (const { inserted } of await control.execute('query-block')) {
    if (
      inserted !== undefined &&
      movedVolume(inserted.file) !== undefined &&
      (await exists(driveFilePath(inserted.file)))
    )
      return true;
  }
  return false;
}

/** A drive of a running QEMU. */
export interface Drive {
  readonly device: string;
  /** The node at its top. */
  readonly node: string;
  /** The size that the guest sees. */
  readonly bytes: number;
}

/** The failure of work on a volume that a running guest lacks. */
export function noDrive(vm: string, volume: string): DriverFailure {
  const message = `the QEMU of ${vm} has no drive with the volume ${volume}: restart or stop the VM first`;
  return new DriverFailure('Unsupported', message, false);
}

/** Tells whether QEMU's name for a file stands for `image`. */
async function matcherOf({ pid }: Pick<RunningGuest, 'pid'>, image: string) {
  const target = await stat(image);
  const uid = VOLUME_PATH.exec(image)?.[1];
  return async (name: string): Promise<boolean> => {
    // The runner knows the image by a link, whose name may be an earlier name of the volume, or by a second name.
    const file = await stat(resolveProcessPath(pid, driveFilePath(name))).catch(() => undefined);
    return (file?.dev === target.dev && file.ino === target.ino) || (uid !== undefined && movedVolume(name) === uid);
  };
}

/** Finds the drive that uses `image`. In a storage daemon, its outlet stands for the device. */
export async function findDisk(
  control: Qmp,
  guest: Pick<RunningGuest, 'pid'>,
  image: string,
): Promise<(Drive & { readonly isReadOnly: boolean }) | undefined> {
  const isImage = await matcherOf(guest, image);
  for (const { device, inserted } of await control.execute('query-block')) {
    if (inserted === undefined || !(await isImage(inserted.file))) continue;
    return { device, node: inserted['node-name'], isReadOnly: inserted.ro, bytes: inserted.image['virtual-size'] };
  }
  const served = (await storageDaemonSocket(guest.pid)) && (await findRawDisk(control, guest, image));
  return served && { ...served, device: outletOf(served.node), isReadOnly: false };
}

/**
 * Finds the node below all filters through which a guest writes to `image`. Undefined if the drive is not raw, or
 * shares its file.
 */
export async function findRawDisk(
  control: Qmp,
  guest: Pick<RunningGuest, 'pid'>,
  image: string,
): Promise<Pick<Drive, 'node' | 'bytes'> | undefined> {
  const isImage = await matcherOf(guest, image);
  const found = [];
  for (const one of await control.execute('query-named-block-nodes', { flat: true })) {
    const { drv, ro, file, 'node-name': node } = one;
    if (drv === 'raw' && !ro && !isAboveDisk(node) && (await isImage(file)))
      found.push({ node, bytes: one.image['virtual-size'] });
  }
  return found.length === 1 ? found[0] : undefined;
}

/** The disks of cloud-hypervisor, and whether it has `image` open as each. */
export async function cloudDisks({ pid }: Pick<RunningGuest, 'pid'>, image: string) {
  const text = await withApi(pid, undefined, (lines, api) => askApi(lines, api.describe, ANSWER_TIMEOUT_MS));
  const disks = text === undefined ? [] : (infoSchema.parse(parseJson(text)).config.disks ?? []);
  const isImage = await matcherOf({ pid }, image);
  return await Promise.all(disks.map(async ({ id, path }) => ({ id, isImage: path ? await isImage(path) : false })));
}

/** Sends a request to cloud-hypervisor. */
export async function changeCloud({ pid }: Pick<RunningGuest, 'pid'>, verb: string, body: object): Promise<void> {
  const request = requestText(`PUT /api/v1/vm.${verb}`, JSON.stringify(body));
  if ((await withApi(pid, undefined, (lines) => askApi(lines, request, ANSWER_TIMEOUT_MS))) === undefined)
    throw new Error('it has no API socket');
}

/** Needs cloud-hypervisor 50. */
async function resizeByHttp(guest: RunningGuest, image: string, bytes: number): Promise<void> {
  // It sets the length of the file, and would cut one that is longer.
  const size = Math.max(bytes, (await stat(image)).size);
  for (const { id, isImage } of await cloudDisks(guest, image))
    if (isImage) await changeCloud(guest, 'resize-disk', { id, desired_size: size });
}

/** Shows the guest the size that its image has now. Guests of other hypervisors see it at their next start. */
export async function announceSize(guest: RunningGuest, image: string, bytes: number): Promise<void> {
  if (guest.hypervisor === 'cloud-hypervisor') return await resizeByHttp(guest, image, bytes);
  if (guest.hypervisor !== 'qemu') return;
  await withControl(guest, async (control) => {
    const disk = await findDisk(control, guest, image);
    if (disk === undefined) return;
    // QEMU cannot resize a disk that has a view (disk-views.ts). A view may last for hours, and a guest with a full
    // disk cannot wait. So end the view. The backup or replica that reads it starts again.
    await endViews(control);
    await control.execute('block_resize', { device: disk.device, size: bytes });
  });
}
