/** In an exported file, the data of a folder is an archive of GNU tar. It is cut into pieces like an image (archive.ts). */

import { once } from 'node:events';
import { PassThrough } from 'node:stream';
import { confine } from '../drivers/storage/folders/confine.ts';
import { runCopy } from '../drivers/storage/folders/tools.ts';
import type { PooledImage } from '../drivers/storage/pools/snapshot-images.ts';
import { outputOf } from './program-output.ts';

const KEEPING_ALL = ['--numeric-owner', '--xattrs', '--xattrs-include=*'] as const;

/** Yields the archive of a folder, in pieces of up to `pieceBytes`. It rejects at the end unless they show one moment. */
export async function* archiveOf(
  folder: NonNullable<PooledImage['folder']>,
  pieceBytes: number,
): AsyncGenerator<Buffer> {
  await using confined = await confine({ source: await folder.source() });
  const argv = [
    'tar',
    '--create',
    '--file=-',
    '--format=posix',
    '--sparse',
    '--warning=no-file-ignored',
    ...KEEPING_ALL,
    '.',
  ] as const;
  const isLive = folder.isChanging === true;
  const packed = outputOf((output, signal) => runCopy(argv, { output, within: confined.source, signal, isLive }));
  let chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of packed) {
    if (bytes + chunk.length > pieceBytes) {
      yield Buffer.concat(chunks);
      chunks = [];
      bytes = 0;
    }
    chunks.push(chunk);
    bytes += chunk.length;
  }
  await folder.confirm();
  yield Buffer.concat(chunks);
}

/** Unpacks an archive into the empty folder of a new volume. Nothing in it can write elsewhere. */
export class FolderUnpacker implements AsyncDisposable {
  readonly #input = new PassThrough();
  readonly #ended = new AbortController();
  readonly #unpacking: Promise<unknown>;

  /** `files` is the folder. */
  constructor(files: string) {
    this.#unpacking = this.#unpack(files).finally(() => this.#input.destroy());
    void Promise.allSettled([this.#unpacking]);
  }

  async #unpack(files: string): Promise<void> {
    await using confined = await confine({ writable: files });
    const argv = [
      'tar',
      '--extract',
      '--file=-',
      '--ignore-zeros',
      '--same-owner',
      '--same-permissions',
      '--warning=no-timestamp',
      ...KEEPING_ALL,
    ] as const;
    await runCopy(argv, { input: this.#input, within: confined.writable(files), signal: this.#ended.signal });
  }

  /** Rejects if tar has failed. */
  async write(data: Buffer): Promise<void> {
    if (this.#input.destroyed) await this.#unpacking;
    else if (!this.#input.write(Buffer.from(data))) await Promise.race([once(this.#input, 'drain'), this.#unpacking]);
  }

  /** Resolves once all is unpacked. */
  async finish(): Promise<void> {
    this.#input.end();
    await this.#unpacking;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#ended.abort();
    await Promise.allSettled([this.#unpacking]);
  }
}
