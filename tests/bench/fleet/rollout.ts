/** A rollout over all agents of a large cluster. The servers are left out, because this machine has no NixOS. */
import { setTimeout as pause } from 'node:timers/promises';
import type { RolloutView } from '@n3x/core/api/rollout-routes';
import { sampleRolloutSpec } from '@n3x/core/machine/sample-rollout';
import { until } from '../../e2e/cluster.ts';
import type { Figure } from '../figure.ts';
import { processCpuMs } from '../process-cpu.ts';
import { round } from '../statistics.ts';
import { AGENTS, countsOf, Fleet } from './fleet.ts';
import { machineMs } from './messages.ts';

const ROLLOUT_MS = 1_800_000;

/** The rollout is in the first state, because its first entry would stop each process for seconds. */
export async function benchFleetRollout(): Promise<Figure[]> {
  const spec = sampleRolloutSpec({ canary: 1, maxUnavailable: 4 });
  await using fleet = await Fleet.start({ type: 'rolloutCreate', name: 'all', plan: false, spec });
  const leader = await fleet.cluster.leader();
  const before = await countsOf(fleet.racks, { fromMs: 0, startsSystems: true });
  const beganMs = machineMs();
  const cpuMs = processCpuMs(leader.pid);
  const { steps } = await until('the rollout has ended', ROLLOUT_MS, async () => {
    await pause(10_000);
    const rollout = await leader.json<RolloutView>(['rollout', 'status', 'all']);
    process.stderr.write(`${rollout.state}: ${JSON.stringify(rollout.steps)}\n`);
    return rollout.state !== 'running' && rollout;
  });
  const tookMs = machineMs() - beganMs;
  const share = ((processCpuMs(leader.pid) - cpuMs) * 100) / tookMs;
  const { lapses } = await countsOf(fleet.racks, { fromMs: 0 });
  return [
    { name: 'updated agents', value: steps.updated ?? 0, unit: '', aim: String(AGENTS) },
    { name: 'time of the rollout', value: round(tookMs / 1_000), unit: 's' },
    { name: 'leader: share of a core', value: round(share), unit: '%' },
    { name: 'leases that ended', value: lapses - before.lapses, unit: '', aim: '0' },
  ];
}
