/** For tests: the storage drivers of one n3xd, without a cluster. An action that fails rejects with its outcome. */

import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import type { HostVolume } from '@n3x/core/model/volume/volume';
import type { DriverVm } from '@n3x/core/ports/driver';
import type { SnapshotAction } from '@n3x/core/ports/snapshots';
import type { VolumeAction, VolumeOutcome } from '@n3x/core/ports/volumes';
import { Pace } from '../../../base/pace.ts';
import type { Guests, RunningGuest } from '../../guests/running-guests.ts';
import { Layout } from '../../microvm/layout.ts';
import type { Pool } from '../pools/pool.ts';
import { SnapshotDriver } from '../snapshots/snapshot-driver.ts';
import { VolumeDriver } from '../volume-driver.ts';
import { VolumeServer } from '../volumes/volume-server.ts';
import type { VolumeStore } from '../volumes/volume-store.ts';
import { attachDeclared } from './attach.ts';

const journal = { log: () => undefined, fatal: () => undefined };

export class HostDrivers {
  readonly layout: Layout;
  readonly volumes: VolumeDriver;
  readonly store: VolumeStore;
  /** The guest that runs, if one does. */
  guest: RunningGuest | undefined;
  /** Opens a stream to the other host. */
  connect: () => Promise<Duplex> = () => Promise.reject(new Error('there is no other host'));
  readonly #snapshots: SnapshotDriver;
  readonly #waiting = new Map<number, (outcome: VolumeOutcome) => void>();

  constructor(stateDir: string, pools: readonly Pool[]) {
    const guests: Guests = { hold: (_name, work) => work(this.guest) };
    const onDone = (token: number, outcome: VolumeOutcome) => this.#waiting.get(token)?.(outcome);
    const common = { journal, onDone, onObserved: () => undefined };
    this.layout = new Layout({ stateDir, gcrootsDir: join(stateDir, '../roots'), owner: undefined });
    this.volumes = new VolumeDriver({
      ...common,
      pools,
      hostName: 'n1',
      own: async () => undefined,
      layout: () => this.layout,
      source: () => ({ name: 'n2', open: () => this.connect() }),
    });
    this.store = this.volumes.store;
    this.#snapshots = new SnapshotDriver({
      ...common,
      guests,
      volumes: this.store,
      snapshots: this.volumes.snapshots,
      fetch: (action, signal) => this.volumes.fetch(action, signal),
    });
  }

  /** Does what a new n3xd does first. */
  async sweep(): Promise<void> {
    await this.store.sweep();
    await this.volumes.snapshots.sweep();
  }

  volume(action: VolumeAction): Promise<void> {
    return this.#act((token) => this.volumes.perform(token, action));
  }

  snapshot(action: SnapshotAction): Promise<void> {
    return this.#act((token) => this.#snapshots.perform(token, action));
  }

  /** Prepares the volumes of a VM for its start. */
  async start(vm: DriverVm): Promise<void> {
    for (const volume of vm.volumes ?? []) await this.volumes.unborrow(volume);
    await attachDeclared(this, vm);
    await this.volumes.attach(vm, (image) => this.layout.path(vm.name, image));
  }

  /** Serves all snapshots, and these volumes, to the other host. */
  serve(duplex: Duplex, volumes: readonly HostVolume[]): Promise<void> {
    const server = new VolumeServer({
      journal,
      store: this.store,
      snapshots: this.volumes.snapshots,
      pace: new Pace(0),
      maySendSnapshot: () => undefined,
      mayServe: (_reader, { uid }) => {
        const volume = volumes.find((one) => one.uid === uid);
        return volume === undefined ? { ok: false, message: 'it does not move' } : { ok: true, volume };
      },
    });
    return server.serve(duplex, 2);
  }

  async close(): Promise<void> {
    await Promise.all([this.#snapshots.close(), this.volumes.close()]);
  }

  async #act(perform: (token: number) => void): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<VolumeOutcome>();
    const token = this.#waiting.size;
    this.#waiting.set(token, resolve);
    perform(token);
    const outcome = await promise;
    if (!outcome.ok) throw Object.assign(new Error(outcome.message), outcome);
  }
}
