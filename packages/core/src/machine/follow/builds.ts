/**
 * Tracks the builds of guests that hosts run in advance while a follow's commit waits, so that a broken package is
 * noticed before anything restarts.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { NONE } from '../../base/none.ts';
import { type AheadBuild, type Change, type FollowStep, isChanging } from '../../model/follow/follow.ts';
import { findDeclarable, referenceText } from '../collection/members.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, type Verdict } from '../verdict.ts';
import { changed } from './change.ts';
import type { FollowCommand } from './commands.ts';
import { isUnwell } from './guests.ts';

/** The id of the host that must build a VM. It changes when the VM moves, and is 0 while the VM has no host. */
export function builderOf(state: ClusterState, { name, hostId }: AheadBuild): number {
  const vm = state.vm(name);
  return vm === undefined ? hostId : (vm.assignment?.hostId ?? NONE);
}

/** The builds for the guests of some steps. */
export function buildsFor({ builds }: Change, steps: readonly FollowStep[]): AheadBuild[] {
  if (builds === undefined) return [];
  const guests = new Set(steps.flatMap(({ items }) => items.map(referenceText)));
  return builds.filter(({ guest }) => guests.has(referenceText(guest)));
}

/** A build that has not succeeded yet. It has no `result` until its host reports one. */
export interface AwaitedBuild {
  readonly name: string;
  readonly host: string;
  readonly result: 'failed' | 'retrying' | undefined;
  readonly message: string;
}

/**
 * Returns the builds that `steps` must wait for. Builds on unreachable hosts are ignored, and so are failed or retried
 * builds of guests that are not ready anyway.
 */
export function awaitedBuilds(state: ClusterState, change: Change, steps: readonly FollowStep[]): AwaitedBuild[] {
  return buildsFor(change, steps).flatMap((build) => {
    const host = state.host(builderOf(state, build));
    if (host?.reachable !== true) return [];
    const { result, message = '' } = build.report?.hostId === host.id ? build.report : {};
    if (result === 'built' || (result !== undefined && isUnwell(state, findDeclarable(state, build.guest)))) return [];
    return { name: build.name, host: host.name, result, message };
  });
}

/** Applies `followBuilt`. A host's reports count only for the VMs that it must build. */
export function applyFollowBuilt(tx: Transaction, command: FollowCommand<'followBuilt'>): Verdict {
  const { name, hostId, commit } = command;
  const follow = tx.state.table('follow').get(name);
  const tooLate = no(ERROR_CODES.conflict, `follow ${name} no longer waits for these builds`, { name });
  if (follow === undefined || !isChanging(follow) || follow.change.commit !== commit) return tooLate;
  const reports = new Map(command.reports.map(({ vm, ...report }) => [vm, { ...report, hostId }]));
  const isReported = (build: AheadBuild) => reports.has(build.name) && builderOf(tx.state, build) === hostId;
  const { builds = [] } = follow.change;
  if (!builds.some(isReported)) return tooLate;
  const next = builds.map((one) => (isReported(one) ? { ...one, report: reports.get(one.name) } : one));
  tx.put(changed(follow, { builds: next }));
  return done();
}
