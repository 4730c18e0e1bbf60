/** A cluster for tests whose state was restored, and has lost what its hosts did since. */
import type { Host } from '../../model/host/host.ts';
import type { GuestVolume } from '../../model/volume/found-volumes.ts';
import { volumeUid } from '../../model/volume/volume.ts';
import { DataCluster } from '../snapshot/test-cluster.ts';
import { Transaction } from '../state/transaction.ts';

/** `db` runs on n1, and all hosts have joined again. */
export class RecoveredCluster extends DataCluster {
  /** An index from the lost time. */
  readonly lostIndex = this.state.index + 10;
  /** A volume from the lost time. */
  readonly newer: GuestVolume = {
    uid: volumeUid(this.lostIndex, 0),
    name: 'data',
    pool: 'default',
    sizeMib: 100,
    fsType: 'ext4',
  };

  constructor() {
    super();
    const { state, wallMs: atMs } = this;
    const { cluster, index: lastIndex } = state;
    const index = lastIndex + 1000;
    state.advance(index);
    const tx = new Transaction(state, index, atMs);
    const recovery = { fromClusterId: 'fe'.repeat(16), cause: 'restored', atMs, lastIndex, index } as const;
    if (cluster !== undefined) tx.put({ ...cluster, recoveries: [recovery] });
    tx.finish();
  }

  /** Marks a host as one that has yet to compare its guests. */
  await(hostId: number, membership: Host['membership']): void {
    const host = this.state.host(hostId);
    const tx = new Transaction(this.state, this.state.index, this.wallMs);
    if (host !== undefined) tx.put({ ...host, membership, awaited: true });
    tx.finish();
  }
}

/** Reports a lost change and resolves it. Returns the types of the commands that had an effect. */
export function playLostChanges(): ReadonlySet<string> {
  const lab = new RecoveredCluster();
  const { name, uid, generation } = lab.db;
  const counters = { ifGeneration: generation, builtGeneration: 1, startedGeneration: 4, restarts: 0 };
  lab.run({ type: 'vmChangesLost', hostId: 1, name, uid, ...counters, volumes: [lab.newer] });
  lab.await(2, 'voter');
  lab.run({ type: 'hostGuestsCompared', hostId: 2 });
  lab.stop();
  lab.run({ type: 'vmResolveVolumes', name, keep: 'found' });
  return lab.effects;
}
