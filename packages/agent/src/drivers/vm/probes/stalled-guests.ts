/**
 * Finds and resumes stalled guests. If an image cannot grow, QEMU pauses the guest and keeps the write, and only
 * retries when it is told to. A full disk can also end swtpm, the guest's emulated TPM, while QEMU keeps running
 * without it.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { DISKS_LOST, standstillOf } from '@n3x/core/model/vm/run-state';
import { bootMs } from '../../../base/boot-clock.ts';
import { exists } from '../../../base/files.ts';
import { DOZE_MS } from '../../../base/sleepers.ts';
import { isOnCopy } from '../../guests/guest-disks.ts';
import { isPausedAt, withApi } from '../../guests/http-apis.ts';
import { noteFile } from '../../guests/running-guests.ts';
import { hasEnded } from '../../microvm/storage-daemon.ts';
import { LineSocket } from '../../qmp/line-socket.ts';
import { controlSocket, resolveProcessPath, storageDaemonSocket } from '../../qmp/process-arguments.ts';
import { Qmp } from '../../qmp/qmp.ts';
import type { RoomGuard } from './room-guard.ts';

/** Time in ms to wait after a resume. By then, a write that still fails has paused the guest again. */
const RETRY_MS = 200;
const ANSWER_TIMEOUT_MS = 2_000;
/** Time in ms to wait for the control socket. A runner's shutdown script may keep it for 15 s at a time. */
const SOCKET_WAIT_MS = 20_000;
/** Time in ms for which QEMU may wait for its keeper. That gives up earlier, unless a disk hangs. */
const SAVING_MS = 30_000;
/** Time in ms between two questions about a guest that runs. They take its only control socket. */
const ASK_MS = 15_000;
const TPM_LOST = 'its TPM has ended: check that its pool has free space, and restart the VM';
const NEARLY_FULL =
  'the guest is paused, because the disk with its images is nearly full: free some space on this host, and the guest continues';
const RAN_FULL =
  'the disk with its images ran full before the guest was paused, so it may have lost writes: free some space on this host, and then check its files';

/** What is wrong with a guest. */
interface Finding {
  readonly runState?: string;
  readonly problem?: string | undefined;
  /** Since when its keeper has been seen saving the changes of its disks (../start/keeper.pl), on the boot clock. */
  readonly savingSinceMs?: number;
  /** `told`: its keeper gives a sign when QEMU stops it. `mute`: its process has no socket to ask. */
  readonly contact?: 'told' | 'mute';
}

/** Whether n3x has paused the guest for a snapshot. */
function isInSnapshot(pid: number): Promise<boolean> {
  return exists(resolveProcessPath(pid, noteFile('paused')));
}

/** Examines a guest of another hypervisor than QEMU. */
async function examineByHttp(pid: number, signal: AbortSignal, guard: Pick<RoomGuard, 'pause'>): Promise<Finding> {
  // These APIs serve several clients, so a pause of n3x may begin or end during the question.
  const pause = guard.pause;
  const wasInSnapshot = await isInSnapshot(pid);
  // Its keeper would have ended it, unless that was killed too. At a start or an end, the daemon is missing while no API answers.
  const daemon = await storageDaemonSocket(pid);
  const ask = () => withApi(pid, signal, (lines, api) => isPausedAt(lines, api, ANSWER_TIMEOUT_MS));
  const isPaused = await ask();
  if (daemon !== undefined && (await hasEnded(daemon)) && (await ask()) !== undefined)
    return { runState: DISKS_LOST, problem: standstillOf(DISKS_LOST).message };
  if (isPaused !== true) return {};
  if ((guard.pause ?? pause) !== undefined)
    return { runState: 'io-error', problem: (guard.pause ?? pause) === 'late' ? RAN_FULL : NEARLY_FULL };
  if (wasInSnapshot || (await isInSnapshot(pid))) return {};
  return { runState: 'paused', problem: standstillOf('paused').message };
}

/** Tells a guest of QEMU that was paused for lack of disk space to continue. Returns what is still wrong. */
async function resumeAndExamine(
  pid: number,
  signal: AbortSignal,
  { savingSinceMs = bootMs() }: Finding = {},
  onContinued?: () => void,
): Promise<Finding> {
  const socket = await controlSocket(pid);
  if (socket === undefined) return { contact: 'mute' };
  using qmp = await Qmp.greet(await LineSocket.open(socket, signal), ANSWER_TIMEOUT_MS, SOCKET_WAIT_MS);
  let runState = await qmp.runState();
  // Do not resume a guest whose drive has switched to the unfinished copy of a moving volume. Its writes there could be
  // lost.
  if (runState === 'io-error' && !(await isOnCopy(qmp))) {
    await qmp.execute('cont');
    await sleep(RETRY_MS);
    runState = await qmp.runState();
    if (runState === 'running') onContinued?.();
  }
  // The note file shows that n3x paused the guest for a snapshot. A snapshot holds the control socket during its pause,
  // so this pause is left over from an earlier n3xd, and is about to be undone.
  if (runState === 'paused' && (await isInSnapshot(pid))) return {};
  const devices = await qmp.execute('query-chardev');
  const isKept = devices.find(({ label }) => label === 'n3x-keeper')?.filename.startsWith('disconnected:') === false;
  if (runState === 'shutdown' && isKept && bootMs() - savingSinceMs < SAVING_MS) return { savingSinceMs };
  const tpm = devices.find(({ label }) => label === 'swtpm');
  const problem = tpm?.filename.startsWith('disconnected:') ? TPM_LOST : undefined;
  if (runState === 'running') return { problem, ...(isKept && tpm === undefined && { contact: 'told' }) };
  const { message } = standstillOf(runState);
  return { runState, problem: problem === undefined ? message : `${message}; ${problem}` };
}

/**
 * The guests of a host that their hypervisor does not execute, or that have lost their TPM. All methods take a pid, and use
 * the hypervisor's last answer.
 */
export class StalledGuests {
  readonly #pendingQueries = new Map<number, AbortController>();
  readonly #findings = new Map<number, Finding & { readonly continuedAtMs: number | undefined }>();
  /** When each was last asked, on the clock of `performance.now()`, and whether a sign has come too early for a question since. */
  readonly #asked = new Map<number, { readonly atMs: number; isOwed?: true }>();
  readonly #onChange: (pid: number) => void;

  constructor(onChange: (pid: number) => void) {
    this.#onChange = onChange;
  }

  /** What is wrong with a guest, in one line. */
  problem(pid: number): string | undefined {
    return this.#findings.get(pid)?.problem;
  }

  /** QEMU's run state of a stalled guest. Undefined if the guest runs. */
  runState(pid: number): string | undefined {
    return this.#findings.get(pid)?.runState;
  }

  /** When the guest last resumed after a stall, on the boot clock. */
  continuedAtMs(pid: number): number | undefined {
    return this.#findings.get(pid)?.continuedAtMs;
  }

  /** Whether QEMU has answered, and was executing the guest. */
  isExecuting(pid: number): boolean {
    return this.#findings.has(pid) && this.runState(pid) === undefined;
  }

  /** Call this at each look at a guest that runs. If it is too early for a question, one is owed. */
  isDue(pid: number): boolean {
    const asked = this.#asked.get(pid);
    if (asked === undefined || this.#findings.get(pid)?.contact === 'mute') return true;
    asked.isOwed = true;
    // A look may come a little early.
    return performance.now() - asked.atMs >= 0.9 * ASK_MS;
  }

  /** Time in ms until the next question is due, unless the guest gives a sign. */
  restMs(pid: number): number {
    const { atMs = 0, isOwed } = this.#asked.get(pid) ?? {};
    const { contact } = this.#findings.get(pid) ?? {};
    if (contact === 'mute') return Number.POSITIVE_INFINITY;
    return atMs + (contact === 'told' && !isOwed ? DOZE_MS : ASK_MS) - performance.now();
  }

  /** Forgets all other processes, and aborts their pending queries. */
  keep(pids: ReadonlySet<number>): void {
    for (const pid of this.#findings.keys()) if (!pids.has(pid)) this.#findings.delete(pid);
    for (const pid of this.#asked.keys()) if (!pids.has(pid)) this.#asked.delete(pid);
    for (const [pid, asking] of this.#pendingQueries) if (!pids.has(pid)) asking.abort();
  }

  /**
   * Queries QEMU, and resumes the guest if its disk has free space again. Never rejects, and does nothing while an
   * answer is awaited. With a `guard`, the hypervisor is another one.
   */
  async ask(pid: number, onContinued?: () => void, guard?: Pick<RoomGuard, 'pause'>): Promise<void> {
    if (this.#pendingQueries.has(pid)) return;
    const asking = new AbortController();
    this.#pendingQueries.set(pid, asking);
    this.#asked.set(pid, { atMs: performance.now() });
    const previous = this.#findings.get(pid);
    // If another client holds the control socket, or the process has ended, the next attempt will tell.
    const { signal } = asking;
    const examining = guard ? examineByHttp(pid, signal, guard) : resumeAndExamine(pid, signal, previous, onContinued);
    const finding = await examining.catch(() => undefined);
    this.#pendingQueries.delete(pid);
    if (finding === undefined) {
      // The process may have become QEMU since it was found to have no socket.
      if (previous?.contact === 'mute' && this.#findings.delete(pid)) this.#onChange(pid);
      return;
    }
    const hasContinued = previous?.runState !== undefined && finding.runState === undefined;
    this.#findings.set(pid, { ...finding, continuedAtMs: hasContinued ? bootMs() : previous?.continuedAtMs });
    const hasSocketNow = previous?.contact === 'mute' && finding.contact !== 'mute';
    if (finding.problem !== previous?.problem || hasSocketNow) this.#onChange(pid);
  }
}
