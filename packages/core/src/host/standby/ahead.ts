/**
 * The reconciler of builds in advance. While a follow's Git commit waits to be applied, a host builds the VMs that the
 * commit will create or change. A commit is applied as a list of "steps". Pure: it decides from the current situation
 * alone.
 */
import { builderOf, buildsFor } from '../../machine/follow/builds.ts';
import { BUILT_BATCH, type FollowCommand } from '../../machine/follow/commands.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { clusterPins } from '../../model/cluster/sources.ts';
import { type AheadBuild, type Change, isChanging } from '../../model/follow/follow.ts';
import { pinsFor } from '../../model/vm/vm-pins.ts';
import type { DriverVm } from '../../ports/driver.ts';
import type { StandbyAction } from '../../ports/standby.ts';
import type { Attempts } from '../attempts.ts';
import { vouchedVm } from '../vm/vouched.ts';
import { driverVm } from '../vm/want.ts';
import type { StandbyInput } from './reconcile.ts';

/** A retriable build failure is reported to the cluster only after this many attempts. */
const ATTEMPTS_BEFORE_REPORT = 3;

/** Why a build has failed. */
export interface AheadFailure {
  readonly message: string;
}

/** Input of a reconciliation. */
export interface AheadInput extends Pick<StandbyInput, 'state' | 'hostId' | 'nowMs' | 'held' | 'running'> {
  /** By the name of the VM. Each entry's `purpose` is the commit that was built. */
  readonly failures: Attempts<AheadFailure>;
}

/** Result of a reconciliation. */
export interface AheadWork {
  readonly action: StandbyAction | undefined;
  readonly reports: FollowCommand<'followBuilt'>[];
  /** The commit of each VM that this host must build. */
  readonly wanted: ReadonlyMap<string, string>;
  /** The VMs whose held runner must be kept. It is kept until its commit ends, even if the VM has moved. */
  readonly needed: ReadonlySet<string>;
  /** The VM whose build is in progress and no longer needed. */
  readonly unwanted: string | undefined;
}

type Report = FollowCommand<'followBuilt'>['reports'][number];

/** Returns the VM as it will be once the commit's step for it is applied, with the sources that it will get then. */
function futureVm(state: ClusterState, hostId: number, build: AheadBuild): DriverVm {
  const { name, uid, spec, allocation, hardware } = build;
  const vm = state.vm(name);
  const blank = { name, uid, epoch: 0, generation: 1, fenced: false, rebuilds: 0, ...(hardware && { hardware }) };
  const present: Omit<DriverVm, 'spec' | 'allocation'> = vm ? vouchedVm(state, hostId, vm, driverVm(vm, 0)) : blank;
  // Drop what describes the present build. Keep its pins (the locked versions of its sources) for a generated VM.
  const { made: _made, claimed: _claimed, restore: _restore, pins: own = [], ...rest } = present;
  const availablePins = spec.source.kind === 'inline' ? [...own, ...clusterPins(state.cluster?.sources)] : [];
  const pins = pinsFor(spec, availablePins);
  return { ...rest, spec, allocation, ...(pins.length > 0 && { pins }) };
}

/** Returns the builds that this host must do for steps that are not applied yet. */
function ownBuilds({ state, hostId }: AheadInput, change: Change): AheadBuild[] {
  // Build nothing in the other phases. While the hosts are updated, VMs move away and return.
  if (change.phase !== 'planned' && change.phase !== 'steps') return [];
  return buildsFor(change, change.steps.slice(change.applied)).filter((one) => builderOf(state, one) === hostId);
}

/** What the host must tell the cluster about a build; undefined when the cluster knows it. */
function reportOf({ hostId, held, failures }: AheadInput, commit: string, build: AheadBuild): Report | undefined {
  const { name: vm } = build;
  const known = build.report?.hostId === hostId ? build.report : undefined;
  if (held.get(vm) === commit) return known?.result === 'built' ? undefined : { vm, result: 'built', message: '' };
  const failure = failures.of(vm, commit);
  if (failure === undefined || (failure.retriable && failure.attempts < ATTEMPTS_BEFORE_REPORT)) return undefined;
  const report = { vm, result: failure.retriable ? 'retrying' : 'failed', message: failure.message } as const;
  return known?.result === report.result && known.message === report.message ? undefined : report;
}

/** Runs one reconciliation. Its cost grows with the number of VMs that waiting commits build. */
export function reconcileAhead(input: AheadInput): AheadWork {
  const { state, hostId, nowMs, held, running, failures } = input;
  const wanted = new Map<string, string>();
  const needed = new Set<string>();
  const commands: AheadWork['reports'] = [];
  const due: { build: AheadBuild; commit: string; attempts: number }[] = [];
  for (const follow of state.table('follow').all()) {
    if (!isChanging(follow)) continue;
    const { commit, builds = [] } = follow.change;
    // Keep these VMs' runners even if they were built for an earlier commit: they have most of what this one needs.
    for (const { name } of builds) needed.add(name);
    const own = ownBuilds(input, follow.change);
    for (const { name } of own) wanted.set(name, commit);
    const missing = own.filter(({ name }) => held.get(name) !== commit);
    for (const build of missing) {
      const { name } = build;
      if (running.has(name) || failures.isWaiting(name, commit, nowMs)) continue;
      due.push({ build, commit, attempts: failures.of(name, commit)?.attempts ?? 0 });
    }
    // Each report rewrites the whole follow, so successes are held back until every build has been attempted.
    const reports = own.flatMap((one) => reportOf(input, commit, one) ?? []).slice(0, BUILT_BATCH);
    const areAllAttempted = missing.every(({ name }) => failures.of(name, commit) !== undefined);
    if (reports.some(({ result }) => areAllAttempted || result !== 'built'))
      commands.push({ type: 'followBuilt', name: follow.name, hostId, commit, reports });
  }
  const runningBuild = [...running.values()].find((one) => one.type === 'build');
  const [next] = runningBuild === undefined ? due.sort((a, b) => a.attempts - b.attempts) : [];
  return {
    action: next && {
      type: 'build',
      name: next.build.name,
      runner: next.commit,
      vm: futureVm(state, hostId, next.build),
    },
    reports: commands,
    wanted,
    needed,
    unwanted: runningBuild && wanted.get(runningBuild.name) !== runningBuild.runner ? runningBuild.name : undefined,
  };
}
