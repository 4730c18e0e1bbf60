/** Random commands about rollouts. Most of them fit the current state. */
import * as fc from 'fast-check';
import { isFinished, needsRevision, type Rollout } from '../model/rollout/rollout.ts';
import { isTaken, type RolloutHost } from '../model/rollout/rollout-host.ts';
import type { Command } from './command.ts';
import type { RolloutControl, RolloutReport } from './rollout/commands.ts';
import { sampleRolloutSpec, sampleSystem } from './sample-rollout.ts';
import type { ClusterState } from './state/state.ts';
import { type Drawn, pick } from './test-draws.ts';

const draws = fc.record({
  kind: fc.constantFrom('create', 'set', 'report', 'report', 'report', 'control', 'control', 'control'),
  action: fc.constantFrom('start' as const, 'pause' as const, 'resume' as const, 'resume' as const, 'abort' as const),
  which: fc.nat(30),
  stale: fc.constantFrom(0, 0, 0, 0, 1),
  succeeds: fc.constantFrom(true, true, false),
});
type Draw = Drawn<typeof draws>;

function create({ which }: Draw): Command {
  const spec = sampleRolloutSpec({
    maxUnavailable: 1 + (which % 2),
    action: which % 7 === 0 ? 'test' : 'switch',
    ...(which % 3 === 0 ? { flake: 'github:me/infra' } : {}),
    ...(which % 4 === 0 ? { lock: 'deploy' } : {}),
  });
  return { type: 'rolloutCreate', spec, plan: which % 5 === 0 };
}

function controlStep(rollout: Rollout, hosts: readonly RolloutHost[], { which, succeeds }: Draw): RolloutControl {
  const draining = hosts.find(({ step }) => step === 'draining');
  const ready = pick(
    hosts.filter(({ step }) => step === 'ready'),
    which,
  );
  const hostId = draining?.hostId ?? ready?.hostId ?? 1;
  const controls: RolloutControl[] = [
    { type: draining === undefined ? 'begin' : 'drained', hostId, lost: succeeds ? [] : [2] },
    { type: draining === undefined ? 'begin' : 'drained', hostId, lost: [] },
    { type: 'skip', hostId: pick(rollout.hosts, which) ?? 1 },
    { type: 'pause', message: 'failed' },
    { type: 'finish' },
  ];
  return pick(controls, which) ?? { type: 'finish' };
}

function hostReport(rollout: Rollout, host: RolloutHost | undefined, { which, stale, succeeds }: Draw): RolloutReport {
  const token = (host?.token ?? 1) + stale;
  const system = { from: sampleSystem('a'), to: sampleSystem(`b${which % 4}`), way: 'live' as const };
  const way = which % 4 === 0 ? ('reboot' as const) : system.way;
  const built: RolloutReport = { type: 'built', ...system, way, changes: '', unchanged: which % 9 === 0 };
  const first: RolloutReport = needsRevision(rollout) ? { type: 'locked', flake: `github:me/infra/${which}` } : built;
  const reports: RolloutReport[] =
    host?.step === 'building'
      ? [first, first, { type: 'failed', message: 'does not build' }]
      : [
          { type: 'passed', token },
          { type: 'ended', token, kept: succeeds, message: succeeds ? '' : 'a check failed' },
        ];
  return pick(reports, which) ?? built;
}

/** Commands about rollouts. */
export const arbitraryRollout = draws.map((draw) => (state: ClusterState): Command => {
  const { kind, action, which, stale, succeeds } = draw;
  const open = [...state.table('rollout').all()].filter((rollout) => !isFinished(rollout));
  const rollout = pick(open, which) ?? pick([...state.table('rollout').all()], which);
  if (kind === 'create' || rollout === undefined) return create(draw);
  const { name } = rollout;
  const createdIndex = rollout.createdIndex + stale;
  if (kind === 'set') return { type: 'rolloutSet', name, action, ...(succeeds ? {} : { back: true }) };
  const hosts = rollout.hosts.flatMap((id) => state.table('rollouthost').get(`${name}.${id}`) ?? []);
  if (kind === 'control')
    return { type: 'rolloutControl', name, createdIndex, step: controlStep(rollout, hosts, draw) };
  const host = hosts.find(isTaken) ?? hosts.find(({ step }) => step === 'building') ?? hosts[0];
  const report = hostReport(rollout, host, draw);
  return { type: 'rolloutReport', name, createdIndex, hostId: host?.hostId ?? 1, report };
});
