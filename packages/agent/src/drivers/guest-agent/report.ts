/** Builds a guest's report about itself, for display: system, addresses, memory, file systems and ssh keys. */
import { isIP } from 'node:net';
import { GUEST_LIST_MAX, type GuestReport } from '@n3x/core/api/guest-routes';
import { type KeySettings, wantedKeys } from '@n3x/core/model/vm/guest-keys';
import { bootOf } from '@n3x/core/model/vm/vm';
import { z } from 'zod';
import { controlSocket } from '../qmp/process-arguments.ts';
import { Qmp } from '../qmp/qmp.ts';
import { AgentFailure, type GuestAgent, unlessRefused } from './client.ts';
import { readClock } from './clock.ts';
import { judgeLogin, type KeysResult, readRootKeys, shownKeys } from './keys.ts';
import { type GuestProcess, withAgent } from './port.ts';

const QEMU_TIMEOUT_MS = 500;
/** Maximum age of the balloon's statistics. Older ones date from the guest's boot, or from before it hung. */
const MAX_STATS_AGE_SECONDS = 60;

/** QEMU reports a value that the guest has not sent as -1, or 2^64 - 1. This schema rejects both. */
const bytes = z.int().min(0);
const statsSchema = z.object({
  'last-update': z.number(),
  stats: z.object({ 'stat-total-memory': bytes, 'stat-available-memory': bytes }),
});

/**
 * Reads a guest's memory usage from its balloon device, which needs no agent. Rejects if QEMU is busy or has no
 * balloon.
 */
export async function memoryByBalloon(pid: number): Promise<GuestReport['memory']> {
  const socket = await controlSocket(pid);
  if (socket === undefined) return undefined;
  using qmp = await Qmp.open(socket, QEMU_TIMEOUT_MS);
  const answer = await qmp.execute('qom-get', { path: '/machine/peripheral/balloon', property: 'guest-stats' });
  const found = statsSchema.safeParse(answer).data;
  if (found === undefined || Date.now() / 1000 - found['last-update'] > MAX_STATS_AGE_SECONDS) return undefined;
  return { totalBytes: found.stats['stat-total-memory'], freeBytes: found.stats['stat-available-memory'] };
}

/** Reads a guest's memory usage from /proc/meminfo. Needs Linux, and an agent that may read files. */
async function memoryByAgent(agent: GuestAgent): Promise<GuestReport['memory']> {
  const text = await agent.read('/proc/meminfo');
  const total = /^MemTotal: +(\d{1,12}) kB$/m.exec(text)?.[1];
  const free = /^MemAvailable: +(\d{1,12}) kB$/m.exec(text)?.[1];
  return total && free ? { totalBytes: Number(total) * 1024, freeBytes: Number(free) * 1024 } : undefined;
}

/** Time in ms that a guest has for all answers. */
export const REPORT_TIMEOUT_MS = 4000;

const LOCAL_ADDRESS = /^(?:127\.|169\.254\.|::1$|fe80:)/i;
/** File systems of these types are always full, so the report omits them. */
const READ_ONLY_TYPES = ['squashfs', 'erofs', 'iso9660', 'udf', 'cdfs'];

async function readAddresses(agent: GuestAgent): Promise<GuestReport['addresses']> {
  return (await agent.execute('guest-network-get-interfaces'))
    .flatMap(({ name, 'ip-addresses': all = [] }) =>
      all.map((one) => ({ link: name, address: one['ip-address'], prefix: one.prefix })),
    )
    .filter(({ address }) => isIP(address) !== 0 && !LOCAL_ADDRESS.test(address))
    .slice(0, GUEST_LIST_MAX);
}

async function readFileSystems(agent: GuestAgent): Promise<GuestReport['fileSystems']> {
  return (await agent.execute('guest-get-fsinfo'))
    .flatMap(({ mountpoint: mountPoint, type, 'total-bytes': totalBytes, 'used-bytes': used }) => {
      if (totalBytes === undefined || used === undefined || READ_ONLY_TYPES.includes(type.toLowerCase())) return [];
      return { mountPoint, type, totalBytes, freeBytes: Math.max(0, totalBytes - used) };
    })
    .sort((a, b) => a.mountPoint.length - b.mountPoint.length)
    .slice(0, GUEST_LIST_MAX);
}

/**
 * Collects a guest's report. Never rejects: after a failure, the report has the problem and the answers received so
 * far. `keys` returns the result of the last attempt to set the guest's ssh keys.
 */
export async function askGuest(guest: GuestProcess, vm: KeySettings, keys: () => KeysResult): Promise<GuestReport> {
  const deadline = performance.now() + REPORT_TIMEOUT_MS;
  const isImageBased = bootOf(vm.spec.source) !== undefined;
  const report: GuestReport = { memory: await memoryByBalloon(guest.pid).catch(() => undefined) };
  let rootKeys: string[] | undefined;
  await withAgent(guest, deadline - performance.now(), async (agent) => {
    report.agentVersion = (await unlessRefused(agent.execute('guest-info')))?.version;
    if ((await unlessRefused(agent.execute('guest-fsfreeze-status'))) === 'frozen') throw new AgentFailure('Busy');
    const os = await unlessRefused(agent.execute('guest-get-osinfo'));
    report.system = os?.['pretty-name'];
    report.kernel = os?.['kernel-release'];
    report.hostName = (await unlessRefused(agent.execute('guest-get-host-name')))?.['host-name'];
    report.addresses = await unlessRefused(readAddresses(agent));
    const clock = await unlessRefused(readClock(agent));
    report.clockOffsetMs = clock && Math.round(clock.offsetMs);
    report.memory ??= await unlessRefused(memoryByAgent(agent));
    // These come last, because they wait for the guest's disks.
    rootKeys = await readRootKeys(agent, !isImageBased);
    report.fileSystems = await unlessRefused(readFileSystems(agent));
  }).catch((error: unknown) => {
    const { code, message } = error instanceof AgentFailure ? error : new AgentFailure('NoAnswer');
    report.problem = { code, message };
  });
  const wanted = wantedKeys(vm);
  report.rootKeys = rootKeys && shownKeys(rootKeys, wanted);
  if (isImageBased && wanted.keys.length + wanted.removed.length > 0)
    report.login = judgeLogin(wanted, rootKeys, keys());
  return report;
}
