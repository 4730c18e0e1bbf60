/**
 * Starts and stops the virtiofsd processes that serve a VM's shared folders, when n3xd supervises the runner itself.
 */
import { constants as fsConstants } from 'node:fs';
import { join, resolve } from 'node:path';
import { open, readdir } from '../../base/disk.ts';
import { childEnvironment, execDetached, signalGroup } from '../../base/exec.ts';
import { DriverFailure } from '../../base/failure.ts';
import { exists, isMissing } from '../../base/files.ts';
import { discard, readStored } from '../../base/guarded-files.ts';
import { findMarkedProcess, HELPER_ID_VARIABLE } from '../../base/process-identity.ts';
import { pause } from '../../base/waiting.ts';
import type { Layout } from './layout.ts';

/** Time limit in ms for all sockets to appear. */
const SOCKETS_TIMEOUT_MS = 15_000;
const POLL_MS = 50;
/** Time limit in ms for the daemons to exit after each signal. */
const EXIT_TIMEOUT_MS = 5_000;

/**
 * Starts the runner's `virtiofsd-run`, if it has one, with `environment` added to its own. Waits for its sockets,
 * because a VM that starts earlier would fail.
 */
export async function startVirtiofs(
  layout: Layout,
  name: string,
  runner: string,
  runId: string,
  environment: Readonly<Record<string, string>>,
): Promise<void> {
  const script = join(runner, 'bin/virtiofsd-run');
  if (!(await exists(script))) return;
  await stopVirtiofs(runId);
  const sockets = (await readSockets(runner)).map((socket) => resolve(layout.directory(name), socket));
  // virtiofsd leaves its sockets behind. An old socket would be mistaken for a new one.
  for (const socket of sockets) await discard(socket);
  await layout.writeFile(name, 'virtiofsd.log', '');
  {
    await using input = await open('/dev/null', fsConstants.O_RDONLY);
    await using output = await open(layout.path(name, 'virtiofsd.log'), 'w', 0o644);
    await execDetached([script], {
      cwd: layout.directory(name),
      // As root, like microvm.nix's unit: the daemons open the shares for the guest.
      env: childEnvironment({ ...environment, [HELPER_ID_VARIABLE]: runId }),
      stdio: [input.fd, output.fd, output.fd],
    });
  }
  const deadline = performance.now() + SOCKETS_TIMEOUT_MS;
  for (const socket of sockets) {
    while (!(await exists(socket))) {
      if (performance.now() >= deadline) {
        throw new DriverFailure('StartFailed', `virtiofsd of ${name} does not open ${socket}; see virtiofsd.log`, true);
      }
      await pause(POLL_MS, new AbortController().signal);
    }
  }
}

/**
 * Creates the log and pid files of supervisord and virtiofsd as root before a start. microvm.nix runs both as root in
 * the VM's directory, where they would follow links that the VMs' user has put there.
 */
export async function reserveVirtiofsFiles(layout: Layout, name: string, runner: string): Promise<void> {
  const sockets = await readSockets(runner);
  if (layout.owner === undefined || sockets.length === 0) return;
  const locks = sockets.filter((socket) => !socket.includes('/')).map((socket) => `${socket}.pid`);
  for (const file of ['supervisord.log', 'supervisord.pid', ...locks]) {
    if (!(await layout.has(name, file))) await layout.writeFile(name, file, '');
  }
}

/** Ends the daemons of a run, if there are any. */
export async function stopVirtiofs(runId: string): Promise<void> {
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    const deadline = performance.now() + EXIT_TIMEOUT_MS;
    for (;;) {
      const found = await findMarkedProcess(runId, HELPER_ID_VARIABLE);
      if (found === undefined) return;
      signalGroup(found.pid, signal);
      if (performance.now() >= deadline) break;
      await pause(POLL_MS, new AbortController().signal);
    }
  }
}

/** The sockets of a runner's shares, relative to the directory of its VM. */
export function readSockets(runner: string): Promise<string[]> {
  return readShares(runner, 'socket');
}

/** The host folders that a runner shares with its guest, as its configuration spells them. */
export function readShareSources(runner: string): Promise<string[]> {
  return readShares(runner, 'source');
}

async function readShares(runner: string, file: 'socket' | 'source'): Promise<string[]> {
  const directory = join(runner, 'share/microvm/virtiofs');
  try {
    const tags = await readdir(directory);
    const texts = await Promise.all(tags.map((tag) => readStored(join(directory, tag, file))));
    return texts.map((text) => text.trim()).filter((text) => text !== '');
  } catch (error) {
    if (isMissing(error)) return [];
    throw error;
  }
}
