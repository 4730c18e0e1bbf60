/**
 * Lets guests run on after their host's disk was full. If an image cannot grow, QEMU pauses the guest and keeps the write
 * for later. It only tries again when it is told to. A full disk can also end swtpm, and QEMU runs on without it.
 */
import { pause } from '../../../base/waiting.ts';
import { controlSocket } from '../../qmp/process-arguments.ts';
import { Qmp } from '../../qmp/qmp.ts';

/** Time in ms after which a write that fails again has paused the guest again. */
const RETRY_MS = 200;
/** What is wrong with a paused guest. */
const STALLED =
  'the guest is paused, because the disk with its volumes is full: make room on this host, and the guest continues';
const TPM_LOST = 'its TPM has ended: check that its pool has room, and restart the VM';

const never = new AbortController().signal;

/** Tells a guest that was paused for lack of disk space to continue. Returns what is still wrong. */
async function continueStalled(pid: number): Promise<string | undefined> {
  const socket = await controlSocket(pid);
  if (socket === undefined) return undefined;
  const monitor = await Qmp.open(socket);
  const isStalled = async () => (await monitor.runState()) === 'io-error';
  try {
    if (await isStalled()) {
      await monitor.execute('cont');
      await pause(RETRY_MS, never);
      if (await isStalled()) return STALLED;
    }
    const tpm = (await monitor.execute('query-chardev')).find(({ label }) => label === 'swtpm');
    return tpm?.filename.startsWith('disconnected:') ? TPM_LOST : undefined;
  } finally {
    monitor.close();
  }
}

/** The guests of a host that are paused for lack of disk space, or have lost their TPM. */
export class StalledGuests {
  readonly #asking = new Set<number>();
  readonly #stalled = new Map<number, string>();
  readonly #onChange: () => void;

  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  /** What was wrong with the guest of a process when it was last asked. */
  problem(pid: number): string | undefined {
    return this.#stalled.get(pid);
  }

  /** Forgets all processes but these. */
  keep(pids: ReadonlySet<number>): void {
    for (const pid of this.#stalled.keys()) if (!pids.has(pid)) this.#stalled.delete(pid);
  }

  /** Asks QEMU, and lets the guest continue if it can. Never rejects, and does nothing while an answer is awaited. */
  async ask(pid: number): Promise<void> {
    if (this.#asking.has(pid)) return;
    this.#asking.add(pid);
    const was = this.#stalled.get(pid);
    // If another client holds the control socket, or the process has ended, the next attempt will tell.
    const is = await continueStalled(pid).catch(() => was);
    this.#asking.delete(pid);
    if (is === was) return;
    if (is !== undefined) this.#stalled.set(pid, is);
    else this.#stalled.delete(pid);
    this.#onChange();
  }
}
