/**
 * Keeps systemd-networkd away from the links of n3xd. A file of the user's that matches all names would otherwise take taps
 * out of their bridge and give addresses to them. For dhcpcd and NetworkManager, the NixOS module does the same.
 */

import { dirname } from 'node:path';
import { mkdir, rm, writeFile } from '../../base/disk.ts';
import type { Exec } from '../../base/exec.ts';
import { exists, readIfThere } from '../../base/files.ts';
import { LINK_PREFIX } from './links.ts';

/** Exists while networkd runs. */
const NETWORKD_STATE = '/run/systemd/netif/links';
/** Of all files that match a link, the first by name counts. */
const FILE = '/run/systemd/network/00-n3x.network';
const TAPS_FILE = '/run/systemd/network/00-n3x-taps.network';
const CALL_TIMEOUT_MS = 10_000;

/** Marks the links of n3xd as unmanaged, if networkd runs. Must be called before the first link is made. */
export async function keepNetworkdAway(exec: Exec): Promise<void> {
  await keepUnmanaged(exec, FILE, [`${LINK_PREFIX}*`]);
}

/** The same for exactly these taps of guests, whose names a rule of the host may match too. */
export async function keepNetworkdFrom(exec: Exec, taps: readonly string[]): Promise<void> {
  await keepUnmanaged(exec, TAPS_FILE, taps);
}

async function keepUnmanaged(exec: Exec, file: string, names: readonly string[]): Promise<void> {
  const text = names.length === 0 ? undefined : `[Match]\nName=${names.join(' ')}\n[Link]\nUnmanaged=yes\n`;
  if (!(await exists(NETWORKD_STATE)) || (await readIfThere(file)) === text) return;
  await mkdir(dirname(file), { recursive: true });
  await (text === undefined ? rm(file) : writeFile(file, text));
  // networkd reads the file only at a reload. Without networkctl, it reads it at its next start.
  await exec(['networkctl', 'reload'], { timeoutMs: CALL_TIMEOUT_MS });
}
