/** Turns a downloaded or uploaded file into a sparse raw image. */

import { join } from 'node:path';
import type { NixSystem } from '@n3x/core/model/names';
import { sizeText } from '@n3x/core/model/quantity';
import { chmod, mkdir, rename, rm, stat, truncate } from '../../../../base/disk.ts';
import { hasCode } from '../../../../base/files.ts';
import { type Content, SECTOR, withContent } from './file-bytes.ts';
import { checkHeader, type DiskFormat, type FileFormat, formatOf, PACKINGS, type Packing } from './formats.ts';
import { impliedBytes, systemOf } from './layout.ts';
import { diskOfOva } from './ova.ts';
import { convertToRaw } from './qemu-img.ts';
import { asFailure, damaged, refused, tooLarge } from './refusals.ts';
import { type Bounds, copySparse, unpack } from './unpack.ts';

/** Maximum number of nested containers. A compressed OVA with a compressed disk has three. */
const LAYERS_MAX = 3;

/** What to convert. */
export interface Conversion extends Bounds {
  /** A sparse file, which may be in `directory`. It is gone afterwards, also after a failure. */
  readonly input: string;
  /**
   * The directory for the work and the result. Only one conversion may use it at a time. The remains of an interrupted
   * one are removed.
   */
  readonly directory: string;
  /** Takes the bytes as a disk, whatever they look like: a guest can write any header to its disk. Nothing is unpacked. */
  readonly format?: 'raw' | undefined;
}

/** A raw image. The file's content is synced to disk, but the caller must sync its directory. */
export interface Converted {
  readonly path: string;
  readonly type: 'disk' | 'iso';
  /** What the input was, without its compression. */
  readonly format: DiskFormat | 'ova' | 'iso' | 'raw';
  /** Size with the holes. */
  readonly bytes: number;
  /** The architecture, if the image shows it. */
  readonly system?: NixSystem;
}

/**
 * Converts the input to `image.raw` in the directory, and leaves no other file. A failure rejects with a
 * `DriverFailure`, and leaves no file at all.
 */
export async function convertImage(job: Conversion): Promise<Converted> {
  const workDirectory = join(job.directory, 'converting');
  const path = join(job.directory, 'image.raw');
  const remove = (one: string) => rm(one, { recursive: true, force: true });
  try {
    await remove(workDirectory);
    await mkdir(job.directory, { recursive: true });
    await mkdir(workDirectory, { mode: 0o700 });
    const file = join(workDirectory, 'image');
    await rename(job.input, file).catch(async (error: unknown) => {
      if (!hasCode(error, 'EXDEV')) throw error;
      await copySparse(job.input, file, job);
      await rm(job.input);
    });
    const found = await makeRaw(file, job);
    const facts = await withContent(file, async (content) => {
      if (content.size === 0) throw refused('the image is empty: check its URL or path');
      await content.file.sync();
      const system = await systemOf(content, found.type);
      if (system !== 'riscv64-linux') return { bytes: content.size, ...(system === undefined ? {} : { system }) };
      // A disk that is taken as raw is never refused for its content. It gets no architecture.
      if (job.format === 'raw') return { bytes: content.size };
      throw refused('the image is for riscv64, on which n3x does not run: use the image for x86_64');
    });
    job.signal.throwIfAborted();
    await chmod(file, 0o600);
    await rename(file, path);
    await remove(workDirectory);
    return { path, ...found, ...facts };
  } catch (error) {
    // Errors of the clean-up are ignored: on a broken disk it fails too, and the first error says more.
    await Promise.allSettled([remove(workDirectory), remove(path), rm(job.input, { force: true })]);
    throw asFailure(error, job.signal);
  }
}

function isPacking(format: FileFormat): format is Packing {
  return PACKINGS.some((one) => one === format);
}

/**
 * Unpacks and converts the file to raw. Each step replaces the file, so that at most two forms of it take disk space.
 */
async function makeRaw(file: string, job: Conversion): Promise<Pick<Converted, 'type' | 'format'>> {
  const next = `${file}.next`;
  const layers: FileFormat[] = [];
  let format: FileFormat = job.format ?? (await withContent(file, formatOf));
  while (format === 'ova' || isPacking(format)) {
    if (layers.push(format) > LAYERS_MAX)
      throw refused('the image has too many layers of compression: unpack it first');
    if (format === 'ova') await copySparse(file, next, job, await withContent(file, diskOfOva));
    else await unpack(format, file, next, job);
    await rename(next, file);
    format = await withContent(file, formatOf);
  }
  const innerFormat = format;
  const type = innerFormat === 'iso' ? 'iso' : 'disk';
  if (innerFormat === 'raw' || innerFormat === 'iso' || innerFormat === 'fixed-vhd') {
    const bytes = (await stat(file)).size - (innerFormat === 'fixed-vhd' ? SECTOR : 0);
    if (bytes > job.limitBytes) throw tooLarge(job.limitBytes, bytes);
    await truncate(file, bytes);
    if (job.format === undefined) await withContent(file, (content) => assertComplete(content, type));
  } else {
    await withContent(file, (content) => checkHeader(content, innerFormat, job.limitBytes));
    await convertToRaw(innerFormat, file, next, job);
    await rename(next, file);
  }
  if (layers.includes('ova')) return { type, format: 'ova' };
  return { type, format: innerFormat === 'fixed-vhd' ? 'vhd' : innerFormat };
}

/** Throws if the file is shorter than its own tables say, or if a disk ends within a sector. */
async function assertComplete(content: Content, type: Converted['type']): Promise<void> {
  const missingBytes = (await impliedBytes(content, type)) - content.size;
  if (missingBytes > 0)
    throw damaged(`it lacks ${sizeText(missingBytes)} of its ${type === 'iso' ? 'files' : 'partitions'}`);
  if (type === 'disk' && content.size % SECTOR !== 0) {
    throw refused('the file has no known format, and ends within a sector: check that it is a whole disk image');
  }
}
