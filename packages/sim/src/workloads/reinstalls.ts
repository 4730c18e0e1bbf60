/**
 * Machines that are reinstalled while the disks of their VMs are kept. Some join again under their old name, some pass
 * their disks to another machine, and some first found another cluster. That cluster takes the same steps as the old
 * one, so that it assigns the same ids. Then it is lost as well.
 */
import type { Random } from '@n3x/core/base/random';
import { type VmSpec, vmSpecSchema } from '@n3x/core/model/vm/vm';
import { createdIndexOf } from '@n3x/core/model/volume/volume';
import type { Trace } from '../trace/trace.ts';
import type { WorldObserver } from '../world/observer.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { UsedMachine, World } from '../world/world.ts';
import type { Operators } from './operators.ts';
import { RecurringActivity } from './recurring.ts';

/** Mean time between two reinstallations, in ms. */
const PAUSE_MS = 6_000;
/** Minimum and maximum lifetime in ms of the other cluster, which has one host. */
const OTHER_CLUSTER_MS: readonly [number, number] = [4_000, 10_000];
/** Time in ms between two actions in that cluster. */
const STEP_MS = 25;
/** Number of entries per step that only make the log longer. */
const FILLERS = 4;

const SPEC: VmSpec = vmSpecSchema.parse({
  source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 64 }] },
  vcpu: 1,
  memoryMib: 64,
  failover: 'stay',
});

/** Options for the reinstallations of one run. */
export interface ReinstallOptions {
  readonly world: World;
  readonly random: Random;
  readonly trace: Trace;
  readonly operators: Operators;
  /** Observes the other clusters. */
  readonly observer: WorldObserver;
}

/** Reinstalls machines until it must stop. */
export class ReinstallWorkload extends RecurringActivity {
  readonly #options: ReinstallOptions;
  #rejoinedCount = 0;
  #disksMovedCount = 0;
  #otherClusterCount = 0;
  #sequence = 1;

  constructor(options: ReinstallOptions) {
    super(options.world, options.random, PAUSE_MS);
    this.#options = options;
  }

  /** Number of machines that returned with their disks or passed them on, and of clusters in between. */
  get counts(): Readonly<Record<string, number>> {
    return {
      reinstalled: this.#rejoinedCount,
      disksMoved: this.#disksMovedCount,
      otherClusters: this.#otherClusterCount,
    };
  }

  protected step(): void {
    const { world, random, operators, trace } = this.#options;
    const candidates = world.hosts.filter((host) => host.isUp && operators.mayLose(host));
    const host = candidates[random.below(Math.max(1, candidates.length))];
    if (host === undefined) return;
    const kind = random.below(3);
    trace.record({ type: 'note', text: `${host.name} is reinstalled, its VMs' disks are kept` });
    operators.reinstall(host, (done) => {
      if (kind === 0) this.#join({ name: host.name, former: host }, done);
      else if (kind === 1) this.#moveDisksToNewMachine(host, done);
      else this.#runOtherCluster(host, (former) => this.#join({ name: host.name, former }, done));
    });
  }

  #join(machine: UsedMachine, done: () => void): void {
    this.#rejoinedCount++;
    this.#options.trace.record({ type: 'note', text: `${machine.name} joins again with its disks` });
    this.#options.world.join(done, 'server', machine);
  }

  #moveDisksToNewMachine(former: SimulatedHost, done: () => void): void {
    this.#disksMovedCount++;
    const name = `m${this.#disksMovedCount}`;
    this.#options.trace.record({ type: 'note', text: `the disks of ${former.name} are in a new machine ${name}` });
    this.#options.world.join(done, 'server', { name, former });
  }

  /** Adds an entry to the log of a host. */
  #addFillerEntry(host: SimulatedHost): void {
    const number = this.#sequence++;
    const command = { type: 'annotate', kind: 'host', name: host.name, set: { note: String(number) } } as const;
    host.command(`other.${number}`, command, 5_000, () => undefined);
  }

  /**
   * Founds a separate cluster on the machine, runs it for a while, and reinstalls the machine again. `then` receives
   * that cluster's host.
   */
  #runOtherCluster(former: SimulatedHost, then: (host: SimulatedHost) => void): void {
    const { world, random, trace, observer } = this.#options;
    const id = (++this.#otherClusterCount).toString(16).padStart(32, 'a');
    const host = world.beside(id, observer).found({ name: former.name, former });
    trace.record({ type: 'note', text: `${host.name} founds a cluster of its own` });
    const [minMs, maxMs] = OTHER_CLUSTER_MS;
    const end = world.timeline.nowMs + minMs + random.below(maxMs - minMs);
    // A volume's number is the index of the entry that creates it. So that the numbers collide, the new cluster creates
    // a VM at the index of each volume on the disk.
    const collidingIndexes = new Set(former.volumes.images().map(createdIndexOf));
    let vmsCreated = 0;
    const step = (): void => {
      if (world.timeline.nowMs >= end) {
        // Without a power cut, its VMs keep running.
        host.reinstall(random.below(2) === 0 ? 'process' : 'power');
        world.timeline.after(0, () => then(host));
        return;
      }
      const next = (host.loop?.state.index ?? 0) + 1;
      const isDue = collidingIndexes.delete(next);
      if (isDue || (vmsCreated < 2 && random.below(20) === 0)) {
        const name = `own-${id.slice(-2)}-${vmsCreated++}`;
        const command = { type: 'vmCreate', name, uid: `uid-${name}`, spec: SPEC, power: 'running' } as const;
        host.command(`other.${this.#sequence++}`, command, 5_000, () => undefined);
      } else {
        // Add entries one by one near such a number, so as not to miss it.
        const isNear = [...collidingIndexes].some((index) => index > next && index <= next + FILLERS);
        for (let count = isNear ? 1 : FILLERS; count > 0; count--) this.#addFillerEntry(host);
      }
      world.timeline.after(STEP_MS, step);
    };
    step();
  }
}
