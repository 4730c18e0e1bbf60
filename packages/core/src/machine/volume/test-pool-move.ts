/** A cluster whose hosts have a second pool, for tests of moves between pools. */

import { type VmSpecInput, vmVolumes } from '../../model/vm/vm.ts';
import type { PoolAbilities } from '../../model/volume/pool.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import type { CommandResult } from '../command-result.ts';
import { sampleFacts, sampleSettings } from '../sample.ts';
import { DataCluster, XFS } from '../snapshot/test-cluster.ts';
import type { VolumeCommand } from './commands.ts';

/** Each host has the pools `default` and `nvme`, with 1000 MiB each. */
export class TwoPools extends DataCluster {
  constructor(spec: Partial<VmSpecInput> = {}) {
    super(spec);
    for (const hostId of [1, 2, 3]) this.second(hostId);
  }

  /** Changes the pool `nvme` of a host. */
  second(hostId: number, changes: { can?: PoolAbilities; sizeMib?: number; mirror?: 'drbd' } = {}): void {
    const { can = XFS, sizeMib = 1000, ...own } = changes;
    const pools = [{ name: 'default' }, { name: 'nvme', ...own }];
    const settings = sampleSettings({ pools: pools.map((one) => ({ ...one, path: `/${one.name}`, reserveMib: 0 })) });
    const facts = sampleFacts({
      pools: [
        { name: 'default', sizeMib: 1000, can: XFS },
        { name: 'nvme', sizeMib, can },
      ],
    });
    this.must(this.apply({ type: 'hostReport', hostId, addresses: [], settings, facts }));
  }

  /** The first volume of `db`. */
  get data(): VmVolume {
    const [volume] = vmVolumes(this.db);
    if (volume === undefined) throw new Error('db has no volume');
    return volume;
  }

  ask(pool = 'nvme'): CommandResult {
    return this.apply({ type: 'volumePoolMove', uid: this.uid(), pool });
  }

  /** A report of its host on the present copy, or on an earlier one. */
  tell(news: VolumeCommand<'volumePoolCopy'>['news'], index = this.data.poolMove?.index ?? 0): CommandResult {
    return this.apply({ type: 'volumePoolCopy', hostId: 1, uid: this.uid(), index, news });
  }

  /** A whole move. */
  moveTo(pool: string): void {
    this.must(this.ask(pool));
    this.must(this.tell('whole'));
    const { uid, poolMove } = this.data;
    this.must(this.apply({ type: 'volumePoolMoved', hostId: 1, uid, index: poolMove?.index ?? 1, pool }));
  }
}

/** The types of the commands of a move, which have all changed something. */
export function playPoolMove(): ReadonlySet<string> {
  const cluster = new TwoPools();
  cluster.moveTo('nvme');
  return cluster.effects;
}
