/** The free memory of a guest, from its balloon or its agent. */
import type { GuestReport } from '@n3x/core/api/guest-routes';
import { z } from 'zod';
import { controlSocket } from '../qmp/process-arguments.ts';
import { Qmp } from '../qmp/qmp.ts';
import type { GuestAgent } from './client.ts';

const QEMU_MS = 500;
/** Older figures of the balloon are from the guest's boot, or from before it hung. */
const FRESH_SECONDS = 60;

/** A figure that the guest has not sent is -1, or 2^64 - 1. */
const bytes = z.int().min(0);
const statsSchema = z.object({
  'last-update': z.number(),
  stats: z.object({ 'stat-total-memory': bytes, 'stat-available-memory': bytes }),
});

/** Needs no agent. Rejects if QEMU is busy or has no balloon. */
export async function memoryByBalloon(pid: number): Promise<GuestReport['memory']> {
  const socket = await controlSocket(pid);
  if (socket === undefined) return undefined;
  using qmp = await Qmp.open(socket, QEMU_MS);
  const said = await qmp.execute('qom-get', { path: '/machine/peripheral/balloon', property: 'guest-stats' });
  const found = statsSchema.safeParse(said).data;
  if (found === undefined || Date.now() / 1000 - found['last-update'] > FRESH_SECONDS) return undefined;
  return { totalBytes: found.stats['stat-total-memory'], freeBytes: found.stats['stat-available-memory'] };
}

/** Needs Linux, and an agent that may read files. */
export async function memoryByAgent(agent: GuestAgent): Promise<GuestReport['memory']> {
  const text = await agent.read('/proc/meminfo');
  const total = /^MemTotal: +(\d{1,12}) kB$/m.exec(text)?.[1];
  const free = /^MemAvailable: +(\d{1,12}) kB$/m.exec(text)?.[1];
  return total && free ? { totalBytes: Number(total) * 1024, freeBytes: Number(free) * 1024 } : undefined;
}
