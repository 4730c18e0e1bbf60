/**
 * What the usage history costs a host with 100 VMs. Two real n3xd run side by side, and only one records. Each VM is a
 * sleeping process, and has a month of history already. The measurement spans one save.
 */
import { mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { nixSystem } from '@n3x/agent/drivers/host/facts';
import { vmFile } from '@n3x/agent/observe/history/history-files';
import type { VmView } from '@n3x/core/api/schemas';
import type { VmUsageHistory } from '@n3x/core/api/usage-history-routes';
import { assert } from '@n3x/core/base/assert';
import { SAMPLE_MS, SAMPLES_PER_SAVE } from '@n3x/core/history/schedule';
import { Cluster, type Host, until } from '../e2e/cluster.ts';
import { Ended } from '../e2e/until.ts';
import { givePast, pastArchive, VM_COURSE } from '../web/past-usage.ts';
import type { Figure } from './figure.ts';
import { processCpuMs, treeCpuMs } from './process-cpu.ts';
import { median, round } from './statistics.ts';

const VMS = 100;
const MIB = 2 ** 20;
const SETTLE_MS = 45_000;
const SPAN_MS = SAMPLES_PER_SAVE * SAMPLE_MS;

const FLAKE = `{
  outputs = _: {
    nixosConfigurations.guest.config.microvm = {
      vcpu = 1;
      mem = 64;
      volumes = [ ];
      shares = [ ];
      declaredRunner = derivation {
        name = "sleeper";
        system = "${nixSystem()}";
        builder = "/bin/sh";
        PATH = "/usr/bin:/bin";
        args = [ "-ec" "mkdir -p $out/bin; printf '#!/bin/sh\\\\nexec sleep 7200\\\\n' >$out/bin/microvm-run; chmod +x $out/bin/*" ];
      };
    };
  };
}
`;

/** Makes the only host of a cluster run all VMs. */
async function fill(cluster: Cluster, hasHistory: boolean): Promise<Host> {
  const host = cluster.host(0);
  const flake = join(cluster.directory, 'sleeper');
  await mkdir(flake);
  await writeFile(join(flake, 'flake.nix'), FLAKE);
  await host.configure(`[capacity]\nvcpu = 1000\nmemory = "512G"\n[metrics]\nhistory = ${hasHistory}`);
  await cluster.form();
  for (let number = 0; number < VMS; number++)
    await host.json(['vm', 'create', `vm${number}`, '--flake', `path:${flake}#guest`, '--ready', 'process']);
  const vms = await until('all VMs run', 900_000, async () => {
    await sleep(2000);
    const all = await host.items<VmView>(['vm', 'list']);
    const failed = all.find(({ phase }) => phase === 'failed');
    if (failed !== undefined) throw new Ended(`${failed.name} has failed: ${failed.status.message}`);
    return all.every(({ phase }) => phase === 'running') && all;
  });
  // A new n3xd has no garbage from the builds.
  await host.kill('SIGTERM');
  const archive = pastArchive(VM_COURSE);
  if (hasHistory) for (const { uid } of vms) await givePast(host.dataDirectory, vmFile(uid), archive);
  await host.start();
  return host;
}

/** n3xd, and the shell that reads the counters for it. */
export async function processesOf({ pid }: Pick<Host, 'pid'>): Promise<number[]> {
  const children = (await readFile(`/proc/${pid}/task/${pid}/children`, 'utf8')).split(' ').filter(Boolean);
  const commands = await Promise.all(
    children.map((child) => readFile(`/proc/${child}/cmdline`, 'utf8').catch(() => '')),
  );
  return [pid, ...children.filter((_, at) => commands[at]?.includes('n3x-usage')).map(Number)];
}

/** The sum of a figure in a file of `/proc`, over processes. */
export async function sumOf(pids: readonly number[], file: string, key: string): Promise<number> {
  const texts = await Promise.all(pids.map((pid) => readFile(`/proc/${pid}/${file}`, 'utf8')));
  return texts.reduce((sum, text) => sum + Number(new RegExp(`^${key}:\\s+(\\d+)`, 'm').exec(text)?.[1]), 0);
}

/** Shares of a core in percent, own memory in MiB, and MiB for the disk per day. */
async function costsOf(host: Host) {
  const pids = await processesOf(host);
  const counters = async () => ({
    atMs: performance.now(),
    ownMs: processCpuMs(host.pid),
    allMs: pids.reduce((sum, pid) => sum + treeCpuMs(pid), 0),
    written: await sumOf(pids, 'io', 'write_bytes'),
  });
  const before = await counters();
  const memory: number[] = [];
  while (performance.now() < before.atMs + SPAN_MS) {
    await sleep(1000);
    memory.push((await sumOf(pids, 'status', 'RssAnon')) / 1024);
  }
  const after = await counters();
  const perMs = (key: keyof typeof before) => (after[key] - before[key]) / (after.atMs - before.atMs);
  return {
    own: 100 * perMs('ownMs'),
    all: 100 * perMs('allMs'),
    memory: median(memory),
    peak: Math.max(...memory),
    written: (perMs('written') * 86_400_000) / MIB,
  };
}

export async function benchHistory(): Promise<Figure[]> {
  const recording = await Cluster.create(1, 'linux');
  const plain = await Cluster.create(1, 'linux');
  try {
    const [host, other] = await Promise.all([fill(recording, true), fill(plain, false)]);
    await sleep(SETTLE_MS);
    const beganMs = Date.now();
    const [on, off] = await Promise.all([costsOf(host), costsOf(other)]);
    const directory = join(host.dataDirectory, 'usage');
    const files = await Promise.all((await readdir(directory)).map((name) => stat(join(directory, name))));
    assert(files.filter(({ mtimeMs }) => mtimeMs > beganMs).length >= VMS, 'all VMs were saved meanwhile');
    const [last] = await host.items<VmUsageHistory>(['top', `vm${VMS - 1}`, '--since', '5m']);
    assert(last?.points.slice(0, -1).every(({ samples }) => samples > 0) === true, 'the VMs were measured');
    const rows = [
      ['added processor time, with child processes', 'all', '% of a core', 'under 1'],
      ['added processor time of n3xd alone', 'own', '% of a core'],
      ['added unshared memory, median', 'memory', 'MiB', 'under 10'],
      ['added unshared memory, highest', 'peak', 'MiB'],
      ['added writes to the disk', 'written', 'MiB per day'],
    ] as const;
    const size = files.reduce((sum, { blocks }) => sum + blocks * 512, 0);
    return [
      ...rows.flatMap(([name, key, unit, aim]) => [
        { name, value: round(on[key] - off[key], 2), unit, ...(aim && { aim }) },
        { name: `${name}: in all with the history`, value: round(on[key], 2), unit },
        { name: `${name}: without`, value: round(off[key], 2), unit },
      ]),
      { name: 'files of the history', value: round(size / MIB), unit: 'MiB', aim: 'at most 100' },
    ];
  } finally {
    await Promise.all([recording.destroy(), plain.destroy()]);
  }
}
