/** Applies the leader's choices of standby hosts, and the reports of the chosen hosts. */
import { problemWith } from '../../model/standby/standby.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { wantedBuild } from '../../model/vm/wanted-build.ts';
import { kind } from '../kind.ts';
import { same } from '../state/difference.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, notMember, unchanged, type Verdict } from '../verdict.ts';
import { STANDBY_COMMANDS, type StandbyChoice, type StandbyCommand, type StandbyReport } from './commands.ts';
import { needsStandby } from './readiness.ts';

function warnNoStandby(tx: Transaction, { name }: Vm, why: string): void {
  tx.event(
    { kind: 'vm', name },
    'NoStandby',
    `no other host has its runner, so a failover would build: ${why}`,
    'warning',
  );
}

/** Stores the standby hosts of one VM. Returns whether that changed anything. */
function storeChoice(tx: Transaction, { name, uid, hostIds }: StandbyChoice): boolean {
  const vm = tx.state.vm(name);
  if (vm?.uid !== uid) return false;
  const { standbyHosts: before = [], ...rest } = vm;
  const standbyHosts = [...new Set(hostIds)]
    .filter((hostId) => tx.state.host(hostId) !== undefined)
    .sort((a, b) => a - b)
    .map((hostId) => before.find((one) => one.hostId === hostId) ?? { hostId });
  if (same(standbyHosts, before)) return false;
  tx.put(standbyHosts.length === 0 ? rest : { ...rest, standbyHosts });
  if (standbyHosts.length === 0 && needsStandby(vm)) warnNoStandby(tx, vm, 'no other host could run it now');
  return true;
}

/** Whether every standby host has said that it cannot get the runner. */
function hasFailedOnAllStandbys(vm: Vm): boolean {
  const runner = wantedBuild(vm)?.runner;
  return vm.standbyHosts?.every((one) => problemWith(one, runner) !== undefined) === true;
}

/** Stores a standby host's report about one VM. Returns whether that changed anything. */
function storeReport(tx: Transaction, hostId: number, { name, uid, runner, problem }: StandbyReport): boolean {
  const vm = tx.state.vm(name);
  if (vm?.uid !== uid || vm.standbyHosts === undefined) return false;
  const entry = { hostId, ...(runner === undefined ? {} : { runner, ...(problem === undefined ? {} : { problem }) }) };
  const standbyHosts = vm.standbyHosts.map((one) => (one.hostId === hostId ? entry : one));
  if (same(standbyHosts, vm.standbyHosts)) return false;
  const next = tx.put({ ...vm, standbyHosts });
  if (hasFailedOnAllStandbys(next) && !hasFailedOnAllStandbys(vm))
    warnNoStandby(tx, vm, `${tx.state.host(hostId)?.name} ${problem?.message}`);
  return true;
}

function applyStandbyChoose(tx: Transaction, { choices }: StandbyCommand<'standbyChoose'>): Verdict {
  let changed = false;
  for (const choice of choices) changed = storeChoice(tx, choice) || changed;
  return changed ? done() : unchanged();
}

function applyStandbyReport(tx: Transaction, { hostId, reports }: StandbyCommand<'standbyReport'>): Verdict {
  if (tx.state.host(hostId) === undefined) return notMember(hostId);
  let changed = false;
  for (const one of reports) changed = storeReport(tx, hostId, one) || changed;
  return changed ? done() : unchanged();
}

/** Registers the commands about standby hosts. They have no records of their own, but are a field of their VM. */
export const STANDBY = kind({
  commands: STANDBY_COMMANDS,
  rules: {
    standbyChoose: { needs: 'server', apply: applyStandbyChoose },
    standbyReport: { needs: 'host', apply: applyStandbyReport },
  },
});
