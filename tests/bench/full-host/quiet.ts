/**
 * What hosts cost while their VMs sleep, beside an idle etcd. For a short run: `BENCH_CLUSTERS=1 BENCH_VMS=0,10 BENCH_SECONDS=10`.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { VmView } from '@n3x/core/api/schemas';
import { assert } from '@n3x/core/base/assert';
import type { Lab } from '../../hosts/lab.ts';
import type { Figure } from '../figure.ts';
import { round } from '../statistics.ts';
import { EtcdCluster, etcdVersion } from '../systems/etcd-cluster.ts';
import { meanOf, minus, sample, sumOf, type Usage } from './counters.ts';
import { allRun, countsOf, createNetwork, createSet, roomyLab } from './stubs.ts';

const CLUSTERS = countsOf('BENCH_CLUSTERS', [1, 3]);
/** VMs of the whole cluster, rising. */
const VMS = countsOf('BENCH_VMS', [0, 10, 100]);
const SECONDS = Number(process.env['BENCH_SECONDS'] ?? 60);
const SETTLE_MS = SECONDS * 500;
const GUESTS = 3;
const PERCENT = '% of a core';

const percentOf = ({ cpuMs }: Usage) => round(cpuMs / 10, 2);

function figuresOf(name: string, usage: Usage, aims: { cpu?: string; wakeUps?: string } = {}): Figure[] {
  return [
    { name, value: percentOf(usage), unit: PERCENT, ...(aims.cpu && { aim: aims.cpu }) },
    { name: `${name}, wake-ups`, value: round(usage.wakeUps), unit: '/s', ...(aims.wakeUps && { aim: aims.wakeUps }) },
    { name: `${name}, written`, value: round((usage.written * 86_400) / 2 ** 20, 0), unit: 'MiB per day' },
  ];
}

/** Takes the cluster from one number of VMs to a higher one. The first three are real guests, and half of the stubs are fenced. */
async function grow(lab: Lab, from: number, to: number): Promise<void> {
  if (from === 0) await createNetwork(lab);
  const guests = Math.min(GUESTS, to) - Math.min(GUESTS, from);
  const fenced = Math.ceil((to - from - guests) / 2);
  await createSet(lab, `guest${to}`, 'guest', guests);
  await createSet(lab, `fenced${to}`, 'fenced', fenced);
  await createSet(lab, `stub${to}`, 'stub', to - from - guests - fenced);
}

const processesOf = (vms: readonly VmView[]) => vms.map(({ hostName, status }) => `${hostName} ${status.pid}`).join();

async function measure(hosts: number, etcd: readonly number[]): Promise<Figure[]> {
  const where = hosts === 1 ? 'one host' : `each of ${hosts} hosts`;
  const figures: Figure[] = [];
  const lab = await roomyLab(hosts);
  try {
    let count = 0;
    let empty: Usage | undefined;
    for (const wanted of VMS) {
      if (wanted > count) await grow(lab, count, wanted);
      count = wanted;
      const running = processesOf(await allRun(lab, count));
      await sleep(SETTLE_MS);
      const taken = await sample(lab, etcd, SECONDS);
      assert(processesOf(await allRun(lab, count)) === running, 'no VM has restarted meanwhile');
      const all = taken.hosts.map((host) => host.all);
      const name = `${where}, ${count} VMs`;
      figures.push(...figuresOf(name, meanOf(all), hosts === 1 && count === 0 ? { cpu: 'under 0.3' } : {}), {
        name: `${name}, PID 1 alone`,
        value: percentOf(meanOf(taken.hosts.map(({ init }) => init))),
        unit: PERCENT,
      });
      if (count === 0) empty = sumOf(all);
      if (count === 0 && hosts > 1) figures.push(...comparison(hosts, all, taken.others));
      if (count > 0 && count === VMS.at(-1) && empty !== undefined) {
        const added = `added by ${count} VMs to ${hosts === 1 ? where : `${hosts} hosts together`}`;
        figures.push(...figuresOf(added, minus(sumOf(all), empty), { cpu: 'under 1', wakeUps: 'under 20' }));
      }
      process.stderr.write(`${name}: ${percentOf(meanOf(all))} ${PERCENT}\n`);
    }
    return figures;
  } finally {
    await lab.destroy();
  }
}

function comparison(hosts: number, ours: readonly Usage[], etcd: readonly Usage[]): Figure[] {
  if (etcd.length === 0) return [];
  const busiest = (all: readonly Usage[]) => Math.max(...all.map(({ cpuMs }) => cpuMs));
  const name = `processor time of ${hosts} hosts without VMs, relative to etcd`;
  return [
    ...figuresOf('each member of etcd', meanOf(etcd)),
    { name, value: round(meanOf(ours).cpuMs / meanOf(etcd).cpuMs, 2), unit: '', aim: 'at most 1' },
    { name: `${name}, the busiest of each`, value: round(busiest(ours) / busiest(etcd), 2), unit: '' },
  ];
}

/** Without etcd on `PATH`, the comparison is left out. */
export async function benchQuiet(): Promise<Figure[]> {
  const etcd = etcdVersion() === undefined ? undefined : await EtcdCluster.formed();
  try {
    const members = etcd?.members.flatMap(({ process }) => process.pid ?? []) ?? [];
    const figures: Figure[] = [];
    for (const hosts of CLUSTERS) figures.push(...(await measure(hosts, members)));
    return figures;
  } finally {
    await etcd?.destroy();
  }
}
