/**
 * The target's side of a copy by ranges: it makes an image equal to the source's. The image begins empty, as a clone of
 * the base (an older state of it on this host), as a layer of changes on that base, or as an earlier attempt left it.
 * Only the source's list of changes is ever taken on trust. A receipt next to the image records the progress
 * (copy-receipt.ts).
 */

import { randomBytes } from 'node:crypto';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { PartRef } from '@n3x/core/ports/snapshots';
import { WireError } from '@n3x/core/wire/wire-error';
import { DriverFailure } from '../../../base/failure.ts';
import { errorCode } from '../../../base/files.ts';
import type { KeyedQueue } from '../../../base/keyed-queue.ts';
import { type ByteRange, usableFreeBytes } from '../pools/pool-driver.ts';
import type { PooledImage } from '../pools/snapshot-images.ts';
import { type CopyLink, requirePoolSpace } from './copy-link.ts';
import {
  afterSlice,
  type Compared,
  dueSlice,
  isRecent,
  type Receipt,
  readReceipt,
  removeReceipt,
  TRUST_MS,
  writeReceipt,
} from './copy-receipt.ts';
import { ImageFile } from './image-file.ts';
import { createLayer, isLayer, LayerFile, receivedSize, removeLayer } from './image-layer.ts';
import {
  BLOCK_DIGEST_BYTES,
  type Block,
  type BlocksAnswer,
  checkRanges,
  decode,
  decodeBlocks,
  encode,
  encodeRead,
  type ImageFacts,
  keyedDigest,
  type Opening,
  READ_BYTES,
} from './range-frames.ts';
import { endOfAll, planOf, splitIntoReads, type TargetState } from './range-plan.ts';
import { bytesIn, intersect, span, without } from './ranges.ts';

/** Maximum number of unanswered `read` requests. Pipelining them keeps both disks and the link busy. */
const READS_IN_FLIGHT = 8;
/** Bytes written between two syncs. At most twice as much is not durable, so other syncs on the disk stay short. */
const SYNC_EVERY_BYTES = 64 * 1_048_576;
/** Time in ms after which progress is made durable anyway. */
const SYNC_EVERY_MS = 5_000;
/**
 * Maximum size of the changes in a layer (image-layer.ts), in a pool with instant snapshots. They are written again when the layer is flattened, and a
 * failover waits for that.
 */
const LAYER_BYTES_MAX = 1_073_741_824;

/** Everything that receiving needs. */
export interface Receiving {
  readonly link: CopyLink;
  /** Which image to ask the source for. */
  readonly wanted: Opening['image'];
  /** Where it is written on this host. */
  readonly image: PooledImage;
  /** Name of the image's pool, for messages. */
  readonly pool: string;
  /** Bytes that the copy must leave free in the pool. Default: none. */
  readonly reserveBytes?: number;
  /**
   * Serialises the space check and the cloning of the base for all copies into a pool, so that no two count on the same
   * free space.
   */
  readonly admissions?: KeyedQueue | undefined;
  /**
   * An older state of the image on this host. `ref` names its snapshot. With `isSimilar`, it may have changed since
   * that snapshot: it is the image that the volume has left behind, and `leftImage` is its identity.
   */
  readonly base?:
    | (PooledImage & { readonly ref: PartRef; readonly isSimilar?: true; readonly leftImage?: string | undefined })
    | undefined;
  /**
   * Set for a replica: the time in ms that it may spend on comparing the next slice of the image with the source. Only
   * then may the image become a layer.
   */
  readonly compareMs?: number | undefined;
  /**
   * The maximum age in ms of the base's last complete comparison, for the base to be trusted; one of `TRUST_MS`. A few
   * samples of the unchanged data are compared in any case.
   */
  readonly trustMs: number;
  /** Called with the source's first answer. The image's directory must exist when it resolves. */
  begin?(facts: ImageFacts): Promise<void>;
  /**
   * Receives the data as it is written. `bytes` is valid until it resolves. For a new image without a base, that is all
   * data, in order.
   */
  onData?: ((ranges: readonly ByteRange[], bytes: Uint8Array) => Promise<void>) | undefined;
  /** Called when the image is durable up to `bytes`. */
  onDurable(bytes: number): Promise<void>;
}

/** The outcome of a copy. */
export interface Received {
  readonly imageBytes: number;
  /** Bytes of data that came over the link. */
  readonly sentBytes: number;
  /**
   * How the data to send was found. `full`: all of it, without a base. `changes`: by the source's list. `compared`: by
   * the digests of all data.
   */
  readonly way: 'full' | 'changes' | 'compared';
  /** Set when the two hosts had different data in their base. The new image is right nevertheless. */
  readonly baseDiffered?: true;
}

/**
 * Resolves once the image is whole and durable, and its receipt says so. Rejects with a `DriverFailure` or an error of
 * the file system. The next attempt compares what this one has written, and continues.
 */
export async function receiveRanges(receiving: Receiving): Promise<Received> {
  const { link, wanted, image, pool } = receiving;
  // Only the same pool can clone the base.
  const base = receiving.base?.driver === image.driver ? receiving.base : undefined;
  const key = randomBytes(BLOCK_DIGEST_BYTES);
  const trusted = await trustedComparison(base, receiving.trustMs);
  const opening = { image: wanted, base: base?.ref, leftImage: base?.leftImage, key: key.toString('hex') };
  await link.send(encode('open', { ...opening, ...(trusted && { trustsBase: true }) }));
  const facts = decode('facts', await link.next());
  try {
    const admit = () => prepare({ ...receiving, base }, facts, trusted !== undefined);
    const receipt = await link.during(receiving.admissions?.run(pool, admit) ?? admit());
    await using file = await link.during(
      LayerFile.open(image).then(async (layer) => layer ?? (await ImageFile.open(image, 'r+'))),
    );
    return await new Transfer({ ...receiving, base }, key, facts, receipt, file).run(trusted);
  } catch (error) {
    const code = errorCode(error);
    // A thin pool that is full reports only an error of the disk.
    const isFull =
      code === 'EIO'
        ? (await usableFreeBytes(image.driver)) < SYNC_EVERY_BYTES
        : code === 'ENOSPC' || code === 'EDQUOT';
    if (!isFull) throw error;
    const message = `pool ${pool} of this host became full during the copy of ${link.what}: free some space there`;
    throw new DriverFailure('DiskFull', message, true, error);
  }
}

/**
 * Returns the comparison record of a base that may be trusted to equal the source's. Returns undefined for any other
 * base.
 */
async function trustedComparison(base: Receiving['base'], trustMs: number): Promise<Compared | undefined> {
  if (base === undefined) return undefined;
  const receipt = base.isSimilar === true ? undefined : await readReceipt(base.directory);
  // The source's data comes from what this host had itself. A replica begins a new round of slices with that.
  if (receipt === undefined && trustMs === TRUST_MS.replica)
    return { atMs: 0, copies: 0, slices: { sinceMs: Date.now(), doneBytes: 0 } };
  return isRecent(receipt, Date.now(), trustMs) ? receipt?.compared : undefined;
}

/** Logs a finished copy. `beganMs` is from `performance.now`. */
export function logReceived(
  journal: JournalPort,
  what: Record<string, string>,
  received: Received,
  beganMs: number,
): void {
  const { baseDiffered, ...figures } = received;
  journal.log('info', 'copy.received', { ...what, ...figures, ms: Math.round(performance.now() - beganMs) });
  if (baseDiffered === undefined) return;
  const message =
    'the two hosts had different data in an older snapshot. The new copy is right: check the disks of both';
  journal.log('warn', 'copy.baseDiffered', { ...what, message });
}

/**
 * Rejects with `DiskFull` unless the pool can take `bytes` more beside its reserve. `bytes` is 0 when the size is
 * unknown. A pool with a reserve must then still have some space above it.
 */
async function checkFreeSpace({ link, pool, image, reserveBytes = 0 }: Receiving, bytes: number): Promise<void> {
  const freeBytes = await usableFreeBytes(image.driver);
  requirePoolSpace(link.what, pool, freeBytes, reserveBytes > 0 ? Math.max(1, bytes) : bytes, reserveBytes);
}

/** Bytes that an image takes if it begins as a clone of `base`. Without instant snapshots, that clone is a full copy. */
async function bytesNeededForClone({ driver, directory }: PooledImage, facts: ImageFacts): Promise<number> {
  if ((await driver.abilities()).snapshots !== 'copy') return facts.base?.changedBytes ?? 0;
  return Math.max(facts.usedBytes, (await driver.size(directory))?.usedBytes ?? 0);
}

/** Keeps the image of an earlier attempt, or makes a new one. */
async function prepare(receiving: Receiving, facts: ImageFacts, isTrusted: boolean): Promise<Receipt> {
  const { image, base } = receiving;
  const { driver, directory } = image;
  const { imageBytes, usedBytes } = facts;
  await receiving.begin?.(facts);
  const earlier = await readReceipt(directory);
  const size = earlier && (await receivedSize(image));
  if (earlier?.imageBytes === imageBytes && size?.bytes === imageBytes) {
    // A clone does not show how much of it is new.
    const needed = earlier.base === undefined ? usedBytes - size.usedBytes : 0;
    await checkFreeSpace(receiving, needed);
    return earlier;
  }
  await removeReceipt(directory);
  await removeLayer(directory);
  await driver.remove(directory);
  const usableBase =
    facts.base !== undefined && base !== undefined && (await fits(base, imageBytes)) ? base : undefined;
  // Where a clone is a full copy, a layer is cheaper even if all data must be compared.
  const isCheaper =
    (await driver.abilities()).snapshots === 'copy' ||
    (isTrusted && (facts.base?.changedBytes ?? Infinity) <= LAYER_BYTES_MAX);
  const mayLayer =
    usableBase !== undefined && usableBase.isSimilar !== true && receiving.compareMs !== undefined && isCheaper;
  const bytesWithBase = async (from: PooledImage) =>
    mayLayer ? (facts.base?.changedBytes ?? 0) : await bytesNeededForClone(from, facts);
  await checkFreeSpace(receiving, usableBase === undefined ? usedBytes : await bytesWithBase(usableBase));
  if (usableBase === undefined) await driver.create(directory, imageBytes);
  else if (!(mayLayer && (await createLayer(usableBase, image, imageBytes)))) {
    await driver.clone({ from: usableBase.directory, to: directory, isInUse: usableBase.isSimilar === true });
    await driver.grow(directory, imageBytes);
  }
  const receipt = { format: 1, imageBytes, base: usableBase?.ref, doneBytes: 0 } as const;
  await writeReceipt(directory, receipt);
  return receipt;
}

/** Whether a clone of the base can become the image. A clone cannot shrink, and a guest would see its old tail. */
export async function fits({ driver, directory }: PooledImage, imageBytes: number): Promise<boolean> {
  const size = await driver.size(directory);
  return size !== undefined && size.bytes <= imageBytes;
}

/** One attempt, with an image that exists. */
class Transfer {
  readonly #receiving: Receiving;
  readonly #key: Uint8Array;
  readonly #facts: ImageFacts;
  readonly #file: ImageFile | LayerFile;
  readonly #buffer = Buffer.allocUnsafe(READ_BYTES);
  #receipt: Receipt;
  /** The image is written up to here. */
  #writtenUpTo = 0;
  #sentBytes = 0;
  #baseDiffered = false;
  #syncing: Promise<void> = Promise.resolve();
  #lastSync = { sentBytes: 0, atMs: performance.now() };

  constructor(receiving: Receiving, key: Uint8Array, facts: ImageFacts, receipt: Receipt, file: ImageFile | LayerFile) {
    this.#receiving = receiving;
    this.#key = key;
    this.#facts = facts;
    this.#receipt = receipt;
    this.#file = file;
  }

  /**
   * Copies the image, and writes its final receipt. `trusted` is the base's comparison record, if the base counts as
   * equal to the source's.
   */
  async run(trusted: Compared | undefined): Promise<Received> {
    const { link, image } = this.#receiving;
    const { imageBytes } = this.#facts;
    const startedFromBase = this.#receipt.base;
    const sharedBytes = await this.#sharedBytes();
    let keptComparison: Compared | undefined;
    try {
      // First try to copy only the changes. If the base is not trusted or proves to differ, compare all data instead.
      if (trusted !== undefined && sharedBytes > 0 && (await this.#copyAllParts(sharedBytes, true)))
        keptComparison = await this.#compareSlice(trusted);
      if (keptComparison === undefined) await this.#copyAllParts(sharedBytes, false);
      await link.send(encode('close', {}));
      decode('closed', await link.next());
    } catch (error) {
      await this.#syncing;
      // The stream failed, not the disk. Keep everything received so far.
      if (error instanceof DriverFailure || error instanceof WireError) await this.#sync();
      throw error;
    }
    await link.close();
    await this.#syncing;
    await this.#flush();
    const compared = keptComparison ?? { atMs: Date.now(), copies: 0 };
    await writeReceipt(image.directory, { ...this.#receipt, doneBytes: imageBytes, compared });
    const way = keptComparison !== undefined ? 'changes' : startedFromBase === undefined ? 'full' : 'compared';
    return { imageBytes, sentBytes: this.#sentBytes, way, ...(this.#baseDiffered ? { baseDiffered: true } : {}) };
  }

  /**
   * Returns the number of leading bytes in which this image differs from the source's only by the source's list of
   * changes. 0 if that list does not apply.
   */
  async #sharedBytes(): Promise<number> {
    const { base } = this.#receiving;
    const startedFromBase = this.#receipt.base;
    const sourceBase = this.#facts.base;
    if (base === undefined || sourceBase?.changedBytes === undefined) return 0;
    if (base.isSimilar !== sourceBase.isLeftImage) return 0;
    if (startedFromBase?.snapshot !== base.ref.snapshot || startedFromBase.uid !== base.ref.uid) return 0;
    return Math.min(sourceBase.bytes, (await base.driver.size(base.directory))?.bytes ?? 0);
  }

  /**
   * Copies the whole image, part by part. Returns false if it trusts the base, and a sample shows that the base
   * differs.
   */
  async #copyAllParts(sharedBytes: number, isTrusted: boolean): Promise<boolean> {
    const { link, image } = this.#receiving;
    const { imageBytes } = this.#facts;
    const trustedBytes = isTrusted ? sharedBytes : 0;
    // Holes hardly matter if only the changes are copied, and ZFS would read the whole image to find them.
    const skipsHoles = trustedBytes === imageBytes || (await isLayer(image.directory));
    const data = skipsHoles ? span(0, imageBytes) : await link.during(image.driver.data(image.directory, link.signal));
    const targetState: TargetState = { data, trustedBytes, doneBytes: this.#receipt.doneBytes };
    for (let offset = 0; offset < imageBytes; offset = this.#writtenUpTo) {
      await link.send(encode('map', { offset }));
      const map = decode('ranges', await link.next());
      checkRanges([{ offset, length: map.end - offset }], offset, imageBytes);
      for (const ranges of [map.data, map.changes]) checkRanges(ranges, offset, map.end);
      const plan = planOf(offset, map, targetState);
      const unchanged = without(span(offset, Math.min(map.end, sharedBytes)), map.changes);
      // If a block differs that the source says is unchanged, the two hosts have different data in their base.
      const checkBase = ({ zeros, sent }: BlocksAnswer): void => {
        this.#baseDiffered ||= [...zeros, ...sent].some(
          (block) => block.digest !== undefined && bytesIn(intersect([block], unchanged)) === block.length,
        );
      };
      await this.#requestRanges(plan.samples, plan.samples, checkBase);
      if (isTrusted && this.#baseDiffered) return await this.#distrustBase();
      await link.during(this.#file.zero(plan.zero, link.signal));
      await this.#requestRanges(plan.read, plan.compare, async (answer, blocks) => {
        checkBase(answer);
        const { sent, bytes } = answer;
        await Promise.all([this.#file.write(sent, bytes), this.#receiving.onData?.(sent, bytes)]);
        await this.#file.zero(intersect(answer.zeros, data));
        await this.#advance(endOfAll(blocks));
      });
      await this.#advance(map.end);
    }
    return true;
  }

  /**
   * Compares the next slice of the complete image with the source's, for a limited time. Returns the new comparison
   * record, or undefined if the data differs.
   */
  async #compareSlice(before: Compared): Promise<Compared | undefined> {
    const { compareMs } = this.#receiving;
    const { imageBytes } = this.#facts;
    if (compareMs === undefined) return { ...before, copies: before.copies + 1 };
    const slice = dueSlice(before, imageBytes, Date.now());
    const deadline = performance.now() + compareMs;
    let doneBytes = slice.offset;
    const checkSlice = ({ zeros, sent }: BlocksAnswer, blocks: readonly Block[]): void => {
      this.#baseDiffered ||= zeros.length + sent.length > 0;
      doneBytes = endOfAll(blocks);
    };
    await this.#requestRanges([slice], [slice], checkSlice, () => this.#baseDiffered || performance.now() > deadline);
    if (!this.#baseDiffered) return afterSlice(before, doneBytes, imageBytes, Date.now());
    await this.#distrustBase();
    return undefined;
  }

  /** Removes the base from the receipt, so that no later attempt trusts it either. */
  async #distrustBase(): Promise<false> {
    await this.#syncing;
    this.#receipt = { ...this.#receipt, base: undefined };
    await writeReceipt(this.#receiving.image.directory, this.#receipt);
    return false;
  }

  /** Asks for ranges, with digests for the blocks that touch `compare`, and passes each answer to `take`, until `isOver`. */
  async #requestRanges(
    ranges: readonly ByteRange[],
    compare: readonly ByteRange[],
    take: (answer: BlocksAnswer, blocks: readonly Block[]) => Promise<void> | void,
    isOver?: () => boolean,
  ): Promise<void> {
    const { link } = this.#receiving;
    const unanswered: Block[][] = [];
    // Takes answers until only this many requests are unanswered.
    const receive = async (left: number): Promise<void> => {
      for (const blocks of unanswered.splice(0, Math.max(0, unanswered.length - left))) {
        const answer = decodeBlocks(this.#key, blocks, await link.next());
        this.#sentBytes += answer.bytes.length;
        await take(answer, blocks);
      }
    };
    for (const question of splitIntoReads(ranges)) {
      const blocks = await this.#withDigests(question, compare);
      await link.send(encodeRead(blocks));
      unanswered.push(blocks);
      await receive(READS_IN_FLIGHT - 1);
      if (isOver?.() === true) break;
    }
    await receive(0);
  }

  async #withDigests(blocks: ByteRange[], compare: readonly ByteRange[]): Promise<Block[]> {
    const blocksToCompare = new Set(blocks.filter((block) => intersect([block], compare).length > 0));
    if (blocksToCompare.size === 0) return blocks;
    await this.#file.read([...blocksToCompare], this.#buffer);
    let at = 0;
    return blocks.map((block) => {
      if (!blocksToCompare.has(block)) return block;
      at += block.length;
      return { ...block, digest: keyedDigest(this.#key, this.#buffer.subarray(at - block.length, at)) };
    });
  }

  /** Notes progress. Now and then it starts a sync, which runs while the next data arrives. */
  async #advance(reached: number): Promise<void> {
    this.#writtenUpTo = reached;
    const { sentBytes, atMs } = this.#lastSync;
    if (this.#sentBytes - sentBytes < SYNC_EVERY_BYTES && performance.now() - atMs < SYNC_EVERY_MS) return;
    await this.#receiving.link.during(this.#syncing);
    // Check the free space again: guests and other copies use it too, and the source may not have known how much has
    // changed.
    const mustCheckSpace =
      (this.#receiving.reserveBytes ?? 0) > 0 && this.#sentBytes > sentBytes && reached < this.#facts.imageBytes;
    if (mustCheckSpace) await checkFreeSpace(this.#receiving, 0);
    this.#lastSync = { sentBytes: this.#sentBytes, atMs: performance.now() };
    this.#syncing = this.#sync();
    // Its failure is handled by whoever waits for it next.
    this.#syncing.catch(() => undefined);
  }

  async #flush(): Promise<void> {
    try {
      await this.#file.sync();
    } catch (error) {
      // The kernel may now show data that the disk does not have, so a comparison would prove nothing. Start again.
      await removeReceipt(this.#receiving.image.directory);
      throw error;
    }
  }

  /** Makes the written data durable, and records that progress in the receipt. */
  async #sync(): Promise<void> {
    const doneBytes = this.#writtenUpTo;
    await this.#flush();
    if (doneBytes <= this.#receipt.doneBytes) return;
    this.#receipt = { ...this.#receipt, doneBytes };
    await writeReceipt(this.#receiving.image.directory, this.#receipt);
    await this.#receiving.onDurable(doneBytes);
  }
}
