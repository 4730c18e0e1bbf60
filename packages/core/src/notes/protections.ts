/** The protections that a change of a VM or a set ends. No request may end one in silence. */
import { firstFew } from '../base/first-few.ts';
import { hasLabels } from '../machine/backup/due.ts';
import { replicaPlan } from '../machine/snapshot/replicas.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { fits, type GuestSelector, selectorWords } from '../model/network-rule.ts';
import type { Note } from '../model/note.ts';
import { isDisposable, isFenced, type Vm, vmVolumes } from '../model/vm.ts';
import { projectOf } from '../model/vm-name.ts';

/** Most labels or selectors that a note names. */
const NAMED = 4;

function labelsText(labels: readonly (readonly [string, string])[]): string {
  return firstFew(
    labels.map((pair) => pair.join('=')),
    NAMED,
  );
}

function* endedBackups(state: ClusterState, name: string, before: Vm, after: Vm): Generator<Note> {
  for (const { name: schedule, settings } of state.table('backupschedule').all()) {
    const { select } = settings;
    if (projectOf(schedule) !== projectOf(name) || !hasLabels(before, select) || hasLabels(after, select)) continue;
    const message = `schedule ${schedule} no longer backs up ${name}: for that, it needs ${labelsText(Object.entries(select))}`;
    yield { code: 'BackupsEnd', message };
  }
}

/** The other end of a rule may be in another project, so only the VM's own end is named. */
function* endedRules(state: ClusterState, name: string, before: Vm, after: Vm): Generator<Note> {
  const isLost = (selector: GuestSelector) => fits(before, selector) && !fits(after, selector);
  for (const network of new Set(after.allocation.addresses?.map((one) => one.network))) {
    const { rules = [] } = state.table('network').get(network)?.spec ?? {};
    const lost = rules.flatMap(({ from, to }) => [from, to]).filter(isLost);
    if (lost.length === 0) continue;
    const selectors = firstFew([...new Set(lost.map((one) => selectorWords(one).join(' and ')))], NAMED);
    const isLimited = (vm: Vm) => rules.some(({ from, outside }) => outside !== undefined && fits(vm, from));
    const opened = isLimited(before) && !isLimited(after) ? ', so nothing limits its connections to the outside' : '';
    yield {
      code: 'RulesEnd',
      message: `the rules of network ${network} for ${selectors} do not apply to ${name}${opened}`,
    };
  }
}

function* endedFailover(state: ClusterState, name: string, before: Vm, after: Vm): Generator<Note> {
  if (replicaPlan(state, before) !== undefined && replicaPlan(state, after) === undefined)
    yield { code: 'ReplicasEnd', message: `${name} gets no more replicas` };
  if (isDisposable(after) && !isDisposable(before) && (vmVolumes(after).length > 0 || after.home !== undefined))
    yield { code: 'DataDisposable', message: `${name} loses its data whenever it gets another host` };
  const losesLimit = before.spec.maxLossSeconds !== undefined && after.spec.maxLossSeconds === undefined;
  const needsReplica = !isDisposable(after) && vmVolumes(after).some(({ mirror }) => mirror === undefined);
  if ((isFenced(before.spec) && !isFenced(after.spec)) || (losesLimit && needsReplica))
    yield { code: 'FailoverEnds', message: `${name} no longer starts on another host by itself when its host is lost` };
}

/** What `before` has, and `after` has not. The notes call the VM `name`, which for a member is its set. */
export function endedProtections(state: ClusterState, name: string, before: Vm, after: Vm): Note[] {
  return [
    ...endedBackups(state, name, before, after),
    ...endedRules(state, name, before, after),
    ...endedFailover(state, name, before, after),
  ];
}
