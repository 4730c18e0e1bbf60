/**
 * Reads and writes a snapshot's data map: a file in its directory that lists the byte ranges with data. Without a map,
 * LVM or ZFS has to scan the whole device. The map of a base snapshot plus the changes since then give a new map
 * without a scan. A missing or damaged map only costs the time of a scan.
 */
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import { z } from 'zod';
import { replaceFile } from '../../../../base/atomic-file.ts';
import { readFile } from '../../../../base/disk.ts';
import { errorCode } from '../../../../base/files.ts';
import type { ByteRange } from '../pool-driver.ts';
import { coarsen } from './range-list.ts';

/** Name of the map in its directory. */
export const MAP_FILE = 'data-map.json.gz';
/**
 * Maximum number of ranges in a map. A map must stay small, because one is written for each replica. Beyond this
 * number, the shortest holes count as data.
 */
export const MAP_RANGES_MAX = 250_000;

const mapSchema = z.object({
  format: z.literal(1),
  device: z.string(),
  /** The lengths of holes and of data in turn, in bytes. */
  runs: z.array(z.int().nonnegative()),
});

/**
 * Returns the ranges of the snapshot `device` that may hold data. Undefined unless the directory has an intact map of
 * it.
 */
export async function readMap(directory: string, device: string): Promise<ByteRange[] | undefined> {
  const packed = await readFile(join(directory, MAP_FILE)).catch(ignoreDiskError);
  // The checksum of gzip finds damage.
  const map = await (packed && parse(packed).catch(() => undefined));
  if (map?.device !== device) return undefined;
  const ranges: ByteRange[] = [];
  let offset = 0;
  for (const [at, length] of map.runs.entries()) {
    if (at % 2 === 1) ranges.push({ offset, length });
    offset += length;
  }
  return ranges;
}

/** Stores the map of a snapshot, and ignores errors of the disk. Nobody may write to `device` ever again. */
export async function writeMap(directory: string, device: string, ranges: readonly ByteRange[]): Promise<void> {
  const runs: number[] = [];
  let end = 0;
  for (const { offset, length } of coarsen(ranges, MAP_RANGES_MAX)) {
    runs.push(offset - end, length);
    end = offset + length;
  }
  const packed = await promisify(gzip)(JSON.stringify({ format: 1, device, runs }), { level: 1 });
  await replaceFile(join(directory, MAP_FILE), 0o644, async (file) => {
    await file.writeFile(packed);
    await file.sync();
  }).catch(ignoreDiskError);
}

async function parse(packed: Buffer): Promise<z.infer<typeof mapSchema>> {
  const text = await promisify(gunzip)(packed, { maxOutputLength: 40 * MAP_RANGES_MAX });
  return mapSchema.parse(JSON.parse(text.toString()));
}

/**
 * Swallows system errors and rethrows all others. A volume must be able to move off a full or failing disk, and the
 * pool's polls report the disk's condition.
 */
function ignoreDiskError(error: unknown): undefined {
  if (errorCode(error) === undefined) throw error;
}
