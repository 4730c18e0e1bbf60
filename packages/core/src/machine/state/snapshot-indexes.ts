/**
 * Indexes over snapshots and lines. A "line" is the history of a volume, which its replacement continues after a
 * restore or a failover. Like all indexes, these are derived and never stored.
 */
import { isPending, type Snapshot, snapshotIndex } from '../../model/snapshot/snapshot.ts';
import { lineOf, type StoredVolume, type VmVolume } from '../../model/volume/volume.ts';
import { Counted } from './counted.ts';

/** Sums by key. */
class Sums {
  readonly #sums = new Map<string, number>();

  add(key: string, amount: number): void {
    const sum = this.of(key) + amount;
    if (sum === 0) this.#sums.delete(key);
    else this.#sums.set(key, sum);
  }

  of(key: string): number {
    return this.#sums.get(key) ?? 0;
  }
}

const newestFirst = (a: string, b: string): number => snapshotIndex(b) - snapshotIndex(a);

/** Indexes over snapshots and lines. Every answer is sorted, so it is the same on all hosts. */
export class SnapshotIndexes {
  readonly #ofLine = new Counted<string>();
  readonly #pendingOfLine = new Counted<string>();
  readonly #onHost = new Counted<number>();
  readonly #volumeOfLine = new Counted<string>();
  readonly #users = new Counted<string>();
  readonly #restoring = new Counted<number>();
  readonly #changingPool = new Counted<number>();
  /** MiB of data in the manual and scheduled snapshots, which stay with their volumes. */
  readonly #mibByLine = new Sums();
  readonly #mibByHostAndLine = new Sums();
  readonly #mibByHostAndPool = new Sums();

  /** Ids of the snapshots of a line, newest first. */
  ofLine(line: string): string[] {
    return this.#ofLine.of(line).sort(newestFirst);
  }

  /** Ids of the snapshots of a line that have yet to be taken, newest first. */
  pendingOf(line: string): string[] {
    return this.#pendingOfLine.of(line).sort(newestFirst);
  }

  /** Ids of the snapshots that a host takes, holds or fetches, newest first. */
  onHost(hostId: number): string[] {
    return this.#onHost.of(hostId).sort(newestFirst);
  }

  /** Uid of the volume of a line. */
  volumeOfLine(line: string): string | undefined {
    return this.#volumeOfLine.of(line)[0];
  }

  /** Uids of the volumes that are being made from a snapshot, or that a failover replaced with it. */
  usersOf(id: string): string[] {
    return this.#users.of(id).sort();
  }

  /** Uids of the volumes on a host that are still being filled from their `origin`. */
  restoringOn(hostId: number): string[] {
    return this.#restoring.of(hostId).sort();
  }

  /** Uids of the volumes on a host that are moving to another pool. */
  changingPoolOn(hostId: number): string[] {
    return this.#changingPool.of(hostId).sort();
  }

  /** MiB of data in the manual and scheduled snapshots that a pool holds or fetches, as if none shared any blocks. */
  keptMib(hostId: number, pool: string): number {
    return this.#mibByHostAndPool.of(`${hostId}/${pool}`);
  }

  /**
   * MiB of data in the manual and scheduled snapshots of a line that a host would have to fetch if the volume moved
   * there.
   */
  mibToCopy(line: string, hostId: number): number {
    return this.#mibByLine.of(line) - this.#mibByHostAndLine.of(`${hostId}/${line}`);
  }

  /** Adds a snapshot to the indexes, or removes it if `by` is -1. */
  countSnapshot(snapshot: Snapshot | undefined, by: 1 | -1): void {
    if (snapshot === undefined) return;
    const { id, purpose, parts, holders, targets } = snapshot;
    for (const { line } of parts) this.#ofLine.count(line, id, by);
    if (isPending(snapshot)) for (const { line } of parts) this.#pendingOfLine.count(line, id, by);
    for (const { hostId } of [snapshot, ...holders, ...targets]) this.#onHost.count(hostId, id, by);
    if (purpose !== 'user' && purpose !== 'schedule') return;
    const hostIds = new Set([...holders, ...targets].map(({ hostId }) => hostId));
    for (const { line, pool, usedMib = 0 } of parts) {
      this.#mibByLine.add(line, by * usedMib);
      for (const hostId of hostIds) {
        this.#mibByHostAndLine.add(`${hostId}/${line}`, by * usedMib);
        this.#mibByHostAndPool.add(`${hostId}/${pool}`, by * usedMib);
      }
    }
  }

  /** Adds or removes a volume that has data. */
  countVolume(volume: VmVolume | StoredVolume, by: 1 | -1): void {
    const { uid, origin, place } = volume;
    if (volume.poolMove !== undefined && place !== undefined) this.#changingPool.count(place.hostId, uid, by);
    if ('deleting' in volume && volume.deleting === true) return;
    this.#volumeOfLine.count(lineOf(volume), uid, by);
    if (origin !== undefined && place !== undefined) this.#restoring.count(place.hostId, uid, by);
    if (origin?.type === 'snapshot') this.#users.count(origin.snapshot, uid, by);
    if ('replaced' in volume && volume.replaced?.by === 'failover' && volume.replaced.snapshot !== undefined)
      this.#users.count(volume.replaced.snapshot, uid, by);
  }
}
