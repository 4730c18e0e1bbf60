/**
 * The steps with which an installer sets up its machine as a host. It follows an order from a boot server. The order
 * names a layout, which is a configuration of the partitioning tool disko. Every function rejects with one line for the
 * admin.
 */

import { randomUUID } from 'node:crypto';
import { availableParallelism, totalmem } from 'node:os';
import { dirname, join } from 'node:path';
import { backoffDelay } from '@n3x/core/base/backoff';
import { describeError } from '@n3x/core/base/errors';
import type { InstallerAction } from '@n3x/core/host/netboot/installer';
import type { InstallOrder } from '@n3x/core/host/netboot/messages';
import { type BareMachine, bareMachineSchema } from '@n3x/core/model/host/hardware';
import { mkdir, realpath, rm, stat, symlink, writeFile } from '../base/disk.ts';
import { exec, toolEnvironment } from '../base/exec.ts';
import { pause } from '../base/waiting.ts';
import { readBoard } from '../drivers/host/board.ts';
import { readDisks } from '../drivers/host/disks.ts';
import { nixSystem } from '../drivers/host/facts.ts';
import { copyClosure, type StorePeer } from '../nix/store-exchange.ts';
import type { Identity } from '../store/identity.ts';
import { moveFormerHostAside, writeInstalled } from '../store/installed.ts';

/** disko mounts the layout here. */
const ROOT = '/mnt';
/** The only names by which a layout may reach disks. They exist for the disks of the order alone. */
const LINKS = '/dev/disk/by-n3x';
const STEP_TIMEOUT_MS = 3_600_000;
/** Attempts of a copy. The boot server may restart meanwhile. */
const COPY_ATTEMPTS = 5;
const NEVER_ABORTED = new AbortController().signal;

async function run(what: string, argv: readonly [string, ...string[]]): Promise<void> {
  // Keep disko from activating swap, which would keep a new disk busy.
  const env = { ...toolEnvironment(), DISKO_SKIP_SWAP: '1' };
  const { code, stderr, stdout, spawnError, timedOut } = await exec(argv, { timeoutMs: STEP_TIMEOUT_MS, env });
  if (code === 0) return;
  process.stderr.write(stderr.slice(-8_192));
  // disko's scripts trace their commands in lines that start with `+`. Leave those out.
  const lines = `${stdout}\n${stderr}`.split('\n').filter((line) => line.trim() !== '' && !line.startsWith('+'));
  throw new Error(`${what} failed: ${timedOut ? 'it did not end' : (spawnError ?? lines.slice(-3).join(' | '))}`);
}

/** The hardware as it is now. */
export async function readMachine(): Promise<BareMachine> {
  // lsblk shows what udev has seen.
  await run('udevadm', ['udevadm', 'settle']);
  const size = { system: nixSystem(), vcpu: availableParallelism(), memoryMib: Math.floor(totalmem() / 1_048_576) };
  return bareMachineSchema.parse({ ...(await readBoard('/')), ...size, disks: await readDisks(exec, true) });
}

/** Copies a store path from the boot server: into memory, or into the store below `root`. */
export async function fetchClosure(server: StorePeer, path: string, root?: string): Promise<void> {
  const nix = {
    binary: 'nix',
    extraConfig: root === undefined ? '' : `store = ${root}`,
    buildTimeoutMs: STEP_TIMEOUT_MS,
  };
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await copyClosure(server, path, { nix, directory: '/', silenceMs: 120_000 }, NEVER_ABORTED);
    } catch (cause) {
      if (attempt === COPY_ATTEMPTS) throw new Error(`the copy from the boot server failed: ${describeError(cause)}`);
      await pause(backoffDelay(attempt, [2_000, 30_000]), NEVER_ABORTED);
    }
  }
}

/** Partitions, formats and mounts the disks with the layout's disko script. */
export async function layOut({ script, devices }: InstallerAction & { type: 'layOut' }): Promise<void> {
  await rm(LINKS, { recursive: true, force: true });
  for (const folder of [LINKS, ROOT]) await mkdir(folder, { recursive: true });
  for (const [name, device] of devices) await symlink(`/dev/${device}`, join(LINKS, name));
  await run('disko', [script]);
}

/**
 * Creates a folder of the new host, and returns its real path. Throws if that is not on a disk of the layout: a symlink
 * on a disk that was not wiped may lead elsewhere.
 */
async function folderOnDisk(path: string): Promise<string> {
  await mkdir(join(ROOT, path), { recursive: true });
  const real = await realpath(join(ROOT, path));
  const isOnDisk = `${real}/`.startsWith(`${ROOT}/`) && (await stat(real)).dev !== (await stat('/')).dev;
  if (!isOnDisk) throw new Error(`${path} is on no disk of the layout`);
  return real;
}

/**
 * Installs the new host on the mounted disks: the secret files that the boot server has granted, its system (unless it
 * boots from the network), its identity and its join token.
 */
export async function writeHost(
  { order, grant }: InstallerAction & { type: 'write' },
  server: StorePeer,
  identity: Identity,
): Promise<void> {
  const { layout, built, name } = order;
  const dataDir = await folderOnDisk(layout.dataDir);
  // Move the data of an earlier host on these disks out of the way.
  await moveFormerHostAside(dataDir, randomUUID().slice(0, 8));
  // sops-nix and agenix need their keys for the first activation.
  for (const [path, content] of Object.entries(grant.files)) {
    await folderOnDisk(dirname(path));
    await rm(join(ROOT, path), { force: true });
    await writeFile(join(ROOT, path), Buffer.from(content, 'base64'), { mode: 0o600, flag: 'wx' });
  }
  if (!layout.netboots) {
    await fetchClosure(server, built.toplevel, ROOT);
    await run('nixos-install', [
      'nixos-install',
      '--root',
      ROOT,
      '--system',
      built.toplevel,
      '--no-channel-copy',
      '--no-root-password',
    ]);
  }
  await run('sync', ['sync']);
  await writeInstalled(dataDir, identity, name, grant.token);
  await releaseDisks(order);
}

/**
 * Unmounts a layout's file systems and exports its ZFS pools. The new host would refuse a pool that another system has
 * open.
 */
export async function releaseDisks({ layout }: InstallOrder): Promise<void> {
  const succeeds = async (...argv: [string, ...string[]]) =>
    (await exec(argv, { timeoutMs: STEP_TIMEOUT_MS, env: toolEnvironment() })).code === 0;
  for (const path of layout.mounts.toSorted().map((mount) => join(ROOT, mount))) {
    if (await succeeds('mountpoint', '--quiet', path)) await run('umount', ['umount', '--recursive', path]);
  }
  for (const pool of layout.pools.flatMap((one) => /^zfs:(.+)/.exec(one)?.[1] ?? [])) {
    if (await succeeds('zpool', 'list', pool)) await run('zpool export', ['zpool', 'export', pool]);
  }
}

/** The action `reboot`. */
export function rebootMachine(): Promise<void> {
  return run('the reboot', ['systemctl', 'reboot']);
}
