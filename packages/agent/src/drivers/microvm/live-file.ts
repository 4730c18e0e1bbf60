/**
 * Reads and writes `live.json`, in a VM's state directory. It records the virtual hardware that the VM's process has
 * booted with, and the VM's part in a live migration.
 */

import { parseJson } from '@n3x/core/base/json';
import { bootStateSchema } from '@n3x/core/model/move/live';
import { vmIoSchema } from '@n3x/core/model/vm/vm-io';
import type { ObservedVm } from '@n3x/core/ports/driver';
import { MOVE_SOCKET } from '@n3x/core/runner/start-arguments';
import { z } from 'zod';
import { syncDirectory, writeFileAtomically } from '../../base/atomic-file.ts';
import { readFile } from '../../base/disk.ts';
import { unlessGone } from '../../base/files.ts';
import { discard } from '../../base/guarded-files.ts';
import type { Layout } from './layout.ts';

/** Name of the file that records a live migration. */
export const LIVE_FILE = 'live.json';
const fileSchema = z.object({
  /** The virtual hardware, which each host that receives the guest must reproduce. */
  bootState: bootStateSchema.optional(),
  /** The I/O features that the process was started with. */
  io: vmIoSchema.optional(),
  /** By uid: why a volume that needs a storage daemon has none. */
  unserved: z.record(z.string(), z.string()).optional(),
  /**
   * This host's part in a live migration, which `move` identifies by the log index at which it began. Only the daemon
   * that began a transfer can continue it. So an unfinished transfer is recorded as `broken`, for a later daemon.
   */
  transfer: z
    .object({ move: z.int(), side: z.enum(['sender', 'receiver']), phase: z.enum(['broken', 'resumed']) })
    .optional(),
});
type LiveNote = z.infer<typeof fileSchema>;

/**
 * Matches QEMU arguments that tie a guest to this host, and so prevent a live migration. A module may add them without
 * n3x.
 */
const TIED_TO_HOST = /\0(?:-netdev\0user\b|-fsdev\0|-device\0(?:vhost-user|vfio|usb-host))/;
const VSOCK = /\0-device\0vhost-vsock/;
const EMULATOR = /(?:\0-accel\0|,accel=)tcg\b/;

/** Reads the record. It is empty if the file is missing or invalid. */
export async function readLive(layout: Layout, name: string): Promise<LiveNote> {
  const text = await layout.readFile(name, LIVE_FILE);
  return text === undefined ? {} : (fileSchema.safeParse(parseJson(text)).data ?? {});
}

/** Changes the record. Durable when it resolves. An empty record removes the file, and so needs no disk space. */
export async function updateLive(layout: Layout, name: string, change: LiveNote): Promise<void> {
  const before = await readLive(layout, name);
  const text = JSON.stringify({ ...before, ...change });
  if (text === '{}') await discard(layout.path(name, LIVE_FILE));
  // Most starts repeat what the last one has recorded. A crash may have come between that write and its last sync.
  else if (text === JSON.stringify(before)) await syncDirectory(layout.directory(name));
  else await writeFileAtomically(layout.path(name, LIVE_FILE), `${text}\n`, 0o644);
}

/**
 * Returns the record in the form that a driver reports. It includes the boot state only if the process's command line
 * shows that the guest can migrate live. The socket for migrations must be there, because only that proves that the
 * runner passes on extra arguments, as the receiving host needs.
 */
export async function observeLive(
  layout: Layout,
  name: string,
  pid: number | undefined,
): Promise<Pick<ObservedVm, 'bootState' | 'transfer' | 'io' | 'emulated'>> {
  const { bootState, transfer, io } = await readLive(layout, name);
  const cmdline = pid !== undefined ? await unlessGone(readFile(`/proc/${pid}/cmdline`, 'utf8')) : undefined;
  const canMove = cmdline?.includes(`\0unix:${MOVE_SOCKET},`) === true && !TIED_TO_HOST.test(cmdline);
  return {
    ...(bootState && canMove && { bootState: VSOCK.test(cmdline) ? { ...bootState, vsock: true } : bootState }),
    ...(io && pid !== undefined && { io }),
    ...(EMULATOR.test(cmdline ?? '') && { emulated: true }),
    ...(transfer && { transfer: { ...transfer, problem: 'n3xd has restarted' } }),
  };
}
