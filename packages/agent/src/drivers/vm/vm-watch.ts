/**
 * Decides which VMs of a host need a look. The kernel says when a VM's process ends or its files change, and each look
 * says when the next one is due without that.
 */
import { HOST_EVENTS, KernelEvents } from '../../base/kernel-events.ts';
import { DEEP_REST_MS, type Look, Sleepers } from '../../base/sleepers.ts';
import type { Layout } from '../microvm/layout.ts';

/** Time in ms between two looks at a VM in which something happens. */
export const AWAKE_MS = 3_000;

export interface VmWatchOptions<Found> {
  readonly layout: Layout;
  readonly pathsOf: (name: string) => readonly string[];
  readonly look: (name: string) => Promise<Look<Found>>;
  /** The directory in which the fencing watchdog notes a freeze, and what to call when that has changed. */
  readonly freezeNotes: () => string;
  readonly onFreezeNote: () => void;
  /** Asks for a pass. */
  readonly onDue: () => void;
}

export class VmWatch<Found> {
  readonly #options: VmWatchOptions<Found>;
  /** For the VMs' disk. If that hangs, it hides no crash and no freeze. */
  readonly #files = new KernelEvents();
  /** What concerns all VMs: the list of their directories, and the host's units. */
  readonly #host: Sleepers<undefined>;
  readonly #freezes: Sleepers<undefined>;
  readonly #vms: Sleepers<Found>;
  readonly #ends = new Map<string, { readonly pid: number; readonly cancel: () => void }>();
  #names: readonly string[] = [];
  #units: string | undefined;

  constructor(options: VmWatchOptions<Found>) {
    const { layout, pathsOf, look, freezeNotes, onFreezeNote, onDue } = options;
    const shared = { events: this.#files, onDue, awakeMs: AWAKE_MS };
    this.#options = options;
    this.#vms = new Sleepers({ ...shared, pathsOf, look });
    this.#host = new Sleepers({
      ...shared,
      // With the slash, a link there is followed whoever owns it.
      pathsOf: (part) => [part === 'names' ? `${layout.stateDir}/` : layout.systemUnits],
      look: (part) => this.#lookAtHost(part).then(() => ({ found: undefined, restMs: DEEP_REST_MS })),
    });
    this.#freezes = new Sleepers({
      ...shared,
      events: HOST_EVENTS,
      pathsOf: () => [freezeNotes()],
      look: async () => {
        onFreezeNote();
        return { found: undefined, restMs: DEEP_REST_MS };
      },
    });
  }

  /** Time in ms until the next pass has work. */
  get nextMs(): number {
    return Math.min(this.#host.nextMs, this.#freezes.nextMs, this.#vms.nextMs);
  }

  /** Whether the last pass has found a directory of this name. */
  has(name: string): boolean {
    return this.#vms.has(name);
  }

  /** The next pass looks at this VM, or without a name at everything. */
  wake(name?: string): void {
    if (name === undefined) for (const one of [this.#host, this.#freezes]) one.wake();
    else if (!this.#vms.has(name)) this.#host.wake('names');
    this.#vms.wake(name);
  }

  /** Looks at the VMs that need it, and returns what is known of all. */
  async pass(): Promise<Found[]> {
    await this.#freezes.pass(['notes']);
    await this.#host.pass(['names', 'units']);
    return await this.#vms.pass(this.#names);
  }

  /** Sets the processes, by VM, whose end wakes it. */
  watchEnds(pids: ReadonlyMap<string, number>): void {
    for (const [name, { pid, cancel }] of this.#ends) {
      if (pids.get(name) === pid) continue;
      cancel();
      this.#ends.delete(name);
    }
    for (const [name, pid] of pids) {
      const onEnded = (): void => {
        this.wake(name);
        this.#options.onDue();
      };
      this.#ends.getOrInsertComputed(name, () => ({ pid, cancel: HOST_EVENTS.ended(pid, onEnded) }));
    }
  }

  close(): void {
    this.watchEnds(new Map());
    this.#host.clear();
    this.#freezes.clear();
    this.#vms.clear();
    this.#files.close();
  }

  async #lookAtHost(part: string): Promise<void> {
    const { layout } = this.#options;
    if (part === 'names') this.#names = await layout.names();
    else {
      // A switch of the host may begin or cease to declare any VM.
      const units = await layout.unitsVersion();
      if (units !== this.#units) this.#vms.wake();
      this.#units = units;
    }
  }
}
