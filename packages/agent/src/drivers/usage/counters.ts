/**
 * Parses the kernel's counters of CPU, memory, disk and network, for the host and for each VM. Sources: proc(5), and
 * the kernel's admin-guide/cgroup-v2. `root` is the directory that has `proc` and `sys`, which is empty outside of
 * tests.
 */
import type { VmCounters } from '@n3x/core/api/usage-routes';
import type { Lines } from './kernel-files.ts';

/**
 * The grep pattern for the lines that this module reads. Lines of `stat` and `loadavg` begin with a number, lines of
 * `net/dev` with the name of a network link.
 */
export const WANTED_LINES =
  '^([0-9]|cpu|usage_usec |anon |shmem |VmRSS:|HugetlbPages:|read_bytes:|write_bytes:|MemTotal:|MemAvailable:| *[^ :]+:( +[0-9]+){16})';
/** USER_HZ, the unit of times in `/proc`. */
const TICKS_PER_SECOND = 100;
const KIB = 1024;

/** The process of a VM on this host. */
export interface VmProcess {
  readonly name: string;
  readonly uid: string;
  readonly pid: number;
  readonly runner: string | undefined;
}

/** The files with the counters of one process. They are chosen once, so that no counter jumps between sources. */
export interface Sources extends VmProcess {
  readonly cpu: string;
  readonly memory: string;
  readonly disk: string;
  readonly links: readonly { readonly name: string; readonly isTap: boolean }[];
}

/** The counters of a VM at one moment. */
export interface VmSample {
  readonly name: string;
  readonly uid: string;
  readonly pid: number;
  readonly memoryBytes: number;
  readonly total: VmCounters;
}

/** The counters of the host at one moment. */
export interface HostSample {
  readonly cpus: number;
  readonly busySeconds: number;
  readonly idleSeconds: number;
  readonly load: number;
  readonly memoryBytes: number;
  readonly memoryTotalBytes: number;
}

/** The files of the host itself. */
export function hostFiles(root: string): string[] {
  return ['stat', 'meminfo', 'loadavg', 'net/dev'].map((file) => `${root}/proc/${file}`);
}

/** The number after a key; null without that key. */
function numberAfter(text: string, key: string): number | null {
  const at = text.indexOf(key);
  return at < 0 ? null : Number.parseInt(text.slice(at + key.length), 10);
}

/** Bytes that the host received and sent, by link. */
export type Traffic = ReadonlyMap<string, readonly [received: number, sent: number]>;

/** Parses `/proc/net/dev`. */
export function trafficOf(root: string, lines: Lines): Traffic {
  const traffic = new Map<string, [number, number]>();
  for (const found of (lines.get(`${root}/proc/net/dev`) ?? '').matchAll(/\n *(\S+): +(\d+)(?: +\d+){7} +(\d+)/g)) {
    traffic.set(found[1] ?? '', [Number(found[2]), Number(found[3])]);
  }
  return traffic;
}

/** Parses the {@link hostFiles}. */
export function hostSample(root: string, lines: Lines): HostSample {
  const [stat = '', memory = '', load = '0'] = hostFiles(root).map((path) => lines.get(path));
  const [totalLine = '', ...cores] = stat.trim().split('\n');
  // Only the first eight columns count. The later ones are the time of guests, which the first ones include.
  const ticks = totalLine.split(/ +/).slice(1, 9).map(Number);
  // Idle time includes the time spent waiting for I/O.
  const idle = (ticks[3] ?? 0) + (ticks[4] ?? 0);
  const totalKib = numberAfter(memory, 'MemTotal:') ?? 0;
  return {
    cpus: cores.length,
    busySeconds: (ticks.reduce((sum, one) => sum + one, 0) - idle) / TICKS_PER_SECOND,
    idleSeconds: idle / TICKS_PER_SECOND,
    load: Number.parseFloat(load),
    memoryBytes: (totalKib - (numberAfter(memory, 'MemAvailable:') ?? 0)) * KIB,
    memoryTotalBytes: totalKib * KIB,
  };
}

/**
 * Parses the CPU time from a control group's `cpu.stat`, or from a process's `stat`. Only the latter has parentheses.
 */
function cpuSecondsOf(text: string): number | null {
  // The command in parentheses may contain anything, so count fields from the last parenthesis.
  const end = text.lastIndexOf(')');
  if (end < 0) {
    const micros = numberAfter(text, 'usage_usec');
    return micros === null ? null : micros / 1e6;
  }
  const times = /^\) \S(?: \S+){10} (\d+) (\d+)/.exec(text.slice(end));
  return times === null ? null : (Number(times[1]) + Number(times[2])) / TICKS_PER_SECOND;
}

/** Parses the memory from a process's `status`, or else from a control group's `memory.stat`. */
function memoryBytesOf(text: string): number {
  const residentKib = numberAfter(text, 'VmRSS:');
  if (residentKib !== null) return (residentKib + (numberAfter(text, 'HugetlbPages:') ?? 0)) * KIB;
  return (numberAfter(text, 'anon') ?? 0) + (numberAfter(text, 'shmem') ?? 0);
}

/** The counters of a VM. Undefined when its process has ended. */
export function vmSample(sources: Sources, lines: Lines, traffic: Traffic): VmSample | undefined {
  const cpu = lines.get(sources.cpu);
  const memory = lines.get(sources.memory);
  if (cpu === undefined || memory === undefined) return undefined;
  const disk = lines.get(sources.disk) ?? '';
  const total: VmCounters = {
    cpuSeconds: cpuSecondsOf(cpu),
    diskReadBytes: numberAfter(disk, 'read_bytes:'),
    diskWrittenBytes: numberAfter(disk, 'write_bytes:'),
    networkReceivedBytes: null,
    networkSentBytes: null,
  };
  for (const { name, isTap } of sources.links) {
    const bytes = traffic.get(name);
    if (bytes === undefined) continue;
    // A tap's directions are the reverse of the guest's: it receives what the guest sends. A macvtap's are the same as
    // the guest's.
    total.networkReceivedBytes = (total.networkReceivedBytes ?? 0) + bytes[isTap ? 1 : 0];
    total.networkSentBytes = (total.networkSentBytes ?? 0) + bytes[isTap ? 0 : 1];
  }
  return { name: sources.name, uid: sources.uid, pid: sources.pid, memoryBytes: memoryBytesOf(memory), total };
}
