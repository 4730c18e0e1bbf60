/** The status of a VM as users see it: the last report, corrected by the state of its host. */

import { DEVICE_MISSING, usedDevices } from '../../model/device/device-uses.ts';
import { absenceOf, RESTART_TEXT } from '../../model/host/absence.ts';
import type { Host } from '../../model/host/host.ts';
import { contactSinceMs } from '../../model/host/missed.ts';
import { NO_ROOM } from '../../model/placement/reservation.ts';
import { COLLIDES } from '../../model/vm/claims.ts';
import { isFenced, type Vm, type VmPhase, type VmStatus } from '../../model/vm/vm.ts';
import { VOLUMES_DIFFER, volumesDifferProblem } from '../../model/volume/found-volumes-text.ts';

/**
 * The status to show. A VM on an unreachable host is `lost`, because its last report may be outdated. The stored record
 * does not change for that, so nothing has to be undone when the host is back.
 */
export function effectiveStatus(vm: Vm, host: Host | undefined): VmStatus {
  if (vm.assignment === null || host?.reachable === true) return correctedStatus(vm);
  const who = host === undefined ? `host ${vm.assignment.hostId}` : `host ${host.name}`;
  const { restarting } = host ?? {};
  if (restarting !== undefined && host?.membership !== 'lost') {
    const until = `, and is restarted elsewhere ${Math.ceil(restarting.waitMs / 1000)} s after the restart began`;
    const message = `${who} ${RESTART_TEXT[restarting.cause ?? 'restart']}: the VM may keep running there${isFenced(vm.spec) ? until : ''}; last seen ${vm.status.phase}`;
    return { ...vm.status, phase: 'lost', reason: 'HostRestarting', message, sinceMs: restarting.sinceMs };
  }
  const { code = 'HostUnreachable', text = 'is unreachable' } = host === undefined ? {} : absenceOf(host);
  const lossText =
    code === 'HostUnreachable' && host?.inOutage && isFenced(vm.spec)
      ? `was lost with most other agent hosts: the VM fails over after the cluster's outage-wait, or \`n3xctl host evacuate ${host.name}\``
      : text;
  return {
    ...vm.status,
    phase: 'lost',
    reason: 'HostLost',
    message: host?.guestsOff === true ? `${who} ${lossText}` : `${who} ${lossText}; last seen ${vm.status.phase}`,
    sinceMs: host === undefined ? vm.status.sinceMs : Math.max(contactSinceMs(host), vm.status.sinceMs),
  };
}

/**
 * Returns the reported status, corrected for what only the cluster knows. If the VM is blocked by its volumes or by a
 * quota, that is the reason to show, whatever its host reports.
 */
function correctedStatus(vm: Vm): VmStatus {
  const { status, overQuota } = vm;
  const differs = volumesDifferProblem(vm);
  if (differs !== undefined) return { ...status, reason: VOLUMES_DIFFER, message: differs.slice(0, 1024) };
  if (overQuota !== undefined) return { ...status, reason: 'QuotaExceeded', message: overQuota };
  if (vm.collision !== undefined) return { ...status, reason: COLLIDES, message: vm.collision.message };
  // The VM has released its vCPUs and memory, and waits to get them back. That is the phase `pending`, which hosts
  // cannot report.
  if (status.reason === NO_ROOM && vm.room === 'released') return { ...status, phase: 'pending' };
  // A stopped VM that was taken off a lost host gets no further report, so this reason would outlast the loss.
  if (status.phase === 'stopped' && status.reason === 'HostLost') return { ...status, reason: '', message: '' };
  return withDroppedDevices(vm);
}

/**
 * Returns the status, with a note if the rollback of a failed update has dropped the devices that the update added. The
 * VM would otherwise look healthy.
 */
function withDroppedDevices({ name, spec, status, revision, revisions, memberOf }: Vm): VmStatus {
  // If the current build is a rollback, the newest past build is the one that it replaced.
  const failed = revision?.restores === undefined ? undefined : revisions?.at(-1);
  if (failed?.outcome !== 'failed' || status.phase !== 'running' || status.reason !== '') return status;
  const dropped = usedDevices(failed.spec).filter((one) => !usedDevices(spec).includes(one));
  if (dropped.length === 0) return status;
  const wayOut = `Repeat the update, or accept this with \`n3xctl vm update ${memberOf?.set ?? name} --rebuild\``;
  const message = `it runs without ${dropped.join(', ')}, because its update was rolled back. ${wayOut}. The cause: ${failed.message ?? 'unknown'}`;
  return { ...status, reason: DEVICE_MISSING, message: message.slice(0, 1024) };
}

/** The phase to show. */
export function effectivePhase(vm: Vm, host: Host | undefined): VmPhase {
  return effectiveStatus(vm, host).phase;
}
