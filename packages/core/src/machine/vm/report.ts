/**
 * Applies the reports of hosts about their VMs: a new status, the verdict on a new build (a report's `gate`), or a
 * finished removal.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import type { ClusterEvent } from '../../model/event.ts';
import { isLeaving, moveOf } from '../../model/move/move.ts';
import { skippedText } from '../../model/start-order/start-order.ts';
import { FROZEN } from '../../model/vm/frozen.ts';
import { LEASE_LOST } from '../../model/vm/health.ts';
import { IGNORED_STOPS_SINCE, STOP_IGNORED } from '../../model/vm/ignored-stop.ts';
import { killedText, STOPPED_HARD } from '../../model/vm/killed-text.ts';
import type { Vm, VmPhase, VmStatus } from '../../model/vm/vm.ts';
import { hostBoundText } from '../../model/volume/data-place-text.ts';
import { aboutVm } from '../about.ts';
import { keepReleasedClaims } from '../claim/released.ts';
import { inForce } from '../in-force.ts';
import type { Entry } from '../kind.ts';
import { finishMove } from '../move/move.ts';
import { giveUp } from '../move/moving.ts';
import { withStartSeen } from '../move/starts.ts';
import { followWayBack } from '../move/way-back.ts';
import { settleFormerAddresses } from '../network/address-release.ts';
import { withRunningLinks } from '../network/running-links.ts';
import { builtOverQuotaText, growthExcesses } from '../project/quota.ts';
import { memberFailed } from '../set/set.ts';
import { same } from '../state/difference.ts';
import { clip, type Transaction } from '../state/transaction.ts';
import { done, no, notMember, unchanged, type Verdict } from '../verdict.ts';
import { declareNewPlaces, growDeclared } from '../volume/declared.ts';
import { forgetDetached, updateMountPoints } from '../volume/renamed.ts';
import { markVmDeleted, withoutOldDiskCount } from '../volume/volumes.ts';
import { withoutColdBuild } from './cold-build.ts';
import type { VmCommand, VmReport } from './commands.ts';
import { noteLastFiles, warnDroppedPlaces, withReportedPlaces } from './data-places.ts';
import { withoutFormerGrace } from './grace.ts';
import { keepsReason, settleIgnoredStop } from './ignored-stop.ts';
import { canRollBack, growthShortageText, storeOutgrown } from './outgrown.ts';
import { hasComposedMessage } from './own-words.ts';
import { applyTrialResult } from './update.ts';
import { deleteVm, removeVm } from './vm.ts';
import { asRecorded, withoutUsedLookup } from './vouching.ts';

/** Phases that only the cluster sets. Hosts never report them. */
const NOT_REPORTED: ReadonlySet<VmPhase> = new Set<VmPhase>(['pending', 'lost']);

const SEVERITY: Partial<Record<VmPhase, ClusterEvent['severity']>> = { failed: 'error', unhealthy: 'warning' };
const REASON: Partial<Record<VmPhase, string>> = {
  building: 'Building',
  starting: 'Starting',
  running: 'Running',
  unhealthy: 'Unhealthy',
  stopping: 'Stopping',
  stopped: 'Stopped',
  failed: 'Failed',
};

/** Whether a lost lease has just ended the VM. The phase may not show that: it can be `starting` before and after. */
function hasLostLease({ status: before }: Vm, { reason }: VmStatus): boolean {
  return reason === LEASE_LOST && before.reason !== LEASE_LOST;
}

/** A report of a freeze comes late, if at all. The host tells its times afterwards (`host/witnessed.ts`). */
function isFreezeOrThaw(tx: Transaction, { status: before }: Vm, { phase, reason, pid }: VmStatus): boolean {
  const isThaw = before.reason === FROZEN && phase === 'running' && pid === before.pid;
  return (reason === FROZEN || isThaw) && inForce(tx.state, 9);
}

/** Whether the guest has just ignored a stop. The phase may not show that: a guest that cannot be asked stays `running`. */
function isNewlyIgnored(tx: Transaction, { status: before }: Vm, { reason, observedGeneration }: VmStatus): boolean {
  const isKnown = before.reason === STOP_IGNORED && before.observedGeneration === observedGeneration;
  return reason === STOP_IGNORED && !isKnown && inForce(tx.state, IGNORED_STOPS_SINCE);
}

/** Warns once for each process about slower I/O that its host has fallen back to. */
function recordIoFallbacks(tx: Transaction, vm: Vm, { io }: VmStatus): void {
  for (const fallback of io?.fallbacks ?? []) {
    if (!vm.status.io?.fallbacks.includes(fallback)) tx.event(aboutVm(vm.name), 'SlowerIo', fallback, 'warning');
  }
}

/** Adds an event, once per process, if the VM started although some VMs that it should start after were not ready. */
function recordSkippedStartOrder(tx: Transaction, { name, status: before }: Vm, { skipped, pid }: VmStatus): void {
  if (skipped === undefined || (before.skipped !== undefined && before.pid === pid)) return;
  const severity = skipped.some(({ why }) => why === 'late' || why === 'failing') ? 'warning' : 'info';
  tx.event(aboutVm(name), 'StartedOutOfOrder', skippedText(skipped), severity);
}

function recordPhaseEvent(tx: Transaction, vm: Vm): void {
  const { phase, reason, message } = vm.status;
  const severity = reason === LEASE_LOST ? 'warning' : (SEVERITY[phase] ?? 'info');
  tx.event(
    aboutVm(vm.name),
    reason === '' ? (REASON[phase] ?? phase) : reason,
    message === '' ? phase : `${phase}: ${message}`,
    severity,
  );
}

/**
 * Records the outcome of a build; false when it is known already. If a build fails on one VM of a set, the set stops
 * its update.
 */
function recordBuildOutcome(tx: Transaction, vm: Vm, gate: NonNullable<VmReport['gate']>): boolean {
  const outcome = applyTrialResult(tx, vm, gate);
  if (outcome === undefined) return false;
  if (outcome !== 'ready') memberFailed(tx, vm, gate.message);
  return true;
}

/** Whether a report is about this VM and its current assignment. */
function isCurrent({ uid, assignment }: Vm, hostId: number, report: VmReport): boolean {
  return uid === report.uid && assignment?.hostId === hostId && assignment.epoch === report.epoch;
}

/** The status to store: the reported one, with the parts that a report does not replace. */
function mergedStatus(tx: Transaction, vm: Vm, hostId: number, report: VmReport): VmStatus {
  const isForOldSpec = report.status.observedGeneration < vm.generation;
  const recorded = asRecorded(tx.state, vm, hostId, report.status);
  const { sinceMs, evaluated, ...rest } = isForOldSpec ? withoutOldDiskCount(vm, recorded) : recorded;
  const isNewPhase = report.status.phase !== vm.status.phase;
  // A report without evaluated resources does not erase the known ones.
  const knownResources = evaluated ?? vm.status.evaluated;
  const status = {
    ...rest,
    sinceMs: isNewPhase ? sinceMs : vm.status.sinceMs,
    ...(knownResources === undefined ? {} : { evaluated: knownResources }),
  };
  if (keepsReason(tx.state, vm, status)) {
    status.reason = vm.status.reason;
    status.message = vm.status.message;
  }
  return status;
}

/** Returns the VM with a new status, and with the other fields that follow from it. */
function withStatus(vm: Vm, status: VmStatus): Vm {
  const { stateVersion, machineType } = status.built ?? {};
  const fromBuild = {
    ...(stateVersion && { stateVersion }),
    ...(machineType && { identity: { ...vm.identity, machineType } }),
  };
  const isNewProcess = status.pid !== vm.status.pid && vm.status.observedGeneration === vm.generation;
  const afterStart = isLeaving(vm) ? vm : withStartSeen(vm, status);
  // `formerGraceSeconds` is an earlier, longer host-loss grace period, which only the previous process may still have.
  const base = isNewProcess && vm.formerGraceSeconds !== undefined ? withoutFormerGrace(afterStart) : afterStart;
  // Drops the markers that last only until the host has reported the new build.
  return withoutColdBuild(withoutUsedLookup({ ...base, status, ...fromBuild }));
}

/**
 * Warns when a VM loses a runner that n3x did not build. That happens when it gets a new directory, as in a failover or
 * a rename.
 */
function warnOfRevertedRunner(tx: Transaction, vm: Vm, status: VmStatus): void {
  const { foreignRunner, currentRunner } = vm.status;
  if (foreignRunner === undefined || status.foreignRunner !== undefined || vm.deleting) return;
  if (currentRunner !== undefined && status.currentRunner !== undefined) return;
  const message = `goes back to n3x's build, because n3x did not build ${foreignRunner}: run \`n3xctl vm update ${vm.name} --rebuild\``;
  tx.event(aboutVm(vm.name), 'RunnerReverted', message, 'warning');
}

/** Records the events for the change of `vm` to `status`. `stored` is the VM after that change. */
function recordStatusEvents(tx: Transaction, vm: Vm, status: VmStatus, stored: Vm): void {
  if (status.killed !== undefined && !same(status.killed, vm.status.killed)) {
    tx.event(aboutVm(vm.name), STOPPED_HARD, killedText(vm, status.killed), 'warning');
  }
  if (status.rebootCause !== undefined && status.rebootCause.generation !== vm.status.rebootCause?.generation)
    tx.event(aboutVm(vm.name), 'RebootNeeded', `reboots for its new build, because ${status.rebootCause.message}`);
  warnOfRevertedRunner(tx, vm, status);
  recordIoFallbacks(tx, vm, status);
  recordSkippedStartOrder(tx, vm, status);
  // A halt means that the host has given up on the VM. That deserves an event, even if the VM had already failed
  // before.
  const halted = status.halt !== undefined && !same(status.halt, vm.status.halt);
  // A guest that hangs is often unhealthy before its watchdog expires, so the phase alone would not show the change.
  const hasStalled = status.runState !== undefined && status.runState !== vm.status.runState;
  if (isNewlyIgnored(tx, vm, status)) tx.event(aboutVm(vm.name), STOP_IGNORED, status.message, 'warning');
  else if (isFreezeOrThaw(tx, vm, status)) return;
  else if (status.phase !== vm.status.phase || halted || hasStalled || hasLostLease(vm, status))
    recordPhaseEvent(tx, stored);
}

/**
 * Whether the VM has this status already. Some messages are worded by the state machine and not by the reporting host,
 * so they can differ between hosts. Such a status does not count as repeated, unless the VM is leaving and keeps its
 * message anyway.
 */
function isRepeated(vm: Vm, status: VmStatus): boolean {
  const keepsMessage = isLeaving(vm) && !vm.deleting;
  return same(vm.status, status) && (keepsMessage || !hasComposedMessage(vm.status));
}

/** Applies one report; false when it is outdated, invalid or contains nothing new. */
function applyReport(tx: Transaction, hostId: number, report: VmReport): boolean {
  const vm = tx.state.vm(report.name);
  if (vm === undefined || !isCurrent(vm, hostId, report) || NOT_REPORTED.has(report.status.phase)) return false;
  const gate = vm.deleting ? undefined : report.gate;
  const status = mergedStatus(tx, vm, hostId, report);
  if (isRepeated(vm, status)) return gate !== undefined && recordBuildOutcome(tx, vm, gate);
  const updated = enforceQuota(tx, vm, withRunningLinks(tx, vm, withStatus(vm, status)));
  // A build can need more than the spec said. The host's capacity is checked only if the VM is to stay there.
  const host = !isLeaving(vm) && !vm.deleting ? tx.state.host(hostId) : undefined;
  const shortage = host === undefined ? undefined : growthShortageText(tx.state, host, vm, updated);
  // The new build does not fit its host. Fail the update, because the previous build still fits and keeps running.
  if (shortage !== undefined && canRollBack(vm))
    return recordBuildOutcome(tx, vm, {
      generation: vm.revision?.generation ?? 1,
      outcome: 'failed',
      message: shortage,
    });
  const stored =
    host === undefined || shortage === undefined ? tx.put(updated) : storeOutgrown(tx, updated, host, shortage);
  recordStatusEvents(tx, vm, status, stored);
  if (gate !== undefined) recordBuildOutcome(tx, stored, gate);
  return true;
}

/**
 * Updates a VM's `dataPlaces` (where its own Nix code keeps data) and `home` (the host that may hold data outside its
 * volumes) after a report. Abandons a move if new data binds the VM to its host.
 */
function updateDataPlaces(tx: Transaction, name: string): void {
  const reported = tx.state.vm(name);
  // A VM that leaves does not start its new build here.
  if (reported?.dataPlaces === undefined || reported.deleting) return;
  if (isLeaving(reported)) {
    noteLastFiles(tx, reported);
    return;
  }
  const vm = updateMountPoints(tx, forgetDetached(tx, reported));
  const next = withReportedPlaces(tx.state, vm);
  if (same(next.dataPlaces, vm.dataPlaces) && same(next.home, vm.home)) return;
  warnDroppedPlaces(tx, vm, next);
  const saved = tx.put(next);
  // The move was planned without these places.
  const whyBound = moveOf(saved) && hostBoundText(saved);
  if (whyBound !== undefined) giveUp(tx, saved, `it ${whyBound}`);
  declareNewPlaces(tx, vm, tx.state.vm(name) ?? saved);
}

/**
 * Enforces the quotas of the project. A VM whose build turned out too large is stopped. It counts with its requested
 * size until it is started again with enough quota.
 */
function enforceQuota(tx: Transaction, vm: Vm, next: Vm): Vm {
  if (same(vm.status.evaluated, next.status.evaluated) && vm.revision?.isCold === next.revision?.isCold) return next;
  const { overQuota: before, ...free } = next;
  const found = growthExcesses(tx.state, vm, free);
  if (found.length === 0) return free;
  const overQuota = clip(builtOverQuotaText(vm.name, found), 256);
  tx.event(aboutVm(vm.name), 'QuotaExceeded', overQuota, 'warning');
  if (vm.power === 'stopped') return { ...free, overQuota };
  const generation = vm.generation + 1;
  return { ...free, overQuota, power: 'stopped', generation, poweredGeneration: generation };
}

/** Applies `vmReport`: a host's reports about several of its VMs. */
export function applyVmReport(tx: Transaction, command: VmCommand<'vmReport'>): Verdict {
  const { hostId } = command;
  if (tx.state.host(hostId) === undefined) return notMember(hostId);
  let changed = false;
  for (const report of command.reports) {
    if (!applyReport(tx, hostId, report)) continue;
    settleIgnoredStop(tx, report.name);
    updateDataPlaces(tx, report.name);
    growDeclared(tx, report.name);
    settleFormerAddresses(tx, report.name);
    followWayBack(tx, report.name);
    changed = true;
  }
  return changed ? done() : unchanged();
}

/** Applies `vmRemoved`: a host has removed a VM that is being deleted or that moves to another host. */
export function applyVmRemoved(tx: Transaction, command: VmCommand<'vmRemoved'>, { cluster }: Entry): Verdict {
  const { name, uid, hostId, epoch } = command;
  const vm = tx.state.vm(name);
  // The VM is already gone, or another VM has its name. Either way there is nothing left to do.
  if (vm === undefined || vm.uid !== uid) return unchanged();
  if (vm.assignment?.hostId !== hostId || vm.assignment.epoch !== epoch) {
    return no(ERROR_CODES.conflict, `VM ${name} is not on host ${hostId} at epoch ${epoch}`, { name, hostId, epoch });
  }
  // After a cancelled move, the same host may have started the VM again at the same epoch.
  if (command.moveIndex !== (vm.deleting ? undefined : moveOf(vm)?.index)) {
    const message = `VM ${name} was removed from its host for a move that has since been cancelled: the VM still exists`;
    return no(ERROR_CODES.conflict, message, { name, hostId, epoch });
  }
  if (!vm.deleting && isLeaving(vm)) return finishMove(tx, cluster, vm);
  if (!vm.deleting) {
    return no(ERROR_CODES.refused, `VM ${name} is not being deleted: its host must not remove it`, { name });
  }
  const where = tx.state.host(hostId)?.name ?? `host ${hostId}`;
  if (vm.releasing === true) {
    // Its disks stay on the host and no longer belong to n3x.
    keepReleasedClaims(tx, vm);
    deleteVm(tx, vm);
    markVmDeleted(tx, vm);
    tx.event(aboutVm(name), 'Released', `handed back on ${where} as it was`);
  } else {
    removeVm(tx, vm);
    tx.event(aboutVm(name), 'Deleted', `removed from ${where}`);
  }
  return done();
}
