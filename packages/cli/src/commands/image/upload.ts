/**
 * Uploads a file or a stream to the cluster as a new image. This module only transfers the data. The host checks the
 * content.
 */
import { type FileHandle, open } from 'node:fs/promises';
import { resolve } from 'node:path';
import type { Duplex } from 'node:stream';
import type { ImageView } from '@n3x/core/api/image-routes';
import type { RouteBodyInput } from '@n3x/core/api/routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { UPLOAD_UPGRADE } from '@n3x/core/model/image/image-names';
import type { Context } from '../../invocation/context.ts';
import { Interrupted } from '../../output/error-report.ts';
import { reasonOf } from '../../sdk/errors/file-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { formatBytes } from '../../sdk/texts/memory.ts';
import { startProgress } from '../../terminal/progress.ts';
import { discardImage, waitForImage } from '../../wait/image-wait.ts';

/** Time in ms between two lines of progress. */
const PROGRESS_MS = 200;
const PIECE_BYTES = 1_048_576;

export interface Upload extends Omit<RouteBodyInput<'createImage'>, 'source'> {
  /** The name of the image, with its project. */
  readonly name: string;
  /**
   * The path of a file or device, `-` for standard input, or the bytes. The producer may reuse a chunk's buffer once
   * the next chunk is requested.
   */
  readonly from: string | AsyncIterable<Uint8Array>;
  /** The expected digest of those bytes. */
  readonly sha256?: string | undefined;
  /** `false`: resolve once all bytes are sent. */
  readonly wait?: boolean | undefined;
}

function throwUnreadable(path: string): (cause: unknown) => never {
  return (cause) => {
    throw new N3xError(ERROR_CODES.invalid, `cannot read ${path}: ${reasonOf(cause)}`, { cause });
  };
}

/** Reads a file in chunks that all share one buffer, so that memory use does not depend on the file's size. */
async function* piecesOf(file: FileHandle, path: string): AsyncGenerator<Uint8Array> {
  const buffer = Buffer.allocUnsafe(PIECE_BYTES);
  for (;;) {
    const { bytesRead } = await file.read(buffer, 0, PIECE_BYTES, null).catch(throwUnreadable(path));
    if (bytesRead === 0) return;
    yield buffer.subarray(0, bytesRead);
  }
}

/**
 * Sends each chunk with a 4-byte length before it, and a zero length at the end. Resolves when the host has closed the
 * stream. The host closes it early if it refuses the file, and the image then has the reason.
 */
async function send(stream: Duplex, pieces: AsyncIterable<Uint8Array>, onSent: (bytes: number) => void): Promise<void> {
  const closed = new Promise((resolve) => stream.once('close', resolve));
  for (const event of ['end', 'error']) stream.on(event, () => stream.destroy());
  const write = (piece: Uint8Array) =>
    new Promise((resolve) => {
      const length = Buffer.alloc(4);
      length.writeUInt32BE(piece.length);
      stream.write(length);
      stream.write(piece, resolve);
    });
  const writeAll = async (): Promise<void> => {
    let bytes = 0;
    for await (const piece of pieces) {
      if (stream.destroyed) return;
      if (piece.length > 0) await write(piece);
      bytes += piece.length;
      onSent(bytes);
    }
    stream.write(Buffer.alloc(4));
    await closed;
  };
  if (!stream.resume().destroyed) await Promise.race([closed, writeAll()]);
}

async function upload(
  context: Context,
  { name, from: _, sha256, wait, ...request }: Upload,
  pieces: AsyncIterable<Uint8Array>,
  totalBytes = 0,
): Promise<ImageView> {
  const { client, terminal } = context;
  const params = { name };
  const signal = terminal.interrupted;
  const body = { ...request, source: { type: 'upload', sha256 } } as const;
  const { image } = await context.call('createImage', { params, body });
  if (image.state === 'ready') return image;
  const progress = startProgress(terminal.stderr, context.hidesProgress);
  let lastProgressMs = 0;
  const showProgress = (bytes: number): void => {
    if (performance.now() - lastProgressMs < PROGRESS_MS) return;
    lastProgressMs = performance.now();
    progress.update(`upload of ${name}: ${formatBytes(bytes)}${totalBytes ? ` of ${formatBytes(totalBytes)}` : ''}`);
  };
  try {
    const { stream } = await client.upgrade('openImageUpload', UPLOAD_UPGRADE, { params, signal });
    const stop = (): void => void stream.destroy();
    signal.addEventListener('abort', stop);
    await send(stream, pieces, showProgress).finally(stop);
    signal.removeEventListener('abort', stop);
    signal.throwIfAborted();
  } catch (error) {
    await discardImage(context, image);
    throw signal.aborted ? new Interrupted('stopped the upload', 'nothing of it remains') : error;
  } finally {
    progress.stop();
  }
  // `--timeout` does not count the time for sending.
  context.restartClock();
  return wait === false ? image : await waitForImage(context, image);
}

/** Adds an image, and resolves when it is ready. If the upload breaks or the host refuses the file, no image remains. */
export async function uploadImage(context: Context, imageUpload: Upload): Promise<ImageView> {
  const { from } = imageUpload;
  if (typeof from !== 'string') return await upload(context, imageUpload, from);
  if (from === '-') return await upload(context, imageUpload, context.terminal.stdin);
  await using file = await open(resolve(context.terminal.cwd, from), 'r').catch(throwUnreadable(from));
  const found = await file.stat();
  if (found.isDirectory()) throw new UsageError(`${from} is a directory: name the file of an image`);
  if (found.isFile() && found.size === 0) throw new UsageError(`${from} is empty: name the file of an image`);
  return await upload(context, imageUpload, piecesOf(file, from), found.size);
}
