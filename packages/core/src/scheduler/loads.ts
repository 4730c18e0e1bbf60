/** Resource usage during a pass (one run of the scheduler), including the VMs that it has already placed. */

import { NONE } from '../base/none.ts';
import { LabelCounts } from '../machine/state/label-counts.ts';
import { type Loads, Occupancy } from '../machine/state/occupancy.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { hostZone } from '../model/host/host.ts';
import type { LabelPair } from '../model/placement/placement.ts';
import type { Vm } from '../model/vm/vm.ts';

/** Usage of all hosts during one pass. The cost of placing a VM does not depend on how many were placed before. */
export class PassLoads implements Loads {
  readonly #state: ClusterState;
  readonly #hosts = new Map<number, Occupancy>();
  readonly #zones = new Map<string, Occupancy>();
  /** Label counts of the hosts. */
  readonly #labels = new LabelCounts();
  /** The VMs that this pass has placed, on all hosts together. */
  readonly #placedAnywhere = new Occupancy('zone');
  readonly #placed: number[] = [];
  #lastTurn: number;

  constructor(state: ClusterState) {
    this.#state = state;
    this.#lastTurn = state.cluster?.lastTurnHostId ?? NONE;
  }

  of(hostId: number): Occupancy {
    return this.#hosts.get(hostId) ?? this.#state.load(hostId);
  }

  zone(name: string): Occupancy {
    return this.#zones.get(name) ?? this.#state.indexes.zone(name);
  }

  placed(pair: LabelPair): number {
    return this.#state.indexes.placed(pair) + this.#placedAnywhere.count(pair);
  }

  stored(hostId: number, pool: string): number {
    return this.#state.indexes.stored(hostId, pool);
  }

  get snapshots(): Loads['snapshots'] {
    return this.#state.indexes.snapshots;
  }

  get unused(): Loads['unused'] {
    return this.#state.indexes.unused;
  }

  get devices(): Loads['devices'] {
    return this.#state.indexes.devices;
  }

  get images(): Loads['images'] {
    return this.#state.indexes.images;
  }

  /** Ids of the hosts that received VMs in this pass, in order. */
  get log(): readonly number[] {
    return this.#placed;
  }

  /** The host that had the last turn in `round-robin`; 0 when none has. */
  get lastTurn(): number {
    return this.#lastTurn;
  }

  /** Places `vm` on a host. `takesTurn` is true if that counts as the host's turn in `round-robin`. */
  place(vm: Vm, hostId: number, takesTurn: boolean): void {
    this.reserve(vm, hostId);
    this.#placedAnywhere.add(vm);
    if (takesTurn) this.#lastTurn = hostId;
  }

  /** Reserves capacity on a host for `vm`, which is not there yet. */
  reserve(vm: Vm, hostId: number): void {
    const host = this.#state.host(hostId);
    if (host === undefined) return;
    let load = this.#hosts.get(hostId);
    if (load === undefined) {
      load = new Occupancy('host', this.#state.load(hostId), { counts: this.#labels, place: hostId });
      this.#hosts.set(hostId, load);
    }
    load.add(vm);
    const name = hostZone(host);
    let zone = this.#zones.get(name);
    if (zone === undefined) {
      zone = new Occupancy('zone', this.#state.indexes.zone(name));
      this.#zones.set(name, zone);
    }
    zone.add(vm);
    this.#placed.push(hostId);
  }
}
