/** The clock of leases and of the fencing watchdog. */

import { uptime } from 'node:os';
import { readFile } from './disk.ts';

/**
 * Time in ms since boot, including the time when the machine sleeps. The resolution is 10 ms, because Node reads it
 * from `/proc/uptime`.
 */
export function bootMs(): number {
  return uptime() * 1000;
}

/** Id of this boot. Times from {@link bootMs} are valid only within it. */
export async function bootId(): Promise<string> {
  return (await readFile('/proc/sys/kernel/random/boot_id', 'utf8')).trim();
}
