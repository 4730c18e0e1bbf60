/**
 * Tracks the switches of a host's guests. A switch activates a new NixOS system in a running guest, without a reboot.
 * Its record in the VM's directory and the guest itself hold all lasting state, so a new daemon resumes where the last
 * one stopped. The work runs in the background, and its code loads on demand.
 */
import { randomBytes } from 'node:crypto';
import { describeError } from '@n3x/core/base/errors';
import type { ObservedSwitch, SwitchAction } from '@n3x/core/ports/switch';
import { KeyedQueue } from '../../../base/keyed-queue.ts';
import { readProcess } from '../../../base/process-identity.ts';
import { Slots } from '../../../base/slots.ts';
import type { GuestProcess } from '../../guest-agent/port.ts';
import { lastKeptRunner, readSwitch, removeSwitch, type SwitchRecord, writeSwitch } from '../../microvm/switch-file.ts';
import type { OpenSwitch, Progress, SwitchContext } from './switch-work.ts';

/** Maximum number of guests that are sent store paths at once. Each may need a whole store disk unpacked. */
const PACKING_MAX = 2;

/** The switch state of one VM process. */
interface TrackedGuest {
  readonly guest: GuestProcess;
  readonly abort: AbortController;
  record: SwitchRecord | undefined;
  progress?: Progress;
  /** Its work in the background. It never rejects. */
  work?: Promise<void>;
}

type WorkModule = typeof import('./switch-work.ts');

/** Identifies a process by its pid and start time, because pids are reused. */
async function identityOf({ pid }: GuestProcess): Promise<string> {
  return `${pid}/${(await readProcess(pid))?.startTicks}`;
}

/** Methods reject with a system error. */
export class Switches {
  readonly #context: SwitchContext;
  readonly #tracked = new Map<string, TrackedGuest>();
  /** Orders the reads and writes of each record. */
  readonly #recordQueue = new KeyedQueue();
  readonly #packing = new Slots(PACKING_MAX);
  #isClosed = false;

  constructor(context: SwitchContext) {
    this.#context = context;
  }

  /** The last switch of a VM's process. The first call for a process reads its record, and takes up an open switch. */
  async observe(name: string, pid: number): Promise<ObservedSwitch | undefined> {
    const { record, progress } = await this.#recordQueue.run(name, () => this.#load({ name, pid }));
    if (record === undefined) return undefined;
    const { process: _process, id: _id, probes: _probes, ports: _ports, phase, sinceMs, ...rest } = record;
    const isOpen = phase === 'sending' || phase === 'activating';
    return { ...rest, sinceMs: this.#context.layout.sinceBoot(sinceMs), phase, ...(isOpen && progress) };
  }

  /**
   * Performs an action on the process of its VM: `switch` begins a switch, and `keep` approves the one that is under
   * way.
   */
  async perform(action: SwitchAction, guest: GuestProcess): Promise<void> {
    const { layout } = this.#context;
    await this.#recordQueue.run(guest.name, async () => {
      const tracked = await this.#load(guest);
      const { record } = tracked;
      const isSameSwitch = record?.generation === action.generation && record.attempt === action.attempt;
      if (action.type === 'keep')
        return isSameSwitch
          ? await this.#write(tracked, { ...record, isApproved: true, sinceMs: layout.markerMs() })
          : undefined;
      const runner = await layout.readLink(guest.name, 'current');
      if (isSameSwitch || runner === undefined) return;
      const { generation, attempt, probes, keepsPorts } = action;
      // A switch that is still on trial may have cut the ports already.
      const ports = keepsPorts && record?.phase === 'activating' ? record.ports : undefined;
      const next = await this.#replace(
        guest,
        { runner, generation, attempt, probes, ports, keptRunner: lastKeptRunner(record) },
        'sending',
      );
      this.#startWork(next, { phase: 'sending' }, async ({ beginSwitch, pollSwitch }, open) => {
        // Wait for the previous switch, which uses the same folders.
        await tracked.work;
        if (await beginSwitch(this.#context, open, action, this.#packing)) await pollSwitch(this.#context, open);
      });
    });
  }

  /**
   * Records that a guest arriving by live migration had already switched to the system of `runner` on its former host.
   */
  async recordArrival(guest: GuestProcess, runner: string, generation: number): Promise<void> {
    await this.#recordQueue.run(guest.name, () =>
      this.#replace(guest, { runner, generation, attempt: 1, probes: [] }, 'kept'),
    );
  }

  /** The runner that a VM's guest has last kept. Undefined if it has not switched. */
  async keptRunner(name: string): Promise<string | undefined> {
    return lastKeptRunner(await readSwitch(this.#context.layout, name));
  }

  /** Aborts the work for a VM whose process has ended, and removes its switch record and its GC roots. */
  async forget(name: string): Promise<void> {
    const tracked = this.#tracked.get(name);
    tracked?.abort.abort();
    await tracked?.work;
    // An earlier daemon may have ended while it unpacked.
    if (tracked?.record !== undefined)
      await (await import('./new-paths.ts')).removeUnpacked(this.#context.layout.directory(name));
    await this.#recordQueue.run(name, async () => {
      this.#tracked.delete(name);
      await removeSwitch(this.#context.layout, name);
    });
  }

  /** Aborts all background work. The switches continue inside the guests. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const { abort } of this.#tracked.values()) abort.abort();
    await Promise.all([...this.#tracked.values()].map(({ work }) => work));
  }

  /**
   * Returns the state of a process. On first use, it loads the record and resumes polling a switch that was activating.
   */
  async #load(guest: GuestProcess): Promise<TrackedGuest> {
    const last = this.#tracked.get(guest.name);
    if (last?.guest.pid === guest.pid) return last;
    const stored = await readSwitch(this.#context.layout, guest.name);
    const record = stored !== undefined && stored.process === (await identityOf(guest)) ? stored : undefined;
    const tracked = this.#remember(guest, record);
    if (record?.phase === 'sending') tracked.progress = { phase: 'interrupted' };
    if (record?.phase === 'activating')
      this.#startWork(tracked, { phase: 'unknown' }, ({ pollSwitch }, open) => pollSwitch(this.#context, open));
    return tracked;
  }

  #remember(guest: GuestProcess, record: SwitchRecord | undefined): TrackedGuest {
    this.#tracked.get(guest.name)?.abort.abort();
    const tracked = { guest, record, abort: new AbortController() };
    this.#tracked.set(guest.name, tracked);
    return tracked;
  }

  /** Stores a new record in place of the previous one, and aborts the previous switch's work. */
  async #replace(
    guest: GuestProcess,
    fields: Omit<SwitchRecord, 'process' | 'id' | 'sinceMs' | 'phase'>,
    phase: SwitchRecord['phase'],
  ): Promise<TrackedGuest> {
    const { layout } = this.#context;
    const id = randomBytes(6).toString('hex');
    const record = { ...fields, phase, id, process: await identityOf(guest), sinceMs: layout.markerMs() };
    await writeSwitch(layout, guest.name, record);
    return this.#remember(guest, record);
  }

  async #write(tracked: TrackedGuest, record: SwitchRecord): Promise<void> {
    await writeSwitch(this.#context.layout, tracked.guest.name, record);
    tracked.record = record;
  }

  /** Starts `run` in the background, with `first` as the initial progress. */
  #startWork(tracked: TrackedGuest, first: Progress, run: (work: WorkModule, open: OpenSwitch) => Promise<void>): void {
    const { journal, onChange } = this.#context;
    const { guest, record: begun, abort } = tracked;
    tracked.progress = first;
    if (begun === undefined || this.#isClosed) return;
    const open: OpenSwitch = {
      guest,
      signal: abort.signal,
      get record() {
        return tracked.record ?? begun;
      },
      get progress() {
        return tracked.progress;
      },
      note: async (change) => {
        await this.#recordQueue.run(guest.name, async () => {
          if (!abort.signal.aborted) await this.#write(tracked, { ...open.record, ...change });
        });
        onChange(guest.name);
      },
      show: (progress) => {
        tracked.progress = progress;
        onChange(guest.name);
      },
    };
    tracked.work = import('./switch-work.ts')
      .then((work) => run(work, open))
      .catch((error: unknown) => {
        // As after a restart, the reconciler asks for another attempt.
        journal.log('warn', 'microvm.switchInterrupted', { vm: guest.name, error: describeError(error) });
        open.show({ phase: 'interrupted' });
      });
  }
}
