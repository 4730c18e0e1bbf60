/**
 * Reads the model, the firmware and the network cards of a machine. `root` is the directory that contains `sys` and
 * `proc`.
 */

import { join } from 'node:path';
import { HARDWARE_PARTS_MAX, type HostHardware, hostHardwareSchema } from '@n3x/core/model/host/hardware';
import { readFile } from '../../base/disk.ts';
import type { Exec } from '../../base/exec.ts';
import { exists, namesIn } from '../../base/files.ts';
import { cleanHardwareText, readDisks } from './disks.ts';

/** The identity of the kernel's software watchdog. */
export const SOFTDOG = 'Software Watchdog';

/**
 * The EFI variable for Secure Boot. It has four bytes of attributes, then 1 if it is on (the kernel's efivarfs, and
 * UEFI 2.10, section 3.3).
 */
const SECURE_BOOT = 'sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c';
/** Placeholders that board makers leave in unused DMI fields. */
const UNFILLED = /^(?:default string|to be filled.*|system (?:product name|manufacturer))$/i;

/** Reads all hardware except the disks. */
export async function readBoard(root: string): Promise<Omit<HostHardware, 'disks'>> {
  // A missing or unreadable file counts as empty.
  const raw = (...path: string[]) => readFile(join(root, ...path), 'latin1').catch(() => '');
  const read = async (...path: string[]) => cleanHardwareText(await raw(...path)).replace(UNFILLED, '');
  const dmi = (name: string) => read('sys/class/dmi/id', name);
  const deviceTreeModel = await read('sys/firmware/devicetree/base/model');
  const macs = new Set<string>();
  for (const name of await namesIn(join(root, 'sys/class/net'))) {
    const card = join('sys/class/net', name);
    // Virtual interfaces have no `device`.
    if (!(await exists(join(root, card, 'device')))) continue;
    // All cards of a bond show the same MAC, so prefer the permanent one.
    const mac = (await read(card, 'bonding_slave/perm_hwaddr')) || (await read(card, 'address'));
    // An Ethernet MAC has 17 characters.
    if (mac.length === 17) macs.add(mac);
  }
  const names = await namesIn(join(root, 'sys/class/watchdog'));
  const watchdogs = await Promise.all(
    names.map(async (name) => (await read('sys/class/watchdog', name, 'identity')) || name),
  );
  return {
    model:
      deviceTreeModel ||
      cleanHardwareText(`${await dmi('sys_vendor')} ${(await dmi('product_name')) || (await dmi('board_name'))}`),
    cpu: cleanHardwareText(/^model name\s*:(.*)$/m.exec(await raw('proc/cpuinfo'))?.[1] ?? ''),
    /** Without EFI, a machine with a device tree has some other firmware, and any other machine has a BIOS. */
    firmware: (await exists(join(root, 'sys/firmware/efi'))) ? 'uefi' : deviceTreeModel === '' ? 'bios' : 'other',
    secureBoot: (await raw(SECURE_BOOT)).charCodeAt(4) === 1,
    watchdog: watchdogs.find((identity) => identity !== SOFTDOG) ?? '',
    macs: [...macs].slice(0, HARDWARE_PARTS_MAX),
  };
}

/**
 * Reads the hardware of this host. The list of disks is empty if lsblk fails. Rejects if lsblk gives no answer in time.
 */
export async function readHostHardware(root: string, run: Exec): Promise<HostHardware | undefined> {
  let hasAnswered = false;
  const runAndNoteAnswer: Exec = async (argv, options) => {
    const result = await run(argv, options);
    hasAnswered = !result.timedOut;
    return result;
  };
  const found = await readDisks(runAndNoteAnswer, false).catch(() => []);
  if (!hasAnswered) throw new Error('lsblk does not list the disks');
  const disks = found.slice(0, HARDWARE_PARTS_MAX).map(({ labels, pools, isMounted, ...disk }) => disk);
  return hostHardwareSchema.safeParse({ ...(await readBoard(root)), disks }).data;
}
