/**
 * Reads and writes an image's record: the file in its directory that names its block device. The record is durable
 * before the device exists, so a crash cannot leak a device.
 */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { z } from 'zod';
import { writeFileAtomically } from '../../../../base/atomic-file.ts';
import { readFile } from '../../../../base/disk.ts';
import { DriverFailure } from '../../../../base/failure.ts';
import { isMissing } from '../../../../base/files.ts';
import { DEVICE_NAME } from './device-store.ts';

/** Name of the record in its directory. */
export const RECORD_FILE = 'device.json';

const recordSchema = z.object({
  format: z.literal(1),
  /** The type of the store: `lvm-thin` or `zfs`. */
  backend: z.string(),
  /** The store's name: `GROUP/POOL` in LVM, or a dataset in ZFS. */
  place: z.string(),
  // The runners' user can write to the directory, and must not lead n3xd to the host's own devices.
  name: z.string().regex(DEVICE_NAME),
});
/** Which device an image is, and which store has it. */
export type DeviceRecord = z.infer<typeof recordSchema>;

/** A name that no device has had. */
export function newDeviceName(): string {
  return `n3x_${randomBytes(8).toString('hex')}`;
}

/** Writes the record of a directory. Durable when it resolves. */
export function writeRecord(directory: string, record: Omit<DeviceRecord, 'format'>): Promise<void> {
  return writeFileAtomically(join(directory, RECORD_FILE), `${JSON.stringify({ format: 1, ...record })}\n`, 0o644);
}

/** The record of a directory, or undefined when it has none. Rejects when the record is damaged. */
export async function readRecord(directory: string): Promise<DeviceRecord | undefined> {
  const file = join(directory, RECORD_FILE);
  try {
    return recordSchema.parse(JSON.parse(await readFile(file, 'utf8')));
  } catch (error) {
    if (isMissing(error)) return undefined;
    if (!(error instanceof SyntaxError || error instanceof z.ZodError)) throw error;
    throw new DriverFailure('HostError', `${file} is damaged: see docs/guides/block-pools.md`, true, error);
  }
}
