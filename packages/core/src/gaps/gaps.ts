/**
 * Says what each VM has and lacks: updates, backups, moves and failover. It decides nothing: the follows, the deploys, the
 * backup schedules, the scheduler and the forecast give the verdicts.
 */

import type { Ability, VmGaps } from '../api/gap-routes.ts';
import { mapInSteps, type Steps } from '../base/steps.ts';
import type { Forecast } from '../forecast/forecast.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Vm } from '../model/vm/vm.ts';
import { backupsOf } from './backups.ts';
import { dataGaps } from './data.ts';
import { type Death, failoverOf, joinedGaps, movesOf, needGaps, placementGaps } from './hosts.ts';
import { updatesOf } from './updates.ts';

function gapsOfVm(state: ClusterState, vm: Vm, death: Death | undefined, wallMs: number): VmGaps {
  const common = [...dataGaps(state, vm), ...placementGaps(state, vm), ...needGaps(state, vm)];
  const costs = (ability: Ability) => common.some(({ lacks }) => lacks.includes(ability));
  const updates = updatesOf(state, vm);
  const backups = backupsOf(state, vm, costs('backups'), wallMs);
  const moves = movesOf(state, vm, costs('moves'));
  const failover = failoverOf(state, vm, costs('failover'), death);
  return {
    name: vm.name,
    updates: updates.standing,
    backups: backups.standing,
    moves: moves.standing,
    failover: failover.standing,
    // In the order in which a user can close them.
    gaps: [...updates.gaps, ...common, ...backups.gaps, ...joinedGaps(state, moves.gaps, failover.gaps)],
  };
}

/** The gaps of these VMs. `forecasts` are those of the death of each host. */
export function* gapsOf(
  state: ClusterState,
  vms: readonly Vm[],
  forecasts: readonly Forecast[],
  wallMs: number,
): Steps<VmGaps[]> {
  const deaths = new Map<string, Death>();
  for (const { host, quorum, vms: fates } of forecasts) {
    // A forecast also has VMs of other hosts, which the death would stop.
    for (const fate of fates) if (fate.from === host && !fate.isStopped) deaths.set(fate.name, { quorum, fate });
    yield;
  }
  const listed = vms.filter(({ deleting, isolated }) => !deleting && isolated !== true);
  return yield* mapInSteps(listed, (vm) => gapsOfVm(state, vm, deaths.get(vm.name), wallMs));
}
