/**
 * Simulates the volumes of one host. Each volume is an image, stamped with the epoch that last opened it. Instead of
 * data it has a counter, which every writer increases. Volumes outlive the daemon and power cuts. After a power cut,
 * the disk with the volumes may be mounted only after the daemon has started. Until then, an empty directory is in its
 * place. A pool may also break at any time. The daemon then finds nothing in it, while guests keep using the images
 * that they have open.
 *
 * A copy is read in parts from a reachable source, each part in its current state. Parts from an earlier attempt are
 * compared. If parts differ, the copy is torn: its content never existed.
 */

import { assert } from '@n3x/core/base/assert';
import type { Random } from '@n3x/core/base/random';
import { type AttachedVolume, DEFAULT_POOL, holdsFiles } from '@n3x/core/model/volume/volume';
import type { FilledVolume } from '@n3x/core/ports/backups';
import type { PartRef } from '@n3x/core/ports/snapshots';
import type {
  FailedPool,
  ObservedCopy,
  ObservedVolume,
  VolumeAction,
  VolumeOutcome,
  VolumePort,
} from '@n3x/core/ports/volumes';
import type { NodeId } from '@n3x/core/raft/types';
import { refusal } from './driver-failures.ts';
import type { DriverTime, MirrorDevices } from './driver-parts.ts';
import { BUSY_FOLDER } from './guest-places.ts';
import type { VolumeEvent } from './observer.ts';
import {
  BROKEN,
  type Copy,
  Directory,
  type Image,
  NO_ROOM,
  NOT_MOUNTED,
  receivedContent,
  type Source,
  TORN,
} from './pool-disk.ts';
import type { SimulatedPlaces } from './simulated-places.ts';
import { SimulatedPoolMoves } from './simulated-pool-moves.ts';
import { NOBODY, type Tenant } from './tenant.ts';

/** Callbacks to the loop. */
export interface VolumeListener {
  observed(volumes: readonly ObservedVolume[], copies: readonly ObservedCopy[], failed?: readonly FailedPool[]): void;
  done(token: number, outcome: VolumeOutcome): void;
}

/** Reads a volume from the host `sourceId`. */
export type ReadSource = (sourceId: NodeId, uid: string, move: number, base: PartRef | undefined) => Source;

type Transfer = Extract<VolumeAction, { type: 'adopt' | 'release' }>;

/** Number of parts of a copy. */
export const COPY_PARTS = 4;
/** Minimum and maximum time in ms for each part. */
const PART_MS: readonly [number, number] = [20, 1_500];
/** Time in ms for one step of an adoption or a release. */
const TRANSFER_STEP_MS: readonly [number, number] = [10, 500];

/** Time in ms between two regular checks. */
const POLL_MS = 5_000;
/** Minimum and maximum time in ms for an action. */
const ACTION_MS: readonly [number, number] = [5, 200];
/** Minimum and maximum time in ms until a disk is mounted after a power cut. */
const MOUNT_MS: readonly [number, number] = [1_000, 8_000];
/** In permille: power cuts after which the disk is mounted late, and failing actions. */
const LATE_PERMILLE = 400;
const FAIL_PERMILLE = 30;

/** The volumes of one host. */
export class SimulatedVolumes {
  readonly #time: DriverTime;
  readonly #random: Random;
  readonly #onData: (uid: string, event: VolumeEvent, content: number) => void;
  readonly #disk = new Directory();
  readonly #read: ReadSource;
  /** The content of the directory itself, visible while the disk is not mounted. */
  readonly #underMountPoint = new Directory();
  #isMounted = true;
  /** Number of faults that keep the pool broken. */
  #poolFaults = 0;
  #listener: VolumeListener | undefined;
  #incarnation = 0;
  #powerCuts = 0;
  /** Volumes that were removed here. Removing them again has no effect. */
  readonly #removed = new Set<string>();
  /** Uids of the volumes that are folders. The image of a share becomes one when its guest starts. */
  readonly #folders = new Set<string>();
  /** Whether a snapshot of an image is a full copy here. */
  isCopyPool = false;
  /** Called when a guest starts with a volume that may have the files of a snapshot. */
  onUnborrow: (uid: string) => void = () => undefined;
  /** The cluster member whose daemon runs here. */
  tenant: Tenant = NOBODY;
  /** Set on a machine with mirrored pools. They are on the same disk. */
  mirrors: MirrorDevices | undefined;
  /** The images and shares of guests that are plain files and not volumes. */
  places: SimulatedPlaces | undefined;
  readonly poolMoves = new SimulatedPoolMoves(this.#disk);
  /** Another pool on the same disk. After a power cut, it may come up later than the first. */
  secondPool: string | undefined;
  #isSecondLate = false;
  /** Whether actions fail now and then. */
  isFlaky = true;
  /** Whether the disk is full. */
  isFull: () => boolean = () => false;
  /** Called when the disk appears. */
  onMount: () => void = () => undefined;

  constructor(
    time: DriverTime,
    random: Random,
    onData: (uid: string, event: VolumeEvent, content: number) => void,
    read: ReadSource,
  ) {
    this.#time = time;
    this.#random = random;
    this.#onData = onData;
    this.#read = read;
  }

  /** A daemon starts. */
  attach(listener: VolumeListener): VolumePort {
    const incarnation = ++this.#incarnation;
    this.#listener = listener;
    this.#time.after(0, () => this.#poll(incarnation));
    if (!this.#isMounted) {
      const powerCutsAtStart = this.#powerCuts;
      this.#time.after(this.#drawBetween(MOUNT_MS), () => {
        if (powerCutsAtStart === this.#powerCuts) this.#mount();
      });
    }
    if (this.#isSecondLate) {
      this.#time.after(this.#drawBetween(MOUNT_MS), () => {
        // The second pool comes up, unless this daemon has ended meanwhile.
        this.#isSecondLate &&= incarnation !== this.#incarnation;
        this.#report();
      });
    }
    return {
      perform: (token, action) => {
        if (incarnation === this.#incarnation) this.#perform(incarnation, token, action);
      },
    };
  }

  /** The daemon ends, or everything on the machine. A power cut leaves nothing of unfinished actions. */
  detach(kind: 'process' | 'power'): void {
    this.#incarnation++;
    this.#listener = undefined;
    this.poolMoves.detach();
    if (kind === 'process') return;
    this.#powerCuts++;
    this.#isSecondLate = this.secondPool !== undefined && this.isFlaky && this.#random.below(2) === 0;
    this.#mount();
    const { images, snapshots } = this.#disk;
    this.mirrors?.powerOff(false);
    const hasData = images.size + snapshots.size > 0 || this.mirrors?.hasImages() === true;
    if (hasData && this.#random.below(1_000) < LATE_PERMILLE && this.isFlaky) this.#isMounted = false;
  }

  /** The machine has disappeared. */
  discard(): void {
    this.#disk.clear();
    this.#underMountPoint.clear();
  }

  /** Uids of the images on its disk. */
  images(): string[] {
    return [...this.#disk.images.keys()];
  }

  /** Takes over the disks of another machine, or of this one before its reinstallation. */
  inherit(former: SimulatedVolumes): void {
    this.#disk.inherit(former.#disk, this.tenant);
  }

  /** The content of its disk, whether that is mounted or not. */
  get disk(): Directory {
    return this.#disk;
  }

  /** What the daemon finds at the path of its pools. It is empty while the pool is broken. */
  get visible(): Directory {
    return this.#poolFaults > 0 ? new Directory() : this.#mounted;
  }

  /** What a VM's runner finds at that path, even while the pool is broken. */
  get #mounted(): Directory {
    return this.#isMounted ? this.#disk : this.#underMountPoint;
  }

  /** The outcome of every action while the pool cannot be used; undefined while it can. */
  get failure(): VolumeOutcome | undefined {
    if (this.#poolFaults > 0) return BROKEN;
    return this.#isMounted ? undefined : NOT_MOUNTED;
  }

  /** Breaks the pool, which the daemon notices at its next poll. Returns a function that mends it. */
  break(): () => void {
    this.#poolFaults += 1;
    return () => {
      this.#poolFaults -= 1;
    };
  }

  /** Whether the next write fails for lack of space. That also happens at random. */
  lacksRoom(): boolean {
    return this.isFull() || (this.isFlaky && this.#random.below(1_000) < FAIL_PERMILLE);
  }

  /**
   * Finds an image or copy with this uid that another member left, and tells the observers that this member has touched
   * it.
   */
  #findForeign<T extends Image | Copy>(uid: string, others: readonly T[]): T | undefined {
    const found = others.find((one) => one.uid === uid);
    if (found !== undefined) this.tenant.touched(`volume ${uid}`, found.mark);
    return found;
  }

  /** Returns what another host receives when it reads the volume with this uid, or a volume in a snapshot. */
  send(what: string | PartRef, base: PartRef | undefined): Source {
    const { visible } = this;
    const image = typeof what === 'string' ? visible.images.get(what) : visible.partOrView(what);
    if (image === undefined)
      return { refusal: `${this.tenant.mark.host} does not have volume ${typeof what === 'string' ? what : what.uid}` };
    return { epoch: 0, ...image, base: base && visible.base(base)?.content };
  }

  /** Returns the current image of a volume. With `pool`, returns its image in that pool. */
  image(uid: string, pool?: string): Readonly<Image> | undefined {
    return pool === undefined ? this.visible.images.get(uid) : this.visible.imageIn(uid, pool);
  }

  /**
   * The effect of a VM's start on its volumes: each gets the epoch, and the runner opens it. Like the real runner, this
   * creates an empty image in place of a missing one. Other code must prevent that case.
   */
  open(volumes: readonly AttachedVolume[], epoch: number): void {
    for (const { uid, pool, sizeMib, fsType, mirror } of volumes) {
      if (mirror !== undefined) continue;
      if (holdsFiles(fsType)) this.#folders.add(uid);
      const { mark } = this.tenant;
      const disk = this.#mounted;
      const empty: Image = { mark, uid, pool, epoch, sizeMib, content: 0 };
      const image = disk.imageIn(uid, pool) ?? this.#findForeign(uid, disk.others.images) ?? empty;
      image.epoch = epoch;
      if (image.isBorrowed === true) this.onUnborrow(uid);
      image.isBorrowed = false;
      disk.put(image);
      this.poolMoves.opened(uid);
      this.#onData(uid, 'found', image.content);
    }
    this.#report();
  }

  /** The content of a volume for a guest that has it open. */
  contentOf(uid: string): number {
    return this.#mounted.images.get(uid)?.content ?? 0;
  }

  /** The guest writes to its volumes. */
  write(volumes: readonly AttachedVolume[]): void {
    for (const { uid } of volumes) this.writeTo(uid);
  }

  /** A guest writes to one volume. */
  writeTo(uid: string): void {
    const image = this.#mounted.images.get(uid);
    if (image === undefined) return;
    image.content += 1;
    this.#onData(uid, 'written', image.content);
  }

  /**
   * Creates volumes with data from outside, all or none. Existing volumes stay as they are. For a mirror, the caller
   * must already have written the data.
   */
  fill(volumes: readonly FilledVolume[], contents: readonly number[]): VolumeOutcome {
    if (this.failure !== undefined) return this.failure;
    if (this.lacksRoom()) return NO_ROOM;
    for (const [position, { uid, pool, sizeMib, mirror, origin }] of volumes.entries()) {
      const content = contents[position] ?? 0;
      // Skip a plain volume that already exists, and a mirrored volume that does not wait for its data (`origin`).
      if (mirror === undefined ? this.#disk.images.has(uid) : origin === undefined) continue;
      if (mirror !== undefined) this.mirrors?.data.finish(mirror.name);
      else this.#disk.images.set(uid, { mark: this.tenant.mark, uid, pool, epoch: 0, content, sizeMib });
      this.#onData(uid, 'filled', content);
    }
    // The backup driver has created the volumes, so the loop may learn that its action has ended before it sees them.
    this.#time.after(this.#drawBetween(ACTION_MS), () => this.#report());
    return { ok: true };
  }

  #mount(): void {
    this.#isMounted = true;
    this.#underMountPoint.clear();
    this.#report();
    this.onMount();
  }

  #drawBetween([from, to]: readonly [number, number]): number {
    return from + this.#random.below(to - from);
  }

  #poll(incarnation: number): void {
    if (incarnation !== this.#incarnation) return;
    this.#report();
    this.#time.after(POLL_MS, () => this.#poll(incarnation));
  }

  #report(): void {
    const { images, twins, copies, others } = this.visible;
    // While the second pool is late, hide what is in a pool that cannot be used.
    const isSeen = ({ pool }: Image): boolean => this.#failureOf(pool) === undefined || !this.#isSecondLate;
    const failed = [DEFAULT_POOL, ...(this.secondPool === undefined ? [] : [this.secondPool])].flatMap((pool) => {
      const failure = this.#failureOf(pool);
      return failure?.ok === false ? { pool, message: failure.message } : [];
    });
    const all = [...images.values(), ...twins.values(), ...others.images].filter(isSeen);
    this.#listener?.observed(
      all.map(({ mark, uid, pool, epoch, content, sizeMib, released, move }) => ({
        mark,
        uid,
        pool,
        epoch,
        sizeMib,
        usedBytes: Math.max(0, content),
        ...(this.#folders.has(uid) && { fsType: 'folder', way: this.isCopyPool ? 'copy' : 'btrfs' }),
        ...(released !== undefined && { released }),
        ...(move !== undefined && { move }),
      })),
      [...copies.values(), ...others.copies].filter(isSeen).map(({ mark, uid, pool, move, epoch, parts }) => ({
        mark,
        uid,
        pool,
        move,
        epoch,
        copiedBytes: parts,
        isWhole: parts === COPY_PARTS,
      })),
      failed.length > 0 ? failed : undefined,
    );
  }

  #failureOf(pool: string): VolumeOutcome | undefined {
    return this.failure ?? (this.#isSecondLate && pool === this.secondPool ? NOT_MOUNTED : undefined);
  }

  #perform(incarnation: number, token: number, action: VolumeAction): void {
    const powerCutsAtStart = this.#powerCuts;
    if ('fsType' in action.volume && action.volume.fsType === 'folder') this.#folders.add(action.volume.uid);
    if (action.type === 'adopt' || action.type === 'release') {
      this.#stepThrough(incarnation, token, this.#transfer(action));
      return;
    }
    if (action.type === 'copy') {
      this.#copyPart(incarnation, token, action);
      return;
    }
    if (action.type === 'copyToPool') {
      this.#stepThrough(incarnation, token, this.poolMoves.copy(action));
      return;
    }
    if (action.type === 'discard') this.poolMoves.abort(action.volume.uid);
    const finish = action.type === 'switch' ? this.poolMoves.switch(action) : () => this.#carryOut(action);
    this.#time.after(this.#drawBetween(ACTION_MS), () => {
      if (powerCutsAtStart !== this.#powerCuts) return;
      const fails = this.isFlaky && this.#random.below(1_000) < FAIL_PERMILLE;
      const outcome = fails ? NO_ROOM : (this.#failureOf(action.volume.pool) ?? finish());
      if (outcome.ok) this.#report();
      if (incarnation === this.#incarnation) this.#listener?.done(token, outcome);
    });
  }

  /** Takes the steps of an action one by one. The end of the daemon or a full disk may come before each. */
  #stepThrough(incarnation: number, token: number, steps: Generator<void, VolumeOutcome>): void {
    this.#time.after(this.#drawBetween(TRANSFER_STEP_MS), () => {
      if (incarnation !== this.#incarnation) return;
      const outcome = this.failure ?? (this.lacksRoom() ? NO_ROOM : steps.next().value);
      if (outcome === undefined) return this.#stepThrough(incarnation, token, steps);
      this.#report();
      this.#listener?.done(token, outcome);
    });
  }

  /**
   * The steps of an adoption, which turns a guest's own file into a volume, or of a release, which copies the volume
   * back to that file. The steps are the copy, recording it, and the answer. The source stays valid. An adoption in
   * place has no copy.
   */
  *#transfer(action: Transfer): Generator<void, VolumeOutcome> {
    const { uid, pool, sizeMib, declared } = action.volume;
    assert(declared !== undefined, 'only a declared volume is transferred');
    const image = this.#disk.images.get(uid);
    if (action.type === 'release') {
      if (image === undefined) return refusal('VolumeMissing', `volume ${uid} is not here`);
      if (image.released === action.transfer) return { ok: true };
      this.places?.copyOut(action.vm, declared.path, uid);
      yield;
      image.released = action.transfer;
    } else if (image === undefined) {
      if (declared.path === BUSY_FOLDER && (declared.isShared ?? action.isExclusive) !== true)
        return refusal('NotAdoptable', `the host uses ${declared.path} too`);
      const content = this.places?.[action.isInPlace ? 'adoptInPlace' : 'copyIn'](action.vm, declared.path, uid);
      if (content === undefined) return refusal('NotAdoptable', `${action.vm} has no ${declared.path} on this host`);
      if (action.isInPlace !== true) yield;
      this.#disk.images.set(uid, { mark: this.tenant.mark, uid, pool, epoch: 0, content, sizeMib });
      this.#onData(uid, 'filled', content);
    }
    yield;
    return { ok: true };
  }

  /** Reads the next part, until the copy is complete or the source cannot be read. */
  #copyPart(incarnation: number, token: number, action: Extract<VolumeAction, { type: 'copy' }>): void {
    const { volume, move, sourceId, base } = action;
    const { uid, pool } = volume;
    const end = (outcome: VolumeOutcome): void => {
      this.#report();
      this.#listener?.done(token, outcome);
    };
    this.#time.after(this.#drawBetween(PART_MS), () => {
      // The daemon does the copying. When it ends, so does the copy, but existing parts stay.
      if (incarnation !== this.#incarnation) return;
      if (this.failure !== undefined || this.isFull()) {
        end(this.failure ?? NO_ROOM);
        return;
      }
      const source = this.#read(sourceId, uid, move, base);
      if ('refusal' in source) {
        end({ ok: false, reason: 'SourceUnreachable', message: source.refusal, retriable: true });
        return;
      }
      const { copies } = this.visible;
      const existing = copies.get(uid);
      const { content, isIncremental } = receivedContent(source, base && this.visible.part(base));
      const attempt = `${incarnation}.${token}`;
      // A new attempt keeps the existing parts only if they match the source. An attempt does not read its own parts
      // again, so the copy is torn if the source changes meanwhile.
      const continuesCopy = existing?.move === move && (existing.attempt === attempt || existing.content === content);
      const { mark } = this.tenant;
      const { epoch, sizeMib } = source;
      const copy = continuesCopy ? existing : { mark, uid, pool, move, epoch, content, sizeMib, parts: 0, attempt };
      if (copy.content !== content) copy.content = TORN;
      copy.attempt = attempt;
      copy.parts = isIncremental ? COPY_PARTS : Math.min(COPY_PARTS, copy.parts + 1);
      copies.set(uid, copy);
      if (copy.parts >= COPY_PARTS) {
        if (isIncremental) this.#onData(uid, 'based', copy.content);
        this.#onData(uid, 'copied', copy.content);
        end({ ok: true });
      } else this.#copyPart(incarnation, token, action);
    });
  }

  /** Creates an image, but never overwrites one. */
  #createImage(action: Extract<VolumeAction, { type: 'create' | 'restore' }>): VolumeOutcome {
    const { uid, pool, sizeMib } = action.volume;
    if (this.#disk.images.has(uid)) return { ok: true };
    if (this.isFull()) return NO_ROOM;
    const data = action.type === 'create' ? { content: 0, sizeMib } : this.#disk.part(action.from);
    if (data === undefined) return refusal('SnapshotMissing', `the snapshot for volume ${uid} is not here`);
    const isBorrowed = action.type === 'restore' && action.mayUseUp === true && this.isCopyPool;
    this.#disk.images.set(uid, { mark: this.tenant.mark, uid, pool, epoch: 0, ...data, isBorrowed });
    if (action.type === 'restore') this.#onData(uid, 'restored', data.content);
    return { ok: true };
  }

  #carryOut(action: Exclude<VolumeAction, { type: 'copy' | 'copyToPool' | 'switch' } | Transfer>): VolumeOutcome {
    const { uid, pool } = action.volume;
    const { images, twins, copies, others } = this.visible;
    const { mark } = this.tenant;
    switch (action.type) {
      case 'create':
      case 'restore':
        return this.#createImage(action);
      case 'grow': {
        const image = images.get(uid);
        if (image === undefined) return refusal('VolumeMissing', `volume ${uid} is not here`);
        if (this.isFull()) return NO_ROOM;
        image.sizeMib = Math.max(image.sizeMib, action.volume.sizeMib);
        return { ok: true };
      }
      case 'remove': {
        // A volume that moves between pools may have a second image (a twin). Remove only the image in this pool.
        if (twins.get(uid)?.pool === pool && twins.delete(uid)) return { ok: true };
        const image = images.get(uid);
        if (image !== undefined && image.pool !== pool) return { ok: true };
        // Removing what this member never had counts as touching an image that another member left.
        if (image === undefined && !copies.has(uid) && !this.#removed.has(uid)) this.#findForeign(uid, others.images);
        this.places?.leaveSite(uid);
        this.#removed.add(uid);
        images.delete(uid);
        copies.delete(uid);
        const twin = twins.get(uid);
        if (twin !== undefined) this.#disk.put(twin);
        if (image !== undefined) this.#onData(uid, 'removed', image.content);
        return { ok: true };
      }
      case 'discard': {
        const copy = copies.get(uid);
        if (copy === undefined && !this.#removed.has(`copy ${uid}`)) this.#findForeign(uid, others.copies);
        this.#removed.add(`copy ${uid}`);
        copies.delete(uid);
        if (copy !== undefined) this.#onData(uid, 'discarded', copy.content);
        return { ok: true };
      }
      case 'accept': {
        const copy = copies.get(uid);
        if (copy === undefined || copy.move !== action.move || copy.parts < COPY_PARTS) {
          if (images.has(uid)) return { ok: true };
          return { ok: false, reason: 'VolumeMissing', message: 'there is no complete copy', retriable: true };
        }
        copies.delete(uid);
        const { epoch, content, sizeMib, move } = copy;
        this.#disk.put({ mark, uid, pool, epoch, content, sizeMib, move, isBorrowed: this.#folders.has(uid) });
        return { ok: true };
      }
    }
  }
}
