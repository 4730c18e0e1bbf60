/** Figures from the operating system. The functions reject with its errors. */

import { join } from 'node:path';
import { readdir, stat } from '../../base/disk.ts';
import type { Families } from './exposition.ts';

/** Answers that come together wake the event loop only once. */
const STATS_AT_ONCE = 8;

/** Bytes of the files in a directory. */
export async function directoryBytes(path: string): Promise<number> {
  let bytes = 0;
  const names = await readdir(path);
  // A compaction may delete a file meanwhile.
  const sizeOf = async (name: string) => (await stat(join(path, name)).catch(() => undefined))?.size ?? 0;
  while (names.length > 0) {
    for (const size of await Promise.all(names.splice(0, STATS_AT_ONCE).map(sizeOf))) bytes += size;
  }
  return bytes;
}

/** Open file descriptors of this process. The descriptor for listing them does not count. */
export async function openFiles(): Promise<number> {
  return (await readdir('/proc/self/fd')).length - 1;
}

/** The figures of this process. */
export function processFigures(files: number | undefined): Families {
  const { user, system } = process.cpuUsage();
  return [
    ['process_cpu_seconds_total', (user + system) / 1e6],
    ['process_resident_memory_bytes', process.memoryUsage.rss()],
    ['process_open_fds', files],
    ['process_start_time_seconds', Math.round(performance.timeOrigin / 1000)],
  ];
}
