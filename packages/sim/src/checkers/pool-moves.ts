/**
 * Checks moves between pools: of the two images of a volume, exactly one is authoritative, and the other is removed. A
 * move first copies the image. In its step `switch`, the host may change over to the new one.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import { volumeOf } from '@n3x/core/machine/volume/volume-of';
import type { ObjectChange } from '@n3x/core/model/object';
import { vmVolumes } from '@n3x/core/model/vm/vm';
import type { VmVolume } from '@n3x/core/model/volume/volume';
import { type ObservedHost, Violation, type VolumeEvent, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';

export const TRUE_POOL = rule('S5 true-pool', {
  summary: 'a volume has its latest data in the pool that the log names, unless the log has allowed a switch',
  promise:
    'Guests write only to the image in the pool that the log names, or to the new one of a switch that the log has allowed. When a move ends, the log names the pool with the latest data.',
  broken:
    'The host has switched without leave, or the log has ended a switch without its word. Look at the steps of the move, and at when the host took each.',
  shows: ['clients', 'applies'],
});

function volumesIn(object: ObjectChange['object'] | undefined): readonly VmVolume[] {
  return object?.kind === 'vm' ? vmVolumes(object) : object?.kind === 'volume' ? [object] : [];
}

/** Watches volumes that move between pools. */
export class PoolMoveChecker implements WorldObserver {
  readonly counts = { movedLive: 0, movedStill: 0, poolMovesEnded: 0, switchesRepeated: 0 };
  readonly #state: () => ClusterState | undefined;
  readonly #hosts: () => readonly SimulatedHost[];

  constructor(state: () => ClusterState | undefined, hosts: () => readonly SimulatedHost[]) {
    this.#state = state;
    this.#hosts = hosts;
  }

  #livingHost(hostId: number | undefined): SimulatedHost | undefined {
    return this.#hosts().find(({ id, isRetired }) => id === hostId && !isRetired);
  }

  /** Checks that a guest writes only to the image in the pool that the log names, or to the new one during a switch. */
  volume(host: ObservedHost, uid: string, event: VolumeEvent): void {
    const state = this.#state();
    const volume = state && event === 'written' ? volumeOf(state, uid)?.volume : undefined;
    if (volume?.place?.hostId !== host.id) return;
    const pool = this.#livingHost(host.id)?.volumes.disk.images.get(uid)?.pool ?? volume.pool;
    if (pool === volume.pool || (volume.poolMove?.step === 'switch' && pool === volume.poolMove.pool)) return;
    const message = `a guest on ${host.name} writes to volume ${uid} in the pool ${pool}, but the log has it in ${volume.pool}`;
    throw new Violation(TRUE_POOL, message);
  }

  /** An entry was applied. */
  applied(changes: readonly ObjectChange[]): void {
    const state = this.#state();
    for (const old of changes.flatMap(({ before }) => volumesIn(before))) {
      // Look only at volumes whose move this entry has ended, or has sent back to a fresh copy with a new index.
      const { volume, vm } = (state && old.poolMove && volumeOf(state, old.uid)) ?? {};
      if (volume === undefined || volume.poolMove?.index === old.poolMove?.index) continue;
      this.#checkEnd(volume);
      if (volume.poolMove !== undefined) this.counts.switchesRepeated += 1;
      else if (volume.pool === old.pool) this.counts.poolMovesEnded += 1;
      else this.counts[vm?.status.pid === undefined ? 'movedStill' : 'movedLive'] += 1;
    }
  }

  /** Checks that the log names the pool with the newest image when a move ends. */
  #checkEnd({ uid, pool, place }: VmVolume): void {
    const disk = this.#livingHost(place?.hostId)?.volumes.disk;
    const newest = disk?.images.get(uid);
    if (newest === undefined || newest.pool === pool) return;
    throw new Violation(TRUE_POOL, `the log leaves volume ${uid} in the pool ${pool}, but it is in ${newest.pool}`);
  }

  /** Describes the first move that has not ended, or has left an image behind. */
  whyNotSettled(state: ClusterState): string | undefined {
    const all = [...[...state.vms()].flatMap(vmVolumes), ...state.table('volume').all()];
    for (const { uid, place, poolMove } of all) {
      const machine = state.host(place?.hostId) && this.#livingHost(place?.hostId);
      if (machine === undefined) continue;
      if (poolMove !== undefined) return `volume ${uid} still moves to the pool ${poolMove.pool}`;
      // `twins` has the second image of each volume that exists in two pools.
      const { twins, copies } = machine.volumes.disk;
      const secondImage = twins.get(uid) ?? copies.get(uid);
      if (secondImage !== undefined)
        return `${machine.name} has a second image of volume ${uid} in the pool ${secondImage.pool}`;
    }
    return undefined;
  }
}
