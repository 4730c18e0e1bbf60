/**
 * The switches of a host's guests. The record in a VM's directory and the guest itself hold all that matters, so a new daemon
 * goes on where the last one ended. The work runs in the background, and its code loads on demand.
 */
import { randomBytes } from 'node:crypto';
import { describeError } from '@n3x/core/base/errors';
import type { ObservedSwitch, SwitchAction } from '@n3x/core/ports/switch';
import { KeyedQueue } from '../../../base/keyed-queue.ts';
import { readProcess } from '../../../base/process-identity.ts';
import { Slots } from '../../../base/slots.ts';
import type { GuestProcess } from '../../guest-agent/port.ts';
import { lastKept, readSwitch, removeSwitch, type SwitchRecord, writeSwitch } from '../../microvm/switch-file.ts';
import type { OpenSwitch, Progress, SwitchContext } from './switch-work.ts';

/** Guests that get store paths at a time. Each may need a whole store disk unpacked. */
const PACKING_MAX = 2;

/** What is known about one process. */
interface Known {
  readonly guest: GuestProcess;
  readonly abort: AbortController;
  record: SwitchRecord | undefined;
  progress?: Progress;
  /** Its work in the background. It never rejects. */
  work?: Promise<void>;
}

type Work = typeof import('./switch-work.ts');

async function identityOf({ pid }: GuestProcess): Promise<string> {
  return `${pid}/${(await readProcess(pid))?.startTicks}`;
}

/** Methods reject with a system error. */
export class Switches {
  readonly #context: SwitchContext;
  readonly #known = new Map<string, Known>();
  /** Orders the reads and writes of each record. */
  readonly #records = new KeyedQueue();
  readonly #packing = new Slots(PACKING_MAX);
  #isClosed = false;

  constructor(context: SwitchContext) {
    this.#context = context;
  }

  /** The last switch of a VM's process. The first call for a process reads its record, and takes up an open switch. */
  async observe(name: string, pid: number): Promise<ObservedSwitch | undefined> {
    const { record, progress } = await this.#records.run(name, () => this.#find({ name, pid }));
    if (record === undefined) return undefined;
    const { process: _process, id: _id, probes: _probes, phase, sinceMs, ...rest } = record;
    const isOpen = phase === 'sending' || phase === 'activating';
    return { ...rest, sinceMs: this.#context.layout.sinceBoot(sinceMs), phase, ...(isOpen && progress) };
  }

  /** Performs an action on the process of its VM. */
  async perform(action: SwitchAction, guest: GuestProcess): Promise<void> {
    const { layout } = this.#context;
    await this.#records.run(guest.name, async () => {
      const known = await this.#find(guest);
      const { record } = known;
      const isSame = record?.generation === action.generation && record.attempt === action.attempt;
      if (action.type === 'keep')
        return isSame
          ? await this.#write(known, { ...record, isApproved: true, sinceMs: layout.markerMs() })
          : undefined;
      const runner = await layout.readLink(guest.name, 'current');
      if (isSame || runner === undefined) return;
      const { generation, attempt, probes } = action;
      const next = await this.#replace(
        guest,
        { runner, generation, attempt, probes, keptRunner: lastKept(record) },
        'sending',
      );
      this.#work(next, { phase: 'sending' }, async ({ beginSwitch, pollSwitch }, open) => {
        // Both would use the same folders.
        await known.work;
        if (await beginSwitch(this.#context, open, action, this.#packing)) await pollSwitch(this.#context, open);
      });
    });
  }

  /** Records that the guest of a receiver has switched to the system of `runner` on its former host. */
  async arrive(guest: GuestProcess, runner: string, generation: number): Promise<void> {
    await this.#records.run(guest.name, () =>
      this.#replace(guest, { runner, generation, attempt: 1, probes: [] }, 'kept'),
    );
  }

  /** The runner that a VM's guest has last kept. Undefined if it has not switched. */
  async keptRunner(name: string): Promise<string | undefined> {
    return lastKept(await readSwitch(this.#context.layout, name));
  }

  /** Ends the work for a VM without a process, and removes its record and its roots. */
  async forget(name: string): Promise<void> {
    const known = this.#known.get(name);
    known?.abort.abort();
    await known?.work;
    // An earlier daemon may have ended while it unpacked.
    if (known?.record !== undefined)
      await (await import('./new-paths.ts')).removeUnpacked(this.#context.layout.directory(name));
    await this.#records.run(name, async () => {
      this.#known.delete(name);
      await removeSwitch(this.#context.layout, name);
    });
  }

  /** Ends all work. The guests go on. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const { abort } of this.#known.values()) abort.abort();
    await Promise.all([...this.#known.values()].map(({ work }) => work));
  }

  async #find(guest: GuestProcess): Promise<Known> {
    const last = this.#known.get(guest.name);
    if (last?.guest.pid === guest.pid) return last;
    const stored = await readSwitch(this.#context.layout, guest.name);
    const record = stored !== undefined && stored.process === (await identityOf(guest)) ? stored : undefined;
    const known = this.#remember(guest, record);
    if (record?.phase === 'sending') known.progress = { phase: 'interrupted' };
    if (record?.phase === 'activating')
      this.#work(known, { phase: 'unknown' }, ({ pollSwitch }, open) => pollSwitch(this.#context, open));
    return known;
  }

  #remember(guest: GuestProcess, record: SwitchRecord | undefined): Known {
    this.#known.get(guest.name)?.abort.abort();
    const known = { guest, record, abort: new AbortController() };
    this.#known.set(guest.name, known);
    return known;
  }

  async #replace(
    guest: GuestProcess,
    fields: Omit<SwitchRecord, 'process' | 'id' | 'sinceMs' | 'phase'>,
    phase: SwitchRecord['phase'],
  ): Promise<Known> {
    const { layout } = this.#context;
    const id = randomBytes(6).toString('hex');
    const record = { ...fields, phase, id, process: await identityOf(guest), sinceMs: layout.markerMs() };
    await writeSwitch(layout, guest.name, record);
    return this.#remember(guest, record);
  }

  async #write(known: Known, record: SwitchRecord): Promise<void> {
    await writeSwitch(this.#context.layout, known.guest.name, record);
    known.record = record;
  }

  #work(known: Known, first: Progress, run: (work: Work, open: OpenSwitch) => Promise<void>): void {
    const { journal, onChange } = this.#context;
    const { guest, record: begun, abort } = known;
    known.progress = first;
    if (begun === undefined || this.#isClosed) return;
    const open: OpenSwitch = {
      guest,
      signal: abort.signal,
      get record() {
        return known.record ?? begun;
      },
      get progress() {
        return known.progress;
      },
      note: async (change) => {
        await this.#records.run(guest.name, async () => {
          if (!abort.signal.aborted) await this.#write(known, { ...open.record, ...change });
        });
        onChange();
      },
      show: (progress) => {
        known.progress = progress;
        onChange();
      },
    };
    known.work = import('./switch-work.ts')
      .then((work) => run(work, open))
      .catch((error: unknown) => {
        // As after a restart, the reconciler asks for another attempt.
        journal.log('warn', 'microvm.switchInterrupted', { vm: guest.name, error: describeError(error) });
        open.show({ phase: 'interrupted' });
      });
  }
}
