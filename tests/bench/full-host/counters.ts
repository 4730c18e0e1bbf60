/**
 * What a host of the lab spends on everything but its guests. Control groups count the processor time and, through perf, the context
 * switches, so programs that live for a millisecond count too.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { groupFolders } from '../../hosts/control-group.ts';
import type { Lab } from '../../hosts/lab.ts';
import { run } from '../../hosts/run-command.ts';

/** Amounts since some moment, or per second. */
export interface Usage {
  readonly cpuMs: number;
  /** Context switches of all threads. */
  readonly wakeUps: number;
  /** Bytes for the disk. */
  readonly written: number;
}

const NOTHING: Usage = { cpuMs: 0, wakeUps: 0, written: 0 };

/** `a` plus `factor` times `b`. */
function added(a: Usage, b: Usage, factor = 1): Usage {
  return {
    cpuMs: a.cpuMs + factor * b.cpuMs,
    wakeUps: a.wakeUps + factor * b.wakeUps,
    written: a.written + factor * b.written,
  };
}

export const sumOf = (all: readonly Usage[]): Usage => all.reduce((sum, one) => added(sum, one), NOTHING);
export const meanOf = (all: readonly Usage[]): Usage => added(NOTHING, sumOf(all), 1 / all.length);
export const minus = (a: Usage, b: Usage): Usage => added(a, b, -1);

/** What `read` gives, or `otherwise` if its process or group has just ended. */
function unlessGone<T>(read: () => T, otherwise: T): T {
  try {
    return read();
  } catch (error) {
    if (error instanceof Error && 'code' in error && /^(ENOENT|ESRCH|ENODEV)$/.test(`${error.code}`)) return otherwise;
    throw error;
  }
}

const textOf = (path: string) => unlessGone(() => readFileSync(path, 'utf8'), '');
const fieldOf = (text: string, key: string) => Number(new RegExp(`^${key}:?\\s+(\\d+)`, 'm').exec(text)?.[1] ?? 0);
const isGuest = (pid: number) => textOf(`/proc/${pid}/comm`).startsWith('qemu-system');
/** Includes the children that have ended. */
const writtenBy = (pid: number) => fieldOf(textOf(`/proc/${pid}/io`), 'write_bytes');

/** The usage of a process whose threads last. */
function usageOf(pid: number): Usage {
  const threads = unlessGone(() => readdirSync(`/proc/${pid}/task`), []).map((thread) => {
    const status = textOf(`/proc/${pid}/task/${thread}/status`);
    return {
      cpuMs: Number(textOf(`/proc/${pid}/task/${thread}/schedstat`).split(' ')[0]) / 1e6,
      wakeUps: fieldOf(status, 'voluntary_ctxt_switches') + fieldOf(status, 'nonvoluntary_ctxt_switches'),
      written: 0,
    };
  });
  return { ...sumOf(threads), written: writtenBy(pid) };
}

/** Control groups of a host: all of it, PID 1, and the units `microvm@`. */
function groupsOf(lab: Lab, host: string) {
  const all = join(lab.place.group, host, 'payload');
  return { all, init: join(all, 'init.scope'), vms: join(all, 'system.slice/system-microvm.slice') };
}

/** The folder of a group in version 2 of the hierarchies. Undefined while there is no such group. */
function folderOf(group: string): string | undefined {
  return groupFolders(group).find((folder) => existsSync(join(folder, 'cgroup.controllers')));
}

function cpuMsOf(group: string): number {
  const folder = folderOf(group);
  return folder === undefined ? 0 : fieldOf(textOf(join(folder, 'cpu.stat')), 'usage_usec') / 1_000;
}

/** The processes in and below a group. */
function processesIn(group: string): number[] {
  const walk = (folder: string): number[] => [
    ...textOf(join(folder, 'cgroup.procs')).split('\n').filter(Boolean).map(Number),
    ...unlessGone(() => readdirSync(folder, { withFileTypes: true }), [])
      .filter((entry) => entry.isDirectory())
      .flatMap(({ name }) => walk(join(folder, name))),
  ];
  const folder = folderOf(group);
  return folder === undefined ? [] : walk(folder);
}

/** Processor time in ms of a host so far, without its units `microvm@`. */
export function hostCpuMs(lab: Lab, host: string): number {
  const { all, vms } = groupsOf(lab, host);
  if (folderOf(all) === undefined) throw new Error(`${host} has no control group of version 2`);
  return cpuMsOf(all) - cpuMsOf(vms);
}

/** The counters of a host, without the context switches of its groups. */
function readHost(lab: Lab, host: string): HostUsage {
  const { all, init, vms } = groupsOf(lab, host);
  const inUnits = new Set(processesIn(vms));
  // n3x has helpers beside each hypervisor, for example for its console.
  const helpers = [...inUnits].filter((pid) => !isGuest(pid));
  const written = (pids: readonly number[]) => pids.reduce((sum, pid) => sum + writtenBy(pid), 0);
  const services = processesIn(all).filter((pid) => !inUnits.has(pid));
  if (services.some(isGuest)) throw new Error(`a guest of ${host} runs outside of ${vms}, and would count`);
  return {
    all: sumOf([{ cpuMs: hostCpuMs(lab, host), wakeUps: 0, written: written(services) }, ...helpers.map(usageOf)]),
    init: { cpuMs: cpuMsOf(init), wakeUps: 0, written: written(processesIn(init)) },
  };
}

/** Counts the context switches of the groups that exist, for `seconds`. */
async function switchesOf(groups: readonly string[], seconds: number): Promise<ReadonlyMap<string, number>> {
  const present = groups.filter((group) => folderOf(group) !== undefined);
  const events = present.flatMap((group) => ['-e', 'context-switches', '-G', group]);
  const { stderr: printed } = await run(['perf', 'stat', '-a', '-x,', ...events, 'sleep', String(seconds)], {
    timeoutMs: (seconds + 60) * 1_000,
  });
  // Fields: the count, its unit, the event, the group. A group that never ran is "<not counted>".
  const rows = printed.split('\n').map((line) => line.split(','));
  return new Map(
    present.map((group) => {
      const count = rows.find((fields) => fields[3] === group)?.[0];
      if (count === undefined || !/^(\d+|<not counted>)$/.test(count)) throw new Error(`perf has printed ${printed}`);
      return [group, Number.parseInt(count, 10) || 0];
    }),
  );
}

/** The usage of one host. */
export interface HostUsage {
  /** Everything but the guests. */
  readonly all: Usage;
  /** The share of PID 1. */
  readonly init: Usage;
}

/** The usage per second of each host and of each of the processes `others`, over the same `seconds`. */
export async function sample(lab: Lab, others: readonly number[], seconds: number) {
  const names = lab.hosts.map(({ name }) => name);
  const read = () => ({
    atMs: performance.now(),
    hosts: names.map((name) => readHost(lab, name)),
    others: others.map(usageOf),
  });
  const before = read();
  const switches = await switchesOf(
    names.flatMap((name) => Object.values(groupsOf(lab, name))),
    seconds,
  );
  const after = read();
  const rate = (from = NOTHING, to = NOTHING, groupSwitches = 0) =>
    added({ ...NOTHING, wakeUps: groupSwitches / seconds }, minus(to, from), 1_000 / (after.atMs - before.atMs));
  const switched = (group: string) => switches.get(group) ?? 0;
  return {
    hosts: names.map((name, at): HostUsage => {
      const { all, init, vms } = groupsOf(lab, name);
      return {
        all: rate(before.hosts[at]?.all, after.hosts[at]?.all, switched(all) - switched(vms)),
        init: rate(before.hosts[at]?.init, after.hosts[at]?.init, switched(init)),
      };
    }),
    others: others.map((_, at) => rate(before.others[at], after.others[at])),
  };
}
