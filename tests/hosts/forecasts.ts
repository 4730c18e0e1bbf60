/** Tests `n3xctl whatif host X dies` on real hosts: asks, takes the power away, and compares. */
import type { VmView } from '@n3x/core/api/schemas';
import type { WhatifAnswer } from '@n3x/core/api/whatif';
import { rangeText } from '@n3x/core/base/time-range';
import { isWithin } from '@n3x/sim/whatif/trial';
import { until } from '../e2e/until.ts';
import type { Host } from './host.ts';
import { Lab } from './lab.ts';
import { createVm } from './vm.ts';

const PATIENCE_MS = 400_000;
/** Three hosts have room for six VMs. Two have room for four of the five. */
const CONFIGURATION = '[capacity]\nvcpu = 2\n';

type Say = (text: string) => void;
/** For each claim, whether it held each time. */
type Tally = Record<'outcome' | 'host' | 'time' | 'scheduler' | 'record', boolean[]>;

async function vmsOf(host: Host): Promise<VmView[]> {
  return (await host.ask<{ items: VmView[] }>('/v1/vms?consistency=stale')).items;
}

async function whenAllRun(lab: Lab): Promise<VmView[]> {
  await lab.isWhole();
  return until('all VMs run', PATIENCE_MS, async () => {
    const vms = await vmsOf(lab.host('n1'));
    return vms.every(({ name, phase }) => phase === 'running' && lab.watch.running(name).length === 1)
      ? vms
      : undefined;
  });
}

async function round(lab: Lab, victim: Host, witness: Host, tally: Tally, say: Say): Promise<void> {
  const before = await whenAllRun(lab);
  const ask = (...flags: string[]) =>
    witness.json<WhatifAnswer>(['whatif', 'host', victim.name, 'dies', ...flags], { timeoutMs: PATIENCE_MS });
  const full = await ask();
  const quick = await ask('--quick');
  const { leader } = await witness.ask<{ leader: { name: string } }>('/v1/cluster');
  say(
    `${victim.name}${leader.name === victim.name ? ', the leader,' : ''} dies. ${full.runs} runs say: ${full.summary}`,
  );
  const diedMs = Date.now();
  await victim.crash();
  const record = await until('the cluster has recorded the loss', PATIENCE_MS, async () => {
    const { items } = await witness.ask<{ items: { reason: string; index: number }[] }>(
      `/v1/events?consistency=stale&kind=host&name=${victim.name}`,
    );
    return items.find(({ reason, index }) => reason.startsWith('Forecast') && index > full.index);
  });
  tally.record.push(record.reason === 'ForecastHeld');
  for (const { name, phase, hostName, status } of await vmsOf(witness)) {
    const said = full.vms.find((vm) => vm.name === name);
    const on = phase === 'running' && lab.watch.running(name).length === 1 ? hostName : null;
    const was = before.find((vm) => vm.name === name)?.hostName;
    if (said === undefined && on === was) continue;
    const quickly = quick.vms.find((vm) => vm.name === name);
    tally.scheduler.push(quickly !== undefined && (quickly.hosts[0] ?? null) === on);
    tally.outcome.push(said?.outcome === (on === null ? 'down' : 'moves'));
    if (on !== null) tally.host.push(said?.hosts[0] === on);
    const downMs = status.sinceMs - diedMs;
    // A preempted VM goes down later than the host.
    if (on !== null && said?.downMs && was === victim.name) tally.time.push(isWithin(said.downMs, downMs));
    const forecast = said?.downMs
      ? `${said.hosts.join(' or ')} in ${[rangeText(said.downMs), ...said.unknown].join(' + ')}`
      : (said?.reason ?? 'untouched');
    say(`  ${name}: forecast ${forecast}; in fact ${on === null ? phase : `${on} in ${(downMs / 1000).toFixed(1)} s`}`);
  }
  await victim.boot();
}

/** Lets each of three hosts die in turn. Returns whether every outcome held and no VM ran twice. */
export async function runForecasts(rounds: number, say: Say): Promise<boolean> {
  const tally: Tally = { outcome: [], host: [], time: [], scheduler: [], record: [] };
  const lab = await Lab.start({ configuration: CONFIGURATION, say });
  try {
    await lab.form();
    await createVm(lab, 'db', { bytes: 1 });
    for (const [name, priority] of Object.entries({ api: 10, web: 0, mail: 0, batch: -10 })) {
      await createVm(lab, name, { args: [`--priority=${priority}`] });
    }
    for (let at = 0; at < rounds; at++) {
      await round(lab, lab.host(`n${(at % 3) + 1}`), lab.host(`n${((at + 1) % 3) + 1}`), tally, say);
    }
    return tally.outcome.every(Boolean) && lab.watch.violations.length === 0;
  } finally {
    for (const [claim, all] of Object.entries(tally))
      say(`${claim}: held ${all.filter(Boolean).length} of ${all.length} times`);
    await lab.destroy();
  }
}
