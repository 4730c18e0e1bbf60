/**
 * Checks copies into and out of mirrors: the first content of a mirror (an image, snapshot or backup), which is written
 * before its guest starts, and snapshots of mirrors. A content is a number that represents the data. `TORN` is the
 * content that mixes several states.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import { volumeOf } from '@n3x/core/machine/volume/volume-of';
import { volumeSpecs } from '@n3x/core/machine/volume/volumes';
import { poolEngine } from '@n3x/core/model/mirror/mirror';
import type { ObjectChange } from '@n3x/core/model/object';
import type { Snapshot } from '@n3x/core/model/snapshot/snapshot';
import { vmVolumes } from '@n3x/core/model/vm/vm';
import type { VmVolume } from '@n3x/core/model/volume/volume';
import type { MirrorContents } from '../world/mirrors/contents.ts';
import {
  type ObservedHost,
  type SnapshotEvent,
  Violation,
  type VmProcessEvent,
  type VolumeEvent,
  type WorldObserver,
} from '../world/observer.ts';
import { TORN } from '../world/pool-disk.ts';
import { rule } from '../world/rule.ts';

export const MIRROR_CONTENT = rule('S5 mirror-content', {
  summary: 'a guest finds the whole image, snapshot or backup on its mirror, and nothing writes that a second time',
  broken: 'It got a part, or other data. Look at the entries about that content, and at lost disks between them.',
  shows: ['clients', 'applies'],
});

export const MIRROR_SNAPSHOT = rule('S7 mirror-snapshot', {
  summary: 'a snapshot of a mirror is one moment, with every write that was acknowledged before its request',
  broken: 'Its backup could not be restored. Look at the takeovers between the request and the report.',
  shows: ['clients', 'applies'],
});

export const MIRROR_KEPT = rule('S8 mirror-kept', {
  summary: 'a volume that is restored into a mirrored pool has a mirror',
  broken: 'It would not survive its host. Look at which reconciler has made it.',
  shows: ['clients', 'applies'],
});

/** The content of every image. */
export const IMAGE_DATA = 11;

/** Where the first content of a volume comes from. The origin `outside` is a backup. */
type InitialSource = NonNullable<VmVolume['origin']> | { readonly type: 'image' };

/** Watches the first content and the snapshots of mirrors. */
export class MirrorCopyChecker implements WorldObserver {
  readonly counts = {
    mirrorsFromImages: 0,
    mirrorsFromSnapshots: 0,
    mirrorsFromBackups: 0,
    mirrorsGivenUp: 0,
    mirrorsCopiedLive: 0,
    mirrorsCopiedStopped: 0,
  };
  readonly #state: () => ClusterState | undefined;
  readonly #contents: MirrorContents;
  /** The source of each volume's first content, by uid. */
  readonly #initialSources = new Map<string, InitialSource>();
  /** Uids of the volumes that were asked for in a mirrored pool, and that still lack their content. */
  readonly #awaited = new Set<string>();
  /** Names of the mirrors whose content the log has accepted. */
  readonly #accepted = new Set<string>();
  /** What a job has written into each volume. */
  readonly #filled = new Map<string, number>();
  /** The content of each volume in a snapshot, by snapshot id and volume uid. */
  readonly #snapshotContents = new Map<string, ReadonlyMap<string, number>>();
  /** For each snapshot, the last acknowledged write to each of its mirrored volumes at its request. */
  readonly #requiredWrites = new Map<string, ReadonlyMap<string, number>>();

  constructor(state: () => ClusterState | undefined, contents: MirrorContents) {
    this.#state = state;
    this.#contents = contents;
  }

  volume(_host: ObservedHost, uid: string, event: VolumeEvent, content: number): void {
    if (event === 'filled') this.#filled.set(uid, content);
  }

  snapshot(_host: ObservedHost, event: SnapshotEvent): void {
    if (event.type === 'taken') this.#snapshotContents.set(event.id, event.contents);
  }

  course(host: ObservedHost, course: VmProcessEvent): void {
    for (const { uid, mirror } of course.type === 'started' ? (course.vm.volumes ?? []) : []) {
      if (mirror === undefined) continue;
      const found = this.#contents.first(host.id, mirror);
      const expected = this.#expectedContent(uid);
      if (found === expected) continue;
      const what = found === TORN ? 'a part of its content' : `the content ${found}, and not ${expected}`;
      throw new Violation(MIRROR_CONTENT, `a guest starts on ${host.name}, where ${mirror} has ${what}`);
    }
  }

  /**
   * Called when a host has written a piece of a first content. Checks that the log has not accepted that content
   * before.
   */
  written(hostId: number, name: string): void {
    if (this.#accepted.has(name))
      throw new Violation(MIRROR_CONTENT, `host ${hostId} fills ${name} again, whose content the log has accepted`);
  }

  /** An entry was applied. */
  applied(changes: readonly ObjectChange[]): void {
    const state = this.#state();
    if (state === undefined) return;
    for (const { object, before } of changes) {
      if (object?.kind === 'snapshot')
        this.#checkSnapshot(state, object, before?.kind === 'snapshot' ? before : undefined);
      if (object?.kind === 'volume' && !object.deleting) this.#checkVolume(state, object, undefined);
      if (before?.kind === 'mirror' && object === null && before.isBegun) this.counts.mirrorsGivenUp += 1;
      if (object?.kind !== 'vm') continue;
      for (const volume of vmVolumes(object))
        this.#checkVolume(state, volume, volumeSpecs(object.spec).find(({ name }) => name === volume.name)?.image);
    }
  }

  #expectedContent(uid: string): number | undefined {
    const first = this.#initialSources.get(uid);
    if (first?.type === 'snapshot') return this.#snapshotContents.get(first.snapshot)?.get(first.uid);
    if (first?.type === 'outside') return this.#filled.get(uid);
    return first?.type === 'image' ? IMAGE_DATA : 0;
  }

  /**
   * Records the source of a new volume. Once the volume has its content, checks that it has a mirror if its pool is
   * mirrored.
   */
  #checkVolume(
    state: ClusterState,
    { uid, created, origin, mirror, place, pool }: VmVolume,
    image: string | undefined,
  ) {
    if (!this.#initialSources.has(uid)) {
      this.#initialSources.set(uid, origin ?? { type: image === undefined ? 'empty' : 'image' });
      const isMirrored = [...state.hosts()].some((host) => poolEngine(host, pool) !== undefined);
      if (isMirrored) this.#awaited.add(uid);
    }
    if (!created || origin !== undefined || !this.#awaited.delete(uid)) return;
    if (mirror === undefined)
      throw new Violation(MIRROR_KEPT, `volume ${uid} has no mirror in ${pool} of ${place?.host}`);
    this.#accepted.add(mirror.name);
    const type = this.#initialSources.get(uid)?.type;
    if (type === 'image') this.counts.mirrorsFromImages += 1;
    if (type === 'snapshot') this.counts.mirrorsFromSnapshots += 1;
    if (type === 'outside') this.counts.mirrorsFromBackups += 1;
  }

  /**
   * When a snapshot is requested, records the writes that it must contain. When the log accepts it, which sets its
   * `moment`, checks that it has them.
   */
  #checkSnapshot(state: ClusterState, { id, parts, moment }: Snapshot, before: Snapshot | undefined): void {
    if (before === undefined) {
      const mirrors = parts.flatMap(({ uid }) => {
        const mirror = volumeOf(state, uid)?.volume.mirror;
        return mirror === undefined ? [] : [[uid, this.#contents.acknowledged(mirror.name)] as const];
      });
      this.#requiredWrites.set(id, new Map(mirrors));
    }
    if (moment === undefined || before?.moment !== undefined) return;
    for (const [uid, requiredWrite] of this.#requiredWrites.get(id) ?? []) {
      const content = this.#snapshotContents.get(id)?.get(uid) ?? TORN;
      this.counts[moment.consistency === 'stopped' ? 'mirrorsCopiedStopped' : 'mirrorsCopiedLive'] += 1;
      if (content >= requiredWrite) continue;
      const what = content === TORN ? 'is of no moment' : `lacks the write ${requiredWrite}`;
      throw new Violation(MIRROR_SNAPSHOT, `the log accepts snapshot ${id}, whose volume ${uid} ${what}`);
    }
  }
}
