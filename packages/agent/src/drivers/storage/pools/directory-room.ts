/** Checks the free space in a directory, whatever the reserve of a pool there is. */
import { statfs } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';

/** Free bytes that a copy leaves on a file system outside of the pools. */
const SPARED_BYTES = 64 * 1_048_576;

/** Rejects with `DiskFull` unless the file system of a directory can take `bytes`. */
export async function requireRoomIn(directory: string, bytes: number, what: string): Promise<void> {
  const { bavail, bsize } = await statfs(directory);
  if (bavail * bsize >= bytes + SPARED_BYTES) return;
  const sizes = `${Math.ceil((bytes + SPARED_BYTES) / 1_048_576)} MiB, and ${directory} has ${Math.floor((bavail * bsize) / 1_048_576)} MiB free`;
  throw new DriverFailure('DiskFull', `${what} needs ${sizes}: make room there`, true);
}
