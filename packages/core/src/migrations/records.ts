/** What a migration sees of the replicated state. A `Transaction` is one. */

import type { Cluster } from '../model/cluster/cluster.ts';
import type { ClusterEvent } from '../model/event.ts';
import type { Follow } from '../model/follow/follow.ts';
import type { Host } from '../model/host/host.ts';
import type { Snapshot } from '../model/snapshot/snapshot.ts';
import type { Vm } from '../model/vm/vm.ts';
import type { StoredVolume } from '../model/volume/volume.ts';

/** The objects of a state, and the way to replace one. A change ends the iterators. */
export interface Records {
  readonly state: {
    readonly cluster: Cluster | undefined;
    host(id: number | undefined): Host | undefined;
    hosts(): Iterable<Host>;
    vms(): Iterable<Vm>;
    /** The latest events, oldest first. All hosts have the same ones, apart from their messages. */
    events(): Iterable<ClusterEvent>;
    table(kind: 'follow'): { all(): Iterable<Follow> };
    table(kind: 'snapshot'): { all(): Iterable<Snapshot> };
    table(kind: 'volume'): { all(): Iterable<StoredVolume> };
  };
  put(object: Cluster | Host | Vm | Follow | StoredVolume): unknown;
}
