/**
 * Fills the directory of an image: from its source, from a snapshot, from a backup, or from another host. It is loaded
 * on first use, which most daemons never reach.
 */
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import type { ImageContent, ImageProgress } from '@n3x/core/model/image/image';
import { catalogueEntry } from '@n3x/core/model/image/image-catalogue';
import { storedMib } from '@n3x/core/model/image/image-names';
import type { ImageAction } from '@n3x/core/ports/images';
import type { JournalPort } from '@n3x/core/ports/journal';
import { mkdir, rename, rm, statfs } from '../../../base/disk.ts';
import { exec } from '../../../base/exec.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { CopyLink, requirePoolSpace, type VolumeSource } from '../copy/copy-link.ts';
import { readReceipt, removeReceipt } from '../copy/copy-receipt.ts';
import { logReceived, receiveRanges } from '../copy/range-receiver.ts';
import { DirectoryPool } from '../pools/directory-pool.ts';
import { IMAGE_FILE, usableFreeBytes } from '../pools/pool-driver.ts';
import type { PooledImage, SnapshotImages } from '../pools/snapshot-images.ts';
import { copyData, ImageDigest, measureImage, type OnRead } from './image-data.ts';
import { type ImagePlace, type ImageSink, INTAKE } from './image-store.ts';
import { convertImage } from './intake/convert.ts';
import { download } from './intake/download.ts';
import { receiveUpload } from './upload.ts';

const MIB = 1_048_576;
/** Bytes of the source between two checks of the free space. */
const SPACE_CHECK_BYTES = 16 * MIB;
/**
 * The same interval for a copy between volumes. It is longer, because a block pool runs a program to get its free
 * space.
 */
const COPY_SPACE_CHECK_BYTES = 64 * MIB;

type MakeAction = Extract<ImageAction, { type: 'make' }>;
/** An image that arrives as a file. */
type FromFile = MakeAction & { readonly source: { readonly type: 'url' | 'catalogue' | 'upload' } };

/** What every way of filling an image needs. */
export interface Work {
  readonly place: ImagePlace;
  /** Bytes that must stay free for the guests. */
  readonly reserveBytes: number;
  readonly signal: AbortSignal;
  readonly onProgress: (progress: ImageProgress) => void;
}

/**
 * Rejects with `DiskFull` unless the image's directory has enough free space. With a block pool, that directory is on a
 * different disk from the pool's volumes.
 */
async function checkFreeSpace({ place, reserveBytes }: Work, bytes: number): Promise<void> {
  const { bavail, bsize } = await statfs(place.directory);
  const pool = place.driver instanceof DirectoryPool ? place.pool : `${place.pool}'s directory`;
  requirePoolSpace('the image', pool, bavail * bsize, Math.max(1, bytes), reserveBytes);
}

/** Returns the URL of a download, and its checksum or the URL of a file with checksums. */
function addressOf(source: Extract<MakeAction['source'], { type: 'url' | 'catalogue' }>) {
  if (source.type === 'url')
    return { url: source.url, checksum: source.sha256 ? { sha256: source.sha256 } : undefined };
  const entry = catalogueEntry(source.entry);
  if (entry !== undefined) return { url: entry.url, checksum: { sumsUrl: entry.sumsUrl } };
  throw new DriverFailure('Unsupported', `the catalogue has no ${source.entry}: upgrade n3x there`, true);
}

/**
 * Downloads the source or receives its upload into a file, and resolves with its SHA-256. It aborts before it would use
 * the space that is reserved for guests.
 */
async function takeSource(work: Work, action: FromFile, to: string, client: AwaitUpload): Promise<string> {
  const { source, limitMib } = action;
  const diskFull = new AbortController();
  const signal = AbortSignal.any([work.signal, diskFull.signal]);
  const limitBytes = limitMib * MIB;
  let checkedBytes = Number.NEGATIVE_INFINITY;
  const onProgress = (bytes: number, totalBytes?: number): void => {
    const step = source.type === 'upload' ? 'uploading' : 'downloading';
    work.onProgress({ step, bytes, ...(totalBytes === undefined ? {} : { totalBytes }) });
    if (Math.abs(bytes - checkedBytes) < SPACE_CHECK_BYTES) return;
    checkedBytes = bytes;
    checkFreeSpace(work, (totalBytes ?? bytes) - bytes).catch((error: unknown) => diskFull.abort(error));
  };
  try {
    const common = { to, limitBytes, onProgress };
    if (source.type !== 'upload') return (await download({ ...common, ...addressOf(source), signal })).sha256;
    return await receiveUpload({ ...common, input: await client(signal), sha256: source.sha256 });
  } catch (error) {
    if (!diskFull.signal.aborted) throw error;
    await rm(to, { force: true });
    throw diskFull.signal.reason;
  }
}

/** Waits for the client of an upload, and returns its stream. The signal aborts that stream. */
type AwaitUpload = (signal: AbortSignal) => Promise<Readable>;

/**
 * Copies a volume into the image. Guests and other copies also fill the pool meanwhile, so it aborts when only the
 * guests' reserve is left.
 */
async function copyWithinReserve(work: Work, from: PooledImage, bytes: number, onRead: OnRead): Promise<void> {
  const { place, reserveBytes } = work;
  const diskFull = new AbortController();
  let checkedBytes = 0;
  await copyData(from, place, bytes, AbortSignal.any([work.signal, diskFull.signal]), (offset) => {
    onRead(offset);
    if (offset - checkedBytes < COPY_SPACE_CHECK_BYTES) return;
    checkedBytes = offset;
    usableFreeBytes(place.driver)
      .then((freeBytes) => requirePoolSpace('the image', place.pool, freeBytes, 1, reserveBytes))
      .catch((error: unknown) => diskFull.abort(error));
  });
}

/**
 * Makes the image from a snapshot of a volume. A guest wrote these bytes, so no program may interpret them. After a
 * failure, no copy stays in the pool.
 */
async function fromSnapshot(work: Work, part: PooledImage | undefined): Promise<ImageContent> {
  const { place, signal, reserveBytes } = work;
  const { driver, directory, pool } = place;
  const size = await part?.driver.size(part.directory);
  if (part === undefined || size === undefined)
    throw new DriverFailure('VolumeMissing', 'its snapshot is not on the disks of this host', true);
  const { bytes } = size;
  const isClone = part.driver === driver && (await driver.abilities()).snapshots === 'instant';
  // The progress covers one pass for the digest and, without a clone, another one for the copy.
  const passes = isClone ? 1 : 2;
  const progressInPass = (pass: number) => (offset: number) =>
    work.onProgress({ step: 'copying', bytes: Math.floor((pass * bytes + offset) / passes), totalBytes: bytes });
  await driver.remove(directory);
  const measured = await measureImage(part, bytes, signal, progressInPass(0));
  const storedBytes = storedMib(bytes) * MIB;
  // A clone takes no space until the guest overwrites its blocks.
  requirePoolSpace(
    'the image',
    pool,
    await usableFreeBytes(driver),
    isClone ? 1 : measured.usedMib * MIB,
    reserveBytes,
  );
  try {
    if (isClone) {
      await driver.clone({ from: part.directory, to: directory });
      await driver.grow(directory, storedBytes);
    } else {
      await driver.create(directory, storedBytes);
      await copyWithinReserve(work, part, bytes, progressInPass(1));
    }
  } catch (error) {
    await driver.remove(directory);
    throw error;
  }
  return { type: 'disk', format: 'raw', bytes, ...measured, sha256: measured.digest };
}

/** Makes the image from its source. After a failure, the part of a download stays for the next attempt. */
export async function makeImage(
  work: Work,
  action: MakeAction,
  snapshots: Pick<SnapshotImages, 'part'>,
  client: AwaitUpload,
): Promise<ImageContent> {
  const { source } = action;
  if (source.type === 'snapshot') return await fromSnapshot(work, await snapshots.part(source));
  return await fromFile(work, { ...action, source }, client);
}

/** Makes the image from a download or an upload: receives the file, converts it to a raw image, and stores that. */
async function fromFile(work: Work, action: FromFile, client: AwaitUpload): Promise<ImageContent> {
  const { place, signal, reserveBytes } = work;
  const { driver, directory, pool } = place;
  const intake = join(directory, INTAKE);
  const input = join(intake, 'source');
  const isDirectoryPool = driver instanceof DirectoryPool;
  // Create an empty image only for its side effect: it sets the file system flags for images on the directory, and the
  // converted file inherits them.
  if (isDirectoryPool) await driver.create(directory, 0);
  await mkdir(intake, { recursive: true, mode: 0o700 });
  const sha256 = await takeSource(work, action, input, client);
  work.onProgress({ step: 'converting', bytes: 0 });
  const { path, ...found } = await convertImage({
    input,
    directory: intake,
    format: action.format,
    limitBytes: action.limitMib * MIB,
    signal,
    checkRoom: (bytes) => checkFreeSpace(work, bytes),
  });
  // In a directory pool, the converted file becomes the image. For any other pool, it is copied from the intake folder.
  const raw = isDirectoryPool ? place : { directory: intake, driver: new DirectoryPool(intake, exec) };
  await rename(path, join(raw.directory, IMAGE_FILE));
  const measured = await measureImage(raw, found.bytes, signal);
  const storedBytes = storedMib(found.bytes) * MIB;
  if (isDirectoryPool) await driver.grow(directory, storedBytes);
  else {
    requirePoolSpace('the image', pool, await usableFreeBytes(driver), measured.usedMib * MIB, reserveBytes);
    await driver.create(directory, storedBytes);
    await copyData(raw, place, found.bytes, signal);
  }
  await rm(intake, { recursive: true });
  return { ...found, ...measured, sha256 };
}

/** Copies the image from a host, and compares its digest. The next attempt continues a copy that has broken off. */
export async function fetchImage(
  { place, signal, reserveBytes, onProgress }: Work,
  content: ImageContent,
  source: VolumeSource,
  journal: JournalPort,
): Promise<ImageContent> {
  const { id, pool, driver, directory } = place;
  // This host may once have begun the download.
  await rm(join(directory, INTAKE), { recursive: true, force: true });
  const onDurable = async (bytes: number) => onProgress({ step: 'copying', bytes, totalBytes: content.bytes });
  const began = performance.now();
  // A resumed copy receives only part of the data, so its digest comes from reading the image at the end.
  const streamingDigest = (await readReceipt(directory)) === undefined ? new ImageDigest(content.bytes) : undefined;
  const onData = streamingDigest?.add.bind(streamingDigest);
  const received = await CopyLink.use(`image ${id}`, { source, signal }, (link) =>
    receiveRanges({ link, image: place, pool, reserveBytes, onDurable, onData, wanted: { imageId: id }, trustMs: 0 }),
  );
  const isRight =
    received.imageBytes >= content.bytes &&
    (await (streamingDigest?.end() ?? measureImage(place, content.bytes, signal))).digest === content.digest;
  if (!isRight) {
    await removeReceipt(directory);
    await driver.remove(directory);
    const message = `its copy from host ${source.name} has a different digest: check the disks of both hosts`;
    throw new DriverFailure('ChecksumMismatch', message, true);
  }
  logReceived(journal, { image: id, from: source.name }, received, began);
  return content;
}

/** Lets `read` write the image from a backup, and compares its digest. After a failure, no data stays in the pool. */
export async function restoreImage(
  { place, signal, reserveBytes, onProgress }: Work,
  { bytes, usedMib, digest }: ImageContent,
  read: (sink: ImageSink) => Promise<void>,
): Promise<void> {
  const { pool, driver, directory } = place;
  await removeReceipt(directory);
  await driver.remove(directory);
  requirePoolSpace('the image', pool, await usableFreeBytes(driver), usedMib * MIB, reserveBytes);
  const storedBytes = storedMib(bytes) * MIB;
  const onWritten = (offset: number): void => onProgress({ step: 'downloading', bytes: offset, totalBytes: bytes });
  try {
    await driver.create(directory, storedBytes);
    await read({ path: await driver.open(directory), bytes: storedBytes, signal, onWritten });
    if ((await measureImage(place, bytes, signal)).digest !== digest)
      throw new DriverFailure(
        'ChecksumMismatch',
        'its backup has a different digest: run `n3xctl backup verify`',
        true,
      );
  } catch (error) {
    await driver.remove(directory);
    throw error;
  }
}
