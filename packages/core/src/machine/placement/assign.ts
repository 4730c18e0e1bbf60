/** Assigns VMs to hosts. All assignments are made here. */

import { ERROR_CODES } from '../../base/errors.ts';
import { type Cluster, strategyOf } from '../../model/cluster/cluster.ts';
import type { Host } from '../../model/host/host.ts';
import type { PlacementDecision } from '../../model/placement/decision.ts';
import { formerEpoch } from '../../model/vm/frozen.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { findProject } from '../project/find.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, type Verdict } from '../verdict.ts';
import { withoutFormerGrace } from '../vm/grace.ts';
import { placeVolumes } from '../volume/volumes.ts';
import type { Misfit } from './fit.ts';
import { describeMisfit, explainMisfit, remedy } from './fit-text.ts';
import { misfitsOfReturn } from './return.ts';

/**
 * Who decided about a VM (`maker`), why (`cause`), and how the hosts compared (`weighing`). The rest of the decision's
 * record comes from the log entry.
 */
export type DecidedBy = Pick<PlacementDecision, 'maker' | 'cause' | 'weighing'>;

/**
 * Assigns a VM to a host. If a rule forbids it, nothing changes. `messageSuffix` is appended to the message about the
 * assignment, as in ` by hand`. It is empty for an ordinary decision of the scheduler.
 */
export function assign(
  tx: Transaction,
  cluster: Cluster,
  vm: Vm,
  host: Host,
  messageSuffix: string,
  by: DecidedBy,
): Verdict {
  const hint = messageSuffix === '' ? 'Decide again' : `\`n3xctl vm explain ${vm.name}\` shows where it fits`;
  const refusal = unfit(vm, host, misfitsOfReturn(vm, host, tx.state.indexes), hint, explainMisfit);
  if (refusal !== undefined) return refusal;
  if (strategyOf(cluster, findProject(tx.state, projectOf(vm.name)), vm.spec.placement) === 'round-robin')
    tx.put({ ...cluster, lastTurnHostId: host.id });
  // Reusing the VM's former epoch lets a process that is frozen on this host resume.
  const epoch = formerEpoch(vm, host.id) ?? tx.index;
  // Drop the traces of a failover. With a new epoch no old process can resume, so its grace period is dropped too.
  const {
    takenFrom: _,
    leaseEndedAtMs: _ended,
    failsOverFrom,
    ...free
  } = epoch === tx.index ? withoutFormerGrace(vm) : vm;
  tx.putVmStatus(
    {
      ...placeVolumes(tx, free, host),
      assignment: { hostId: host.id, epoch },
      decision: decision(tx, by, { hostId: host.id }),
    },
    { ...vm.status, phase: 'building', reason: 'Assigned', message: `assigned to ${host.name}${messageSuffix}` },
  );
  tx.event({ kind: 'vm', name: vm.name }, 'Assigned', `assigned to ${host.name}${messageSuffix}`);
  if (failsOverFrom !== undefined && failsOverFrom !== host.name && vm.power === 'running')
    tx.event({ kind: 'vm', name: vm.name }, 'FailedOver', `from ${failsOverFrom} to ${host.name}`);
  return done({ hostId: host.id, epoch });
}

/** Builds the record of this entry's placement decision: the chosen host, or the message for a VM that must wait. */
export function decision(
  tx: Transaction,
  { maker, cause, weighing }: DecidedBy,
  outcome: Pick<PlacementDecision, 'hostId' | 'message'>,
): PlacementDecision {
  return {
    atMs: tx.atMs,
    ...(cause === undefined ? {} : { cause }),
    ...outcome,
    index: tx.index,
    maker,
    ...(weighing === undefined ? {} : { weighing }),
  };
}

/** Turns misfits into a refusal to put a VM on a host. Undefined if there are none. */
export function unfit(
  vm: Vm,
  host: Host,
  brokenRules: readonly Misfit[],
  hint = 'Decide again',
  describe = describeMisfit,
): Verdict | undefined {
  if (brokenRules.length === 0) return undefined;
  const reasons = brokenRules.map(describe).join(' and ');
  const needs = brokenRules.find(({ rule }) => rule === 'needs');
  const wayOut = needs === undefined ? hint : `To make it fit: ${remedy(needs, host.name)}`;
  return no(ERROR_CODES.refused, `VM ${vm.name} cannot go to ${host.name}: it ${reasons}. ${wayOut}`, {
    name: vm.name,
    host: host.name,
    rules: brokenRules.map((misfit) => misfit.rule),
  });
}
