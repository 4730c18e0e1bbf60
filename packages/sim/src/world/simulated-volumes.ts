/**
 * The volumes of one host in virtual time: images with a stamp. Instead of data they have a counter, which every writer
 * increases. They outlive the daemon and power cuts. After a power cut, the disk with the volumes may be mounted only
 * after the daemon has started. Until then, an empty directory is in its place.
 *
 * A copy is read in parts from a reachable source, each part in its current state. Parts from an earlier attempt are
 * compared. If parts differ, the copy is torn: its content never existed.
 *
 * Things that other members left on a disk stay next to this host's own, possibly under the same uids.
 */
import type { Random } from '@n3x/core/base/random';
import type { AttachedVolume } from '@n3x/core/model/volume';
import type { ObservedCopy, ObservedVolume, VolumeAction, VolumeOutcome, VolumePort } from '@n3x/core/ports/volumes';
import type { NodeId } from '@n3x/core/raft/types';
import type { VolumeEvent } from './observer.ts';
import type { DriverTime } from './simulated-driver.ts';
import { isOf, NOBODY, type Tenant } from './tenant.ts';

/** Callbacks to the loop. */
export interface VolumeListener {
  observed(volumes: readonly ObservedVolume[], copies: readonly ObservedCopy[]): void;
  done(token: number, outcome: VolumeOutcome): void;
}

interface Image {
  readonly mark: Tenant['mark'];
  readonly uid: string;
  readonly pool: string;
  epoch: number;
  /** Number of writes. 0 when it is empty. */
  content: number;
}

interface Copy {
  readonly mark: Tenant['mark'];
  readonly uid: string;
  readonly pool: string;
  readonly move: number;
  epoch: number;
  content: number;
  /** Number of existing parts. */
  parts: number;
  /** The attempt that read the last part. */
  attempt: string;
}

/** The content of a directory for volumes. */
class Directory {
  readonly images = new Map<string, Image>();
  readonly copies = new Map<string, Copy>();
  /** Things that other members left. */
  readonly others: { readonly images: Image[]; readonly copies: Copy[] } = { images: [], copies: [] };

  clear(): void {
    this.images.clear();
    this.copies.clear();
    this.others.images.length = 0;
    this.others.copies.length = 0;
  }
}

/** The current state of a volume that another host allows this one to read, or the reason for its refusal. */
export type Source = { readonly epoch: number; readonly content: number } | { readonly refusal: string };

/** Asks the host with this id. */
export type ReadSource = (sourceId: NodeId, uid: string, move: number) => Source;

/** Number of parts of a copy, and time in ms for each. */
const COPY_PARTS = 4;
const PART_MS: readonly [number, number] = [20, 1_500];
/** The content of a torn copy. */
const TORN = -1_000_000;

/** A host recognises its pools, and creates nothing in a directory where a disk should be mounted. */
const NOT_MOUNTED: VolumeOutcome = {
  ...{ ok: false, reason: 'PoolMissing', message: 'the disk of the simulated pool is not mounted', retriable: true },
};

/**
 * In ms: time between two regular checks, duration of an action, and time until a disk is mounted after a power cut.
 */
const LOOK_MS = 5_000;
const ACTION_MS: readonly [number, number] = [5, 200];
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
  readonly #beneath = new Directory();
  #isMounted = true;
  #listener: VolumeListener | undefined;
  #incarnation = 0;
  #power = 0;
  /** Volumes that were removed here. Removing them again has no effect. */
  readonly #removed = new Set<string>();
  /** The member whose daemon runs here. */
  tenant: Tenant = NOBODY;
  /** Whether actions fail now and then. */
  isFlaky = true;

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
    this.#time.after(0, () => this.#look(incarnation));
    if (!this.#isMounted) {
      const power = this.#power;
      this.#time.after(this.#between(MOUNT_MS), () => {
        if (power === this.#power) this.#mount();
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
    if (kind === 'process') return;
    this.#power++;
    this.#mount();
    if (this.#disk.images.size > 0 && this.#random.below(1_000) < LATE_PERMILLE) this.#isMounted = false;
  }

  /** The machine has disappeared. */
  discard(): void {
    this.#disk.clear();
    this.#beneath.clear();
  }

  /** Uids of the images on its disk. */
  images(): string[] {
    return [...this.#disk.images.keys()];
  }

  /** Takes over the disks of another machine, or of this one before its reinstallation. */
  inherit(former: SimulatedVolumes): void {
    const { images, copies, others } = former.#disk;
    const here = this.#disk;
    for (const image of [...images.values(), ...others.images]) {
      if (isOf(this.tenant, image.mark)) here.images.set(image.uid, image);
      else here.others.images.push(image);
    }
    for (const copy of [...copies.values(), ...others.copies]) {
      if (isOf(this.tenant, copy.mark)) here.copies.set(copy.uid, copy);
      else here.others.copies.push(copy);
    }
  }

  /** The image or copy of another member with the same uid as one of this member. */
  #other<T extends Image | Copy>(uid: string, others: readonly T[]): T | undefined {
    const found = others.find((one) => one.uid === uid);
    if (found !== undefined) this.tenant.touched(`volume ${uid}`, found.mark);
    return found;
  }

  /** The current state of a volume for a reader. */
  image(uid: string): { readonly epoch: number; readonly content: number } | undefined {
    return this.#here.images.get(uid);
  }

  /**
   * The effect of a VM's start on its volumes: each is stamped, and the runner opens it. Like the real runner, this
   * creates an empty image in place of a missing one. Other code must prevent that case.
   */
  open(volumes: readonly AttachedVolume[], epoch: number): void {
    for (const { uid, pool } of volumes) {
      const { mark } = this.tenant;
      const { images, others } = this.#here;
      const image = images.get(uid) ?? this.#other(uid, others.images) ?? { mark, uid, pool, epoch, content: 0 };
      image.epoch = epoch;
      this.#here.images.set(uid, image);
      this.#onData(uid, 'found', image.content);
    }
    this.#tell();
  }

  /** The guest writes to its volumes. */
  write(volumes: readonly AttachedVolume[]): void {
    for (const { uid } of volumes) {
      const image = this.#here.images.get(uid);
      if (image === undefined) continue;
      image.content += 1;
      this.#onData(uid, 'written', image.content);
    }
  }

  get #here(): Directory {
    return this.#isMounted ? this.#disk : this.#beneath;
  }

  #mount(): void {
    this.#isMounted = true;
    this.#beneath.clear();
    this.#tell();
  }

  #between([from, to]: readonly [number, number]): number {
    return from + this.#random.below(to - from);
  }

  #look(incarnation: number): void {
    if (incarnation !== this.#incarnation) return;
    this.#tell();
    this.#time.after(LOOK_MS, () => this.#look(incarnation));
  }

  #tell(): void {
    const { images, copies, others } = this.#here;
    this.#listener?.observed(
      [...images.values(), ...others.images].map(({ mark, uid, pool, epoch, content }) => ({
        ...{ mark, uid, pool, epoch, usedBytes: Math.max(0, content) },
      })),
      [...copies.values(), ...others.copies].map(({ mark, uid, pool, move, epoch, parts }) => ({
        ...{ mark, uid, pool, move, epoch, copiedBytes: parts, isWhole: parts === COPY_PARTS },
      })),
    );
  }

  #perform(incarnation: number, token: number, action: VolumeAction): void {
    const power = this.#power;
    if (action.type === 'copy') {
      this.#copyPart(incarnation, token, action);
      return;
    }
    this.#time.after(this.#between(ACTION_MS), () => {
      if (power !== this.#power) return;
      const fails = this.isFlaky && this.#random.below(1_000) < FAIL_PERMILLE;
      const outcome: VolumeOutcome = fails
        ? { ok: false, reason: 'DiskFull', message: 'the simulated disk is full', retriable: true }
        : this.#do(action);
      if (outcome.ok) this.#tell();
      if (incarnation === this.#incarnation) this.#listener?.done(token, outcome);
    });
  }

  /** Reads the next part, until the copy is complete or the source cannot be read. */
  #copyPart(incarnation: number, token: number, action: Extract<VolumeAction, { type: 'copy' }>): void {
    const { volume, move, sourceId } = action;
    const { uid, pool } = volume;
    const end = (outcome: VolumeOutcome): void => {
      this.#tell();
      this.#listener?.done(token, outcome);
    };
    this.#time.after(this.#between(PART_MS), () => {
      // The daemon does the copying. When it ends, so does the copy, but existing parts stay.
      if (incarnation !== this.#incarnation) return;
      if (!this.#isMounted) {
        end(NOT_MOUNTED);
        return;
      }
      const source = this.#read(sourceId, uid, move);
      if ('refusal' in source) {
        end({ ok: false, reason: 'SourceUnreachable', message: source.refusal, retriable: true });
        return;
      }
      const { copies } = this.#here;
      const before = copies.get(uid);
      const attempt = `${incarnation}.${token}`;
      // An attempt compares existing parts with the source, but does not read its own parts again.
      const goesOn = before?.move === move && (before.attempt === attempt || before.content === source.content);
      const { mark } = this.tenant;
      const { epoch, content } = source;
      const copy = goesOn ? before : { mark, uid, pool, move, epoch, content, parts: 0, attempt };
      if (copy.content !== source.content) copy.content = TORN;
      copy.attempt = attempt;
      copy.parts += 1;
      copies.set(uid, copy);
      if (copy.parts >= COPY_PARTS) {
        this.#onData(uid, 'copied', copy.content);
        end({ ok: true });
      } else this.#copyPart(incarnation, token, action);
    });
  }

  #do(action: Exclude<VolumeAction, { type: 'copy' }>): VolumeOutcome {
    const { uid, pool } = action.volume;
    const { images, copies, others } = this.#here;
    const { mark } = this.tenant;
    switch (action.type) {
      case 'create':
        if (!this.#isMounted) return NOT_MOUNTED;
        // Never overwrite an existing image.
        if (!images.has(uid)) images.set(uid, { mark, uid, pool, epoch: 0, content: 0 });
        return { ok: true };
      case 'remove': {
        const image = images.get(uid);
        if (image === undefined && !copies.has(uid) && !this.#removed.has(uid)) this.#other(uid, others.images);
        this.#removed.add(uid);
        images.delete(uid);
        copies.delete(uid);
        if (image !== undefined) this.#onData(uid, 'removed', image.content);
        return { ok: true };
      }
      case 'discard': {
        const copy = copies.get(uid);
        if (copy === undefined && !this.#removed.has(`copy ${uid}`)) this.#other(uid, others.copies);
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
        images.set(uid, { mark, uid, pool, epoch: copy.epoch, content: copy.content });
        return { ok: true };
      }
    }
  }
}
