/**
 * Lets guests run on after their host's disk was full. If an image cannot grow, QEMU pauses the guest and keeps the write
 * for later. It only tries again when it is told to.
 */
import { pause } from '../../../base/waiting.ts';
import { controlSocket, Monitor } from '../../microvm/qemu-monitor.ts';

/** Time in ms after which a write that fails again has paused the guest again. */
const RETRY_MS = 200;
/** What is wrong with a paused guest. */
export const STALLED =
  'the guest is paused, because the disk with its volumes is full: make room on this host, and the guest continues';

const never = new AbortController().signal;

/** Tells a guest that was paused for lack of disk space to continue. Returns whether it is still paused. */
export async function continueStalled(pid: number): Promise<boolean> {
  const socket = await controlSocket(pid);
  if (socket === undefined) return false;
  const monitor = await Monitor.open(socket);
  const isStalled = async () => (await monitor.command('info status')).includes('(io-error)');
  try {
    if (!(await isStalled())) return false;
    await monitor.command('cont');
    await pause(RETRY_MS, never);
    return await isStalled();
  } finally {
    monitor.close();
  }
}

/** The guests of a host that are paused for lack of disk space. */
export class StalledGuests {
  readonly #asking = new Set<number>();
  readonly #stalled = new Set<number>();
  readonly #onChange: () => void;

  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  /** Whether the guest of a process was paused when it was last asked. */
  has(pid: number): boolean {
    return this.#stalled.has(pid);
  }

  /** Forgets all processes but these. */
  keep(pids: ReadonlySet<number>): void {
    for (const pid of this.#stalled) if (!pids.has(pid)) this.#stalled.delete(pid);
  }

  /** Asks QEMU, and lets the guest continue if it can. Never rejects, and does nothing while an answer is awaited. */
  async ask(pid: number): Promise<void> {
    if (this.#asking.has(pid)) return;
    this.#asking.add(pid);
    const was = this.#stalled.has(pid);
    // If another client holds the control socket, or the process has ended, the next attempt will tell.
    const is = await continueStalled(pid).catch(() => was);
    this.#asking.delete(pid);
    if (is === was) return;
    if (is) this.#stalled.add(pid);
    else this.#stalled.delete(pid);
    this.#onChange();
  }
}
