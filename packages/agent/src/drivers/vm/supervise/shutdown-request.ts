/**
 * Asks a guest to shut down, through its agent and its runner's own script.
 *
 * This handles three traps of real runners and guests. Some
 * scripts wait for their standard input to end (microvm.nix before its pull request 578), so it stays open. Some wait
 * for the process in `MAINPID`, which only systemd would set. A guest that is still booting misses its power button, so
 * the request is repeated.
 */
import { basename, join } from 'node:path';
import { STOP_IGNORED } from '@n3x/core/model/vm/ignored-stop';
import { childEnvironment, type Exec } from '../../../base/exec.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { exists, unlessGone } from '../../../base/files.ts';
import { type Owner, userOf } from '../../../base/owner.ts';
import { pause } from '../../../base/waiting.ts';
import { shutDownByAgent } from '../../guest-agent/shutdown.ts';

/**
 * Time in ms between two requests: initial and maximum. The gap is large enough that no guest takes a repeat for a
 * forced shutdown.
 */
const FIRST_REPEAT_MS = 3000;
const LONGEST_REPEAT_MS = 15_000;
const REPEAT_GROWTH = 1.5;
/**
 * Time limit in ms for each of the guest agent's two answers. The shutdown script, which presses the power button, runs
 * only afterwards.
 */
const AGENT_TIMEOUT_MS = 2000;

/**
 * Runs the runner's shutdown script repeatedly until `timeoutMs` have passed. Returns a controller that stops this.
 * Undefined when the runner has no script, because its hypervisor has no graceful shutdown. Only the end of the process
 * shows that the guest complied.
 */
export async function requestShutdown(
  exec: Exec,
  directory: string,
  runner: string,
  pid: number,
  timeoutMs: number,
): Promise<AbortController | undefined> {
  const script = join(runner, 'bin/microvm-shutdown');
  if (!(await exists(script))) return undefined;
  const abort = new AbortController();
  // The script connects to a socket that the VM's user can replace. So it runs as that user, as in microvm.nix's unit.
  const user = await unlessGone(userOf(pid));
  if (user !== undefined) void repeatRequest(exec, script, { directory, pid, user, timeoutMs, signal: abort.signal });
  return abort;
}

/**
 * The failure of a stop that spares its guest. Its run stays marked as `stopping`: a guest that obeys late has not
 * exited on its own, so its restart policy must not keep it down.
 */
export function stopIgnored(asked: boolean, limitMs: number): DriverFailure {
  const why = asked
    ? `it did not shut down within ${Math.round(limitMs / 1000)} s`
    : 'its hypervisor cannot ask it to shut down';
  return new DriverFailure(STOP_IGNORED, why, false);
}

/** Why a guest was killed, for the log: it was `asked` to shut down but did not, or could not be asked. */
export function killReason(asked: boolean): { readonly message: string } {
  return {
    message: asked
      ? 'it did not shut down in time'
      : 'it was not asked to shut down: its runner has no bin/microvm-shutdown, as with kvmtool, stratovirt and alioth',
  };
}

async function repeatRequest(
  exec: Exec,
  script: string,
  options: {
    readonly directory: string;
    readonly pid: number;
    readonly user: Owner;
    readonly timeoutMs: number;
    readonly signal: AbortSignal;
  },
): Promise<void> {
  const { directory, pid, user, timeoutMs, signal } = options;
  const deadline = performance.now() + timeoutMs;
  const guest = { name: basename(directory), pid };
  let hasAgentAgreed = false;
  for (
    let intervalMs = FIRST_REPEAT_MS;
    !signal.aborted;
    intervalMs = Math.min(LONGEST_REPEAT_MS, intervalMs * REPEAT_GROWTH)
  ) {
    if (!hasAgentAgreed) hasAgentAgreed = await shutDownByAgent(guest, Math.min(AGENT_TIMEOUT_MS, timeoutMs / 8));
    if (signal.aborted) return;
    const nextRequestAtMs = performance.now() + intervalMs;
    // A script that still waits is ended before the next one. Some hypervisors listen to only one client.
    await exec([script], {
      cwd: directory,
      env: childEnvironment({ MAINPID: String(pid) }),
      timeoutMs: intervalMs,
      stdin: 'open',
      ...(process.geteuid?.() === 0 && user.uid !== 0 && { user }),
      signal,
    });
    if (nextRequestAtMs >= deadline) return;
    await pause(Math.max(0, nextRequestAtMs - performance.now()), signal);
  }
}
