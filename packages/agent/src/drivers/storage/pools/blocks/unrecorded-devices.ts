/**
 * Finds devices that are named like those of n3x, but that no record refers to. A record is the file in an image's
 * directory that names its device.
 */
import { join } from 'node:path';
import { firstFew } from '@n3x/core/base/first-few';
import { roughSizeMib } from '@n3x/core/model/quantity';
import { lstat } from '../../../../base/disk.ts';
import { namesIn, unlessMissing } from '../../../../base/files.ts';
import { readRecord } from './device-record.ts';
import { DEVICE_NAME, type DeviceStore } from './device-store.ts';

const MIB = 1_048_576;
/** The deepest record is that of a snapshot's volume, in `snapshots/ID/UID`. */
const DEPTH_MAX = 3;

/** Returns the device names of all records below a directory. */
async function recordedBelow(directory: string, depth = 0): Promise<string[]> {
  const record = await readRecord(directory);
  if (record !== undefined || depth === DEPTH_MAX) return record === undefined ? [] : [record.name];
  const names: string[] = [];
  for (const name of await namesIn(directory)) {
    const path = join(directory, name);
    if ((await unlessMissing(lstat(path)))?.isDirectory()) names.push(...(await recordedBelow(path, depth + 1)));
  }
  return names;
}

/**
 * Returns a message that names the unrecorded devices, or undefined when there are none. Rejects when a record cannot
 * be read.
 */
export async function unrecordedDevices(store: DeviceStore, path: string): Promise<string | undefined> {
  let names = [...(await store.sizes()).keys()].filter((name) => DEVICE_NAME.test(name));
  // Walk up to three times, because a walk can miss a directory that is renamed meanwhile.
  for (let walks = 0; walks < 3 && names.length > 0; walks++) {
    const recorded = new Set(await recordedBelow(path));
    names = names.filter((name) => !recorded.has(name));
  }
  if (names.length === 0) return undefined;
  // List the devices again. A device is removed before its record, so one that was removed meanwhile would look
  // unrecorded.
  const unrecorded = [...(await store.sizes())].filter(([name]) => names.includes(name));
  if (unrecorded.length === 0) return undefined;
  const size = roughSizeMib(Math.ceil(unrecorded.reduce((sum, [, { usedBytes }]) => sum + usedBytes, 0) / MIB));
  const which = firstFew(unrecorded.map(([name]) => name).sort(), 2);
  return `n3x has no record of ${which} in ${store.place}, with ${size} of data. A lost directory may have held it: see docs/reference/pool-health.md#kept-space`;
}
