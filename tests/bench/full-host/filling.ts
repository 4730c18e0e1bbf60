/**
 * Fills one host with stubs, and reboots it with and without n3xd. For a short run: `BENCH_VMS=3,10,20 BENCH_ROUNDS=1`.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Lab } from '../../hosts/lab.ts';
import type { Figure } from '../figure.ts';
import { median, round } from '../statistics.ts';
import { hostCpuMs } from './counters.ts';
import { allRun, countsOf, createNetwork, createSet, ctl, roomyLab, startsOf } from './stubs.ts';

/** The host has so many VMs at the first single starts, at its reboots, and at the last single starts. */
const [FEW = 0, REBOOTED = 0, MANY = 0] = countsOf('BENCH_VMS', [10, 100, 300]);
const ROUNDS = Number(process.env['BENCH_ROUNDS'] ?? 5);
/** Time in ms after a command, in which the host finishes what that has caused. */
const AFTERMATH_MS = 1_500;
const AIM = 'at most 1.5';
const UNITS = '/etc/systemd/system';

const seconds = (name: string, ms = Number.NaN): Figure => ({ name, value: round(ms / 1_000, 2), unit: 's' });

/** Medians for the start of a stopped VM: the time of the command, and the processor time of the host. */
async function singleStart(lab: Lab, name: string): Promise<{ ms: number; cpuMs: number }> {
  const host = lab.host('n1');
  const times: number[] = [];
  const costs: number[] = [];
  for (let turn = 0; turn < ROUNDS; turn++) {
    await ctl(host, `vm stop ${name} --wait`);
    await sleep(AFTERMATH_MS);
    const before = { atMs: performance.now(), cpuMs: hostCpuMs(lab, 'n1') };
    await ctl(host, `vm start ${name} --wait`);
    times.push(performance.now() - before.atMs);
    await sleep(AFTERMATH_MS);
    costs.push(hostCpuMs(lab, 'n1') - before.cpuMs);
  }
  return { ms: median(times), cpuMs: median(costs) };
}

/** Adds a set with one command, until the host has `total` VMs. Their names join `names`. */
async function batch(lab: Lab, names: string[], total: number): Promise<Figure[]> {
  const name = `${total - names.length} new VMs beside ${names.length}`;
  const before = { atMs: Date.now(), cpuMs: hostCpuMs(lab, 'n1') };
  const added = await createSet(lab, `stub${total}`, 'stub', total - names.length);
  const starts = await startsOf(lab, added, before.atMs);
  await allRun(lab, names.push(...added));
  const cpuMs = (hostCpuMs(lab, 'n1') - before.cpuMs) / added.length;
  process.stderr.write(`${total} VMs run\n`);
  return [
    seconds(name, starts.at(-1)),
    seconds(`${name}, the first runs after`, starts[0]),
    { name: `${name}, processor time of each`, value: round(cpuMs, 0), unit: 'ms' },
  ];
}

/** Shuts the host down. Returns the ms from its power-on until the last of the VMs has started. */
async function reboot(lab: Lab, names: readonly string[]): Promise<number> {
  const host = lab.host('n1');
  await host.powerOff();
  const beganMs = Date.now();
  await host.boot();
  return Math.max(...(await startsOf(lab, names, beganMs)));
}

/** The same with n3xd disabled, and the VMs wanted by `microvms.target`, as microvm.nix has them. */
async function rebootWithoutDaemon(lab: Lab, names: readonly string[]): Promise<number> {
  const host = lab.host('n1');
  const wants = `${UNITS}/microvms.target.d/vms.conf`;
  await host.write({ [wants]: `[Unit]\n${names.map((name) => `Wants=microvm@${name}.service\n`).join('')}` });
  await host.must(['rm', `${UNITS}/multi-user.target.wants/n3xd.service`]);
  const ms = await reboot(lab, names);
  await host.must(['rm', wants]);
  await host.must(['ln', '-s', `${UNITS}/n3xd.service`, `${UNITS}/multi-user.target.wants`]);
  return ms;
}

export async function benchFilling(): Promise<Figure[]> {
  if (!(0 < FEW && FEW < REBOOTED && REBOOTED < MANY)) throw new Error('BENCH_VMS must be three rising numbers');
  const lab = await roomyLab(1);
  try {
    await createNetwork(lab);
    // These also build the template of all runners.
    const names = await createSet(lab, 'stub', 'stub', FEW);
    await allRun(lab, FEW);
    const few = await singleStart(lab, 'stub-0');
    const batches = await batch(lab, names, REBOOTED);
    const aloneMs = await rebootWithoutDaemon(lab, names);
    const oursMs = await reboot(lab, names);
    process.stderr.write(`${REBOOTED} VMs run again\n`);
    await allRun(lab, REBOOTED);
    batches.push(...(await batch(lab, names, MANY)));
    const many = await singleStart(lab, 'stub-0');
    const relative = `a start among ${MANY} VMs, relative to one among ${FEW}`;
    const rebooted = `from power-on until ${REBOOTED} VMs run`;
    return [
      ...[
        { name: `a start among ${FEW} VMs`, ...few },
        { name: `a start among ${MANY} VMs`, ...many },
      ].flatMap(({ name, ms, cpuMs }) => [
        seconds(name, ms),
        { name: `${name}, processor time`, value: round(cpuMs, 0), unit: 'ms' },
      ]),
      { name: relative, value: round(many.ms / few.ms, 2), unit: '', aim: AIM },
      { name: `${relative}, processor time`, value: round(many.cpuMs / few.cpuMs, 2), unit: '', aim: AIM },
      ...batches,
      seconds(rebooted, oursMs),
      seconds(`${rebooted}, with microvm.nix's units alone`, aloneMs),
      { name: `${rebooted}, relative to that`, value: round(oursMs / aloneMs, 2), unit: '', aim: AIM },
    ];
  } finally {
    await lab.destroy();
  }
}
