/**
 * Starts and stops one virtiofsd for each shared folder of a VM. It runs as root, confines itself to the folder, and
 * ends with QEMU.
 */

import { createHash } from 'node:crypto';
import { open } from '../../base/disk.ts';
import { childEnvironment, type Exec, execDetached, IN_UNIT } from '../../base/exec.ts';
import { DriverFailure } from '../../base/failure.ts';
import { discard } from '../../base/guarded-files.ts';
import { findMarkedProcess, HELPER_ID_VARIABLE, readProcess } from '../../base/process-identity.ts';
import { pause } from '../../base/waiting.ts';
import { onPath } from '../host/qemu.ts';
import type { Layout } from '../microvm/layout.ts';
import { stopVirtiofs } from '../microvm/virtiofs.ts';

const START_TIMEOUT_MS = 30_000;
const POLL_MS = 50;

/** The host on which the virtiofsd processes run. */
export interface ShareHost {
  readonly name: string;
  readonly layout: Layout;
  readonly exec: Exec;
  /**
   * Whether VMs run as systemd units. In that case the sandbox of n3xd allows neither namespaces nor loading modules.
   */
  readonly hasUnits: boolean;
}

/** Returns the path of virtiofsd. Rejects with a `DriverFailure` if the host lacks it. */
export async function findVirtiofsd(host: string): Promise<string> {
  const found =
    (await onPath('virtiofsd')) ?? (await onPath('../libexec/virtiofsd')) ?? (await onPath('../lib/qemu/virtiofsd'));
  if (found === undefined) throw new DriverFailure('DeviceUnusable', `${host} lacks virtiofsd: install it`, true);
  return found;
}

/**
 * Returns the id that marks the virtiofsd of a share in its environment, and names its socket. The virtiofsd that comes
 * with QEMU needs a socket name that is unique on the machine.
 */
function shareId(layout: Layout, vm: string, position: number): string {
  return `share-${createHash('sha256').update(layout.directory(vm)).digest('hex').slice(0, 12)}-${position}`;
}

/** The options for this version of virtiofsd. A guest must not make device nodes on its host. */
async function optionsOf(exec: Exec, program: string, folder: string): Promise<string[]> {
  const { stdout } = await exec([program, '--print-capabilities'], { timeoutMs: START_TIMEOUT_MS });
  if (!stdout.includes('"separate-options"')) return ['-o', `source=${folder},modcaps=-mknod,announce_submounts`];
  // Without file handles, virtiofsd keeps each file open that the guest has seen, and fails at a million.
  return [`--shared-dir=${folder}`, '--modcaps=-mknod', '--announce-submounts', '--inode-file-handles=prefer'];
}

/**
 * Starts virtiofsd for one of a VM's shared folders, given by its position among them. Returns its socket, relative to
 * the VM's directory.
 */
export async function startShare(
  { name, layout, exec, hasUnits }: ShareHost,
  vm: string,
  position: number,
  folder: string,
): Promise<string> {
  const mark = shareId(layout, vm, position);
  const cwd = layout.directory(vm);
  const socket = `${mark}.sock`;
  const log = layout.path(vm, `virtiofsd-${position}.log`);
  const path = layout.path(vm, socket);
  for (const old of [path, log]) await discard(old);
  // virtiofsd writes this file as root, and would follow a link.
  await layout.writeFile(vm, `${socket}.pid`, '');
  const program = await findVirtiofsd(name);
  const argv = [program, `--socket-path=${socket}`, ...(await optionsOf(exec, program, folder))] as const;
  const fail = (why: string) =>
    new DriverFailure('StartFailed', `virtiofsd for ${folder} does not start: ${why}`, true);
  if (hasUnits) {
    // When the host shuts down, this order stops the guest first, and unmounts the disk last.
    const properties = [
      `Before=microvm@${vm}.service`,
      `RequiresMountsFor="${folder}"`,
      `WorkingDirectory=${cwd}`,
      'LimitNOFILE=1048576',
    ];
    const flags = [
      `--description=n3x: a folder of VM ${vm}`,
      `--setenv=${HELPER_ID_VARIABLE}=${mark}`,
      ...properties.map((one) => `--property=${one}`),
    ];
    const { code, stderr, spawnError } = await exec([...IN_UNIT, ...flags, ...argv], { timeoutMs: START_TIMEOUT_MS });
    if (code !== 0) throw fail(spawnError ?? stderr.trim());
  } else {
    await using input = await open('/dev/null');
    await using output = await open(log, 'wx', 0o600);
    await execDetached(argv, {
      cwd,
      env: childEnvironment({ [HELPER_ID_VARIABLE]: mark }),
      stdio: [input.fd, output.fd, output.fd],
    });
  }
  for (const deadline = performance.now() + START_TIMEOUT_MS; !(await layout.has(vm, socket));) {
    if (performance.now() >= deadline) throw fail(`see ${hasUnits ? 'journalctl -t virtiofsd' : log} on ${name}`);
    await pause(POLL_MS, new AbortController().signal);
  }
  await layout.own(path);
  return socket;
}

/** Searches for the virtiofsd of a share once. Returns a cheap check of whether it still runs. */
export async function watchShare(layout: Layout, vm: string, position: number): Promise<() => Promise<boolean>> {
  const found = await findMarkedProcess(shareId(layout, vm, position), HELPER_ID_VARIABLE);
  return async () => found !== undefined && (await readProcess(found.pid))?.startTicks === found.startTicks;
}

/** Ends the virtiofsd of a share. It is still running only if QEMU has never connected. */
export function stopShare(layout: Layout, vm: string, position: number): Promise<void> {
  return stopVirtiofs(shareId(layout, vm, position));
}
