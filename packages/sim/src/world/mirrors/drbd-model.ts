/**
 * A model of DRBD with protocol C and `fencing resource-and-stonith`: a write is acknowledged once both hosts have it,
 * and a primary that loses its peer freezes until its fence-peer handler lets it continue alone.
 *
 * The model has what the rules of n3x rely on: frozen primaries, the fence-peer handler, the direction of a
 * resynchronisation, split brains, two primaries, failed disks and comparisons. A resynchronisation copies only the
 * blocks that DRBD knows to differ. `tests/hosts/machine/mirrors/drbd-rules.test.ts` asks the real DRBD for these
 * rules.
 */

import { NONE } from '@n3x/core/base/none';
import type { Random } from '@n3x/core/base/random';
import { drbdImageMib } from '@n3x/core/model/mirror/mirror';
import type { DrbdSetup, MirrorAction, MirrorRef, ObservedDrbd, ObservedMirror } from '@n3x/core/ports/mirrors';
import { type Difference, Differences } from './differences.ts';
import { type EngineEnvironment, type EngineModel, WORK_MS } from './engine.ts';

/** Mean time in ms until one side notices a broken connection. */
const NOTICE_MS = 1_500;
/** Mean time in ms until a searching side finds its peer. */
const FIND_PEER_MS = 1_000;
/** Mean time in ms for copying or comparing an image. */
const COPY_MS = 700;

/** The state of a DRBD resource in a host's kernel. It is lost when the power fails. */
interface KernelState {
  setup: DrbdSetup;
  /** `alone`: it does not look for its peer. */
  link: 'alone' | 'searching' | 'connected';
  isPrimary: boolean;
  isFrozen: boolean;
  /** Whether this side gives up its own data after a split brain. */
  discards: boolean;
  /** `allow-two-primaries`. It belongs to the link, and ends with it. */
  allowsSecond: boolean;
  /** The id of the fence-peer handler's pending request, which n3xd must answer. */
  ask: string | undefined;
  /** Whether DRBD has detached the image after an error. */
  isDetached?: boolean;
  /**
   * Set if it has lost a write of its guest. The guest repeats its flush, which succeeds once the image is attached
   * again.
   */
  hasLostWrites?: boolean;
  /**
   * The range that DRBD was asked to compare. Its stage becomes `whole` when it has finished, and `cut` if a lost
   * connection ends it early.
   */
  comparison?: { readonly fromMib: number; readonly toMib?: number; stage: 'runs' | 'whole' | 'cut' };
  /** The other end. It may not have noticed yet that the connection is broken. */
  peer: Image | undefined;
}

/** One host's copy of a mirror, with DRBD's metadata. */
interface Image {
  readonly hostId: number;
  readonly name: string;
  /** The numbers of the writes that it holds. */
  data: Set<number>;
  /**
   * Whether its data is complete. False while it is blank, is the target of a resynchronisation, or has missed a write.
   */
  isWhole: boolean;
  /** Whether the image has begun a new generation of data without its peer. */
  wasAlone: boolean;
  /** Whether n3xd has granted the fence-peer handler's request to continue without the peer. */
  isPeerOutdated: boolean;
  epoch: number;
  isFormatted: boolean;
  /** Size of the file in MiB. */
  fileMib: number;
  /** MiB of the file up to the end of DRBD's metadata. A power cut shrinks the file to this size. */
  usedMib: number;
  /** Size of the device in MiB. */
  sizeMib: number;
  /** Undefined while the resource is down. */
  kernel: KernelState | undefined;
}

type UpImage = Image & { readonly kernel: KernelState };

function isUp(image: Image | undefined): image is UpImage {
  return image?.kernel !== undefined;
}

/**
 * Returns the source of the resynchronisation between two images. Returns undefined if they need none, and `split` if
 * DRBD cannot decide.
 */
function resyncSource(a: UpImage, b: UpImage): UpImage | 'split' | undefined {
  if (a.isWhole !== b.isWhole) return a.isWhole ? a : b;
  if (!a.isWhole) return undefined;
  if (a.wasAlone && b.wasAlone) {
    if (a.kernel.discards === b.kernel.discards) return 'split';
    return a.kernel.discards ? b : a;
  }
  if (a.wasAlone || b.wasAlone) return a.wasAlone ? a : b;
  if (a.data.size === b.data.size) return undefined;
  return a.data.size > b.data.size ? a : b;
}

/**
 * Negotiates the size: both sides move their metadata to the end of their files, and the device gets the size of the
 * smaller file.
 */
function agreeOnSize(a: UpImage, b: UpImage): void {
  for (const one of [a, b]) {
    one.usedMib = one.fileMib;
    one.sizeMib = Math.min(a.fileMib, b.fileMib);
  }
}

/** DRBD on all hosts. */
export class DrbdModel implements EngineModel {
  #images: Image[] = [];
  readonly #machines: EngineEnvironment;
  readonly #random: Random;
  /** The promotions that have already run the fence-peer handler. */
  readonly #promotionsThatAsked = new WeakSet<MirrorAction>();
  readonly #differences = new Differences<Image>();
  #askCount = 0;

  constructor(machines: EngineEnvironment, random: Random) {
    this.#machines = machines;
    this.#random = random;
  }

  #find(hostId: number, name: string): Image | undefined {
    return this.#images.find((one) => one.hostId === hostId && one.name === name);
  }

  /** The peer, if the connection really works. */
  #peerOf(image: UpImage): UpImage | undefined {
    const { peer } = image.kernel;
    return isUp(peer) && peer.kernel.peer === image ? peer : undefined;
  }

  /**
   * Returns the state of the link. While connected, it says whether both images are complete (`equal`), one (`unequal`)
   * or neither (`blank`).
   */
  #linkOf({ kernel, isWhole }: UpImage): ObservedDrbd['link'] {
    if (kernel.link !== 'connected') return kernel.link;
    if (isWhole !== kernel.peer?.isWhole) return 'unequal';
    return isWhole ? 'equal' : 'blank';
  }

  #isComparing(image: UpImage): boolean {
    return [image, this.#peerOf(image)].some((one) => one?.kernel.comparison?.stage === 'runs');
  }

  #comparisonOf(image: UpImage): Pick<ObservedDrbd, 'isComparing' | 'hasCompared' | 'differingKib'> {
    const { comparison, isPrimary } = image.kernel;
    // A side that has not yet noticed the loss of its peer still reports the marked differences.
    const peerId = this.#linkOf(image) === 'equal' ? image.kernel.peer?.hostId : undefined;
    const marked = this.differences(image.name, image.hostId, peerId ?? NONE).filter(({ isMarked }) => isMarked).length;
    // On a primary, an interrupted comparison looks complete, because the guest's reads make up for the blocks that it
    // has not read.
    const hasCompared = comparison?.stage === 'whole' || (comparison?.stage === 'cut' && isPrimary);
    return {
      ...(this.#isComparing(image) ? { isComparing: true } : hasCompared && { hasCompared }),
      ...(marked > 0 && { differingKib: 4 * marked }),
    };
  }

  /** The blocks in which the images of two hosts differ. A fault may add one. */
  differences(name: string, hostId: number, other: number): Difference[] {
    const a = this.#find(hostId, name);
    const b = this.#find(other, name);
    return a === undefined || b === undefined ? [] : this.#differences.between(a, b);
  }

  /**
   * Makes the disk of a connected secondary refuse a write. DRBD detaches the image, and the primary continues without
   * running the fence-peer handler.
   */
  failWrite(hostId: number, name: string): void {
    const image = this.#find(hostId, name);
    const peer = isUp(image) ? this.#peerOf(image) : undefined;
    if (!isUp(image) || image.kernel.isPrimary || peer?.isWhole !== true) return;
    image.kernel.isDetached = true;
    image.isWhole = false;
    for (const { kernel } of [image, peer]) if (kernel.comparison?.stage === 'runs') delete kernel.comparison;
  }

  /**
   * Makes the disk of a primary refuse a write while it resynchronises its peer. DRBD still acknowledges that write.
   */
  failSource(hostId: number, name: string): void {
    const image = this.#find(hostId, name);
    if (!isUp(image) || !image.kernel.isPrimary || !image.isWhole || this.#peerOf(image)?.isWhole !== false) return;
    image.kernel.isDetached = true;
    image.kernel.hasLostWrites = true;
  }

  hasLostWrites(hostId: number, name: string): boolean {
    return this.#find(hostId, name)?.kernel?.hasLostWrites === true;
  }

  inspect(hostId: number): ObservedMirror[] {
    return this.#images
      .filter((image) => image.hostId === hostId)
      .map((image) => {
        const { name, epoch, isFormatted, isWhole } = image;
        if (!isUp(image)) return { name, pool: 'drbd', epoch, isFormatted, isOpen: false };
        const { setup, isPrimary, ask, allowsSecond } = image.kernel;
        const peerRole = this.#peerOf(image)?.kernel.isPrimary === true && ({ isPeerOpen: true } as const);
        const twoPrimaries = allowsSecond && ({ allowsSecond } as const);
        const drbd = {
          setup,
          ...peerRole,
          ...twoPrimaries,
          imageMib: drbdImageMib(image.fileMib),
          disk: image.kernel.isDetached ? 'failed' : isWhole ? 'good' : 'partial',
          link: this.#linkOf(image),
          ...(image.kernel.hasLostWrites === true && { hasLostWrites: true as const }),
          ...this.#comparisonOf(image),
        } as const;
        return {
          name,
          pool: 'drbd',
          epoch,
          isFormatted,
          isOpen: isPrimary,
          ...(isPrimary && { sizeMib: image.sizeMib }),
          drbd: ask === undefined ? drbd : { ...drbd, ask },
        };
      });
  }

  act(hostId: number, action: MirrorAction): 'done' | 'failed' | 'waits' {
    const { name } = action.mirror;
    const image = this.#find(hostId, name);
    if (action.type === 'setUp') return this.#setUp(hostId, action.mirror, action.setup);
    if (action.type === 'remove') return this.#remove(image);
    if (!isUp(image)) return 'failed';
    if (action.type === 'open') return this.#promote(image, action);
    if (action.type === 'close') return this.#demote(image, action.isTakenOver);
    if (action.type === 'format') return this.#format(image);
    if (action.type === 'begin') return this.#declareEqual(image);
    if (action.type === 'grow') return this.#grow(image);
    if (action.type === 'forbidSecond') return this.#allowSecond(image, false);
    if (action.type === 'compare') return this.#compare(image, action);
    this.#applySimpleAction(image, action);
    return 'done';
  }

  /** Creates a blank image unless there is one, and brings its resource up. */
  #setUp(hostId: number, { name, sizeMib }: MirrorRef, setup: DrbdSetup): 'done' | 'failed' {
    const blank = {
      data: new Set<number>(),
      isWhole: false,
      wasAlone: false,
      isPeerOutdated: false,
      epoch: 0,
      isFormatted: false,
      fileMib: sizeMib,
      usedMib: sizeMib,
      sizeMib: 0,
    };
    const image = this.#find(hostId, name) ?? { hostId, name, ...blank, kernel: undefined };
    if (!this.#images.includes(image)) this.#images.push(image);
    const idle = {
      isPrimary: false,
      isFrozen: false,
      discards: false,
      allowsSecond: false,
      ask: undefined,
      peer: undefined,
    };
    image.kernel ??= { setup, link: 'searching', ...idle };
    // A different `pairedAt` means that the log has chosen a new pair of hosts, so the old connection ends.
    if (image.kernel.setup.pairedAt !== setup.pairedAt) this.#breakConnection(image);
    if (image.kernel.link === 'alone') image.kernel.link = 'searching';
    image.kernel.setup = setup;
    image.kernel.isDetached = false;
    return isUp(image) ? this.#allowSecond(image, false) : 'failed';
  }

  /**
   * Sets `allow-two-primaries` on both ends. Fails if the image stands alone, or if it would forbid two existing
   * primaries.
   */
  #allowSecond(image: UpImage, isAllowed: boolean): 'done' | 'failed' {
    const peer = this.#peerOf(image);
    const areBothPrimary = image.kernel.isPrimary && peer?.kernel.isPrimary === true;
    if (image.kernel.link === 'alone' || (areBothPrimary && !isAllowed)) return 'failed';
    for (const one of peer === undefined ? [image] : [image, peer]) one.kernel.allowsSecond = isAllowed;
    return 'done';
  }

  /** Grows the device. Without a link, DRBD keeps the size that both sides had agreed on. */
  #grow(image: UpImage): 'done' | 'failed' {
    const peer = this.#peerOf(image);
    if (!image.kernel.isPrimary || peer?.isWhole === false || this.#isComparing(image)) return 'failed';
    image.usedMib = image.fileMib;
    if (peer !== undefined) agreeOnSize(image, peer);
    return 'done';
  }

  #compare(image: UpImage, part: { readonly fromMib: number; readonly toMib?: number }): 'done' | 'failed' {
    if (this.#peerOf(image)?.isWhole !== true || !image.isWhole || this.#isComparing(image)) return 'failed';
    image.kernel.comparison = { ...part, stage: 'runs' };
    return 'done';
  }

  #remove(image: Image | undefined): 'done' | 'failed' {
    if (image === undefined) return 'done';
    if (this.#machines.isBusy(image.hostId, image.name)) return 'failed';
    this.#breakConnection(image);
    this.#images = this.#images.filter((one) => one !== image);
    return 'done';
  }

  /** Declares two blank, connected images equal. */
  #declareEqual(image: UpImage): 'done' | 'failed' {
    const peer = this.#peerOf(image);
    if (peer === undefined) return 'failed';
    image.isWhole = true;
    peer.isWhole = true;
    return 'done';
  }

  #format(image: UpImage): 'done' | 'failed' | 'waits' {
    if (image.isFormatted) return 'done';
    if (!image.kernel.isPrimary) return 'failed';
    if (image.kernel.isFrozen) return 'waits';
    for (const one of [image, this.#peerOf(image)]) one?.data.clear();
    image.isFormatted = true;
    return 'done';
  }

  /**
   * Makes the image secondary, which fails while it is frozen or in use. With `unfreezesFirst`, it is unfrozen first,
   * so writes are acknowledged again, even to a guest that still runs and keeps the device open.
   */
  #demote(image: UpImage, unfreezesFirst: boolean): 'done' | 'failed' {
    const { kernel, hostId, name } = image;
    if (unfreezesFirst && kernel.isFrozen) {
      image.wasAlone = true;
      kernel.isFrozen = false;
    }
    if (kernel.isFrozen || this.#machines.isBusy(hostId, name)) return 'failed';
    kernel.isPrimary = false;
    kernel.hasLostWrites = false;
    return 'done';
  }

  /** Performs the actions that cannot fail. */
  #applySimpleAction(image: UpImage, action: MirrorAction): void {
    const { kernel } = image;
    if (action.type === 'enlarge') image.fileMib = Math.max(image.fileMib, action.mirror.sizeMib);
    if (action.type === 'stamp') image.epoch = action.epoch;
    if (action.type === 'disconnect' || action.type === 'repair') {
      this.#breakConnection(image);
      this.#loseConnection(kernel, 'alone');
    }
    // A repair must copy from this host to its peer, so this image counts as the newer one.
    if (action.type === 'repair' && !kernel.isPrimary) image.wasAlone = true;
    if (action.type === 'connect' && kernel.link === 'alone') {
      kernel.link = 'searching';
      kernel.discards = action.discards;
    }
    // n3xd answers the fence-peer handler. A grant lets the image continue without its peer.
    if (action.type === 'answer' && kernel.ask === action.ask) {
      kernel.ask = undefined;
      if (!action.isGranted || kernel.link === 'connected') return;
      image.isPeerOutdated = true;
      image.wasAlone ||= kernel.isPrimary;
      kernel.isFrozen = false;
    }
  }

  /**
   * Makes the image primary. Without a connection it first runs the fence-peer handler, and succeeds only if n3xd
   * grants that request.
   */
  #promote(image: UpImage, action: Extract<MirrorAction, { type: 'open' }>): 'done' | 'failed' | 'waits' {
    const { kernel } = image;
    image.epoch = action.epoch;
    if (kernel.isPrimary) return 'done';
    if (action.isSecond === true && this.#allowSecond(image, true) === 'failed') return 'failed';
    if (!image.isWhole) return 'failed';
    const peer = this.#peerOf(image);
    if (kernel.link === 'connected' && (peer === undefined || (peer.kernel.isPrimary && !kernel.allowsSecond)))
      return 'failed';
    if (kernel.link !== 'connected' && !image.isPeerOutdated) {
      if (kernel.ask !== undefined) return 'waits';
      if (this.#promotionsThatAsked.has(action)) return 'failed';
      this.#promotionsThatAsked.add(action);
      kernel.ask = `ask-${++this.#askCount}`;
      return 'waits';
    }
    image.wasAlone ||= kernel.link !== 'connected';
    kernel.isPrimary = true;
    kernel.discards = false;
    return 'done';
  }

  write(hostId: number, name: string, id: number): 'acknowledged' | 'stored' | 'held' {
    const image = this.#find(hostId, name);
    if (!isUp(image) || !image.kernel.isPrimary || image.kernel.isFrozen) return 'held';
    if (image.kernel.hasLostWrites === true) return image.kernel.isDetached ? 'held' : 'acknowledged';
    image.data.add(id);
    if (image.kernel.link !== 'connected') return 'acknowledged';
    const peer = this.#peerOf(image);
    peer?.data.add(id);
    return peer === undefined ? 'stored' : 'acknowledged';
  }

  sizeMib(hostId: number, name: string): number | undefined {
    return this.#find(hostId, name)?.sizeMib;
  }

  reaches(hostId: number, other: number, name: string): boolean {
    const image = this.#find(hostId, name);
    return isUp(image) && image.kernel.isPrimary && this.#peerOf(image)?.hostId === other;
  }

  data(hostId: number, name: string): ReadonlySet<number> | undefined {
    const image = this.#find(hostId, name);
    return image?.isWhole === true ? image.data : undefined;
  }

  shared(): string[] {
    return [];
  }

  work(): string[] {
    const copied: string[] = [];
    for (const image of this.#images.filter(isUp)) {
      this.#advanceLink(image);
      if (image.kernel.isFrozen) image.kernel.ask ??= `ask-${++this.#askCount}`;
      const peer = this.#peerOf(image);
      const { comparison, isDetached } = image.kernel;
      if (peer !== undefined && comparison?.stage === 'runs' && this.#isDue(COPY_MS)) {
        this.#differences.mark(image, peer, comparison);
        comparison.stage = 'whole';
      }
      if (peer?.kernel.isDetached === true) continue;
      // Resynchronise only an incomplete, attached image from a complete peer.
      if (peer?.isWhole !== true || image.isWhole || isDetached || !this.#isDue(COPY_MS)) continue;
      this.#differences.copy(image, peer);
      image.data = new Set(peer.data);
      image.isWhole = true;
      image.wasAlone = false;
      peer.wasAlone = false;
      copied.push(image.name);
    }
    return copied;
  }

  /** Returns true at random, on average once per `meanMs` of calls to `work`. */
  #isDue(meanMs: number): boolean {
    return this.#random.below(meanMs) < WORK_MS;
  }

  /**
   * Advances the image's connection by one step: breaks it if the peer is unreachable, notices a break, or finds the
   * peer again.
   */
  #advanceLink(image: UpImage): void {
    const { kernel, name } = image;
    const peer = this.#peerOf(image);
    if (peer !== undefined) {
      if (!this.#machines.reaches(image.hostId, peer.hostId)) this.#breakConnection(image);
    } else if (kernel.link === 'connected' && this.#isDue(NOTICE_MS)) this.#loseConnection(kernel, 'searching');
    else if (kernel.link === 'searching' && this.#isDue(FIND_PEER_MS)) {
      const { pairedAt } = kernel.setup;
      const other = this.#images.find(
        (one) => one !== image && one.name === name && one.kernel?.setup.pairedAt === pairedAt,
      );
      if (isUp(other) && other.kernel.link === 'searching') this.#handshake(image, other);
    }
  }

  /**
   * Records that one side has noticed the loss of its connection. A primary freezes and runs the fence-peer handler.
   */
  #loseConnection(kernel: KernelState, link: KernelState['link']): void {
    kernel.link = link;
    kernel.allowsSecond &&= link !== 'alone';
    kernel.peer = undefined;
    if (kernel.comparison?.stage === 'runs') kernel.comparison.stage = 'cut';
    if (kernel.isPrimary) {
      kernel.isFrozen = true;
      kernel.ask = `ask-${++this.#askCount}`;
    }
  }

  /**
   * Performs DRBD's handshake between two searching sides. They connect and start any resynchronisation, or refuse each
   * other and stand alone.
   */
  #handshake(a: UpImage, b: UpImage): void {
    if (!this.#machines.reaches(a.hostId, b.hostId)) return;
    const areBothPrimary = a.kernel.isPrimary && b.kernel.isPrimary;
    const fits = Math.min(a.fileMib, b.fileMib) >= Math.max(a.sizeMib, b.sizeMib);
    const areCompatible = a.kernel.allowsSecond === b.kernel.allowsSecond && fits;
    // If both are primary and neither has continued alone, they send their open writes again, so both end up with all
    // writes.
    if (areBothPrimary && areCompatible && a.kernel.allowsSecond && !a.wasAlone && !b.wasAlone) {
      for (const id of b.data) a.data.add(id);
      b.data = new Set(a.data);
    }
    const source = resyncSource(a, b);
    const target = source === a ? b : source === b ? a : undefined;
    const isRefused =
      !areCompatible || source === 'split' || target?.kernel.isPrimary || (areBothPrimary && !a.kernel.allowsSecond);
    for (const [one, other] of [
      [a, b],
      [b, a],
    ] as const) {
      one.kernel.discards = false;
      one.kernel.link = isRefused ? 'alone' : 'connected';
      if (isRefused) one.kernel.allowsSecond = false;
      else {
        one.kernel.peer = other;
        one.kernel.isFrozen = false;
        one.isPeerOutdated = false;
      }
    }
    if (!isRefused) agreeOnSize(a, b);
    if (target !== undefined && !isRefused) {
      target.data = new Set();
      target.isWhole = false;
    }
  }

  /** Breaks a connection. Each side notices that only later, and keeps the last known state of its peer until then. */
  #breakConnection(image: Image): void {
    const peer = isUp(image) ? this.#peerOf(image) : undefined;
    if (!isUp(image) || peer === undefined) return;
    image.kernel.peer = { ...peer, kernel: undefined };
    peer.kernel.peer = { ...image, kernel: undefined };
  }

  powerOff(hostId: number, isDiskLost: boolean): void {
    for (const image of this.#images.filter((one) => one.hostId === hostId)) {
      this.#breakConnection(image);
      image.kernel = undefined;
      image.fileMib = image.usedMib;
    }
    if (isDiskLost) this.#images = this.#images.filter((image) => image.hostId !== hostId);
  }
}
