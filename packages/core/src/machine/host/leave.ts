/**
 * Applies the commands by which hosts leave the cluster or are removed from it. A host first gets the `membership`
 * `leaving`. Its record is deleted once it is out of the Raft group. A `lost` host is one that a recovery of the
 * cluster has left out.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { firstFew } from '../../base/first-few.ts';
import type { Host } from '../../model/host/host.ts';
import { withoutMove } from '../../model/move/move.ts';
import { isFenced, type Vm, vmVolumes, withoutProcess } from '../../model/vm/vm.ts';
import { aboutHost } from '../about.ts';
import { restoreAdvice } from '../backup/record.ts';
import { finishMirroredDeletions, isMirroredElsewhere } from '../mirror/take-over.ts';
import { cancelMovesTo } from '../move/moving.ts';
import { exposeSecrets, lastReaderRefusal } from '../secret/wraps.ts';
import { heldOnlyBy } from '../snapshot/keeping.ts';
import { newestReplica } from '../snapshot/replicas.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { removeVm } from '../vm/vm.ts';
import { giveUpVolumeMoves } from '../volume/move.ts';
import { unsettleVolumes } from '../volume/volumes.ts';
import type { HostCommand } from './commands.ts';
import { distrust, rememberHost } from './compromised.ts';

/** Maximum number of VMs or hosts named in one message. */
const NAMES_IN_MESSAGE = 8;
/** Maximum number of names in the details of a refusal. */
const NAMES_IN_DETAILS = 64;

/**
 * Hosts other than `host` that may vote: servers and hosts with the role auto that are in the group and not leaving.
 */
export function otherPossibleVoters(tx: Transaction, host: Host): Host[] {
  return [...tx.state.hosts()].filter(
    ({ id, settings, membership }) =>
      id !== host.id && settings.role !== 'agent' && membership !== 'leaving' && membership !== 'lost',
  );
}

/**
 * Why removing `host` now would endanger the quorum; undefined when it is safe. The other voters must form a quorum
 * without it. Only reachable ones count, because `host` may be gone before the change is complete, or is gone already.
 */
function departureRefusal(tx: Transaction, host: Host): Verdict | undefined {
  const { name } = host;
  if (tx.state.hostCount === 1) {
    const wayOut = 'join another, which keeps the VMs and everything else, or first delete all that the cluster has';
    return no(ERROR_CODES.refused, `host ${name} is the only host of the cluster and cannot leave it: ${wayOut}`, {
      name,
    });
  }
  const possibleVoters = otherPossibleVoters(tx, host);
  if (possibleVoters.length === 0) {
    return no(
      ERROR_CODES.refused,
      `host ${name} is the last server: join another, or give an agent the role auto, before this host leaves`,
      { name },
    );
  }
  if (host.membership !== 'voter') return undefined;
  const voters = [...tx.state.hosts()].filter((other) => other.membership === 'voter' && other.id !== host.id);
  // If the host is the only voter, another server takes over, so at least one must be reachable.
  const needed = voters.length === 0 ? possibleVoters : voters;
  const up = needed.filter((other) => other.reachable);
  const quorum = voters.length === 0 ? 1 : Math.floor(voters.length / 2) + 1;
  if (up.length >= quorum) return undefined;
  const down = needed.filter((other) => !other.reachable).map((other) => other.name);
  const isSingular = down.length === 1;
  return no(
    ERROR_CODES.refused,
    `host ${name} is needed: ${firstFew(down, NAMES_IN_MESSAGE)} ${isSingular ? 'is' : 'are'} unreachable, and without ${name} the other voters would have no quorum. Bring ${isSingular ? 'it' : 'them'} back, or remove ${isSingular ? 'it' : 'them'} with \`n3xctl host remove\` first`,
    { name, unreachable: down.slice(0, NAMES_IN_DETAILS) },
  );
}

function startLeaving(tx: Transaction, host: Host): void {
  tx.put({ ...host, membership: 'leaving', generation: host.generation + 1 });
}

/** Volumes with data on a host, as text: volumes of VMs that have no host now, and volumes without a VM. */
function volumesOn({ state }: Transaction, hostId: number): string[] {
  const found: string[] = [];
  for (const vm of state.vms()) {
    for (const { created, place, name } of vmVolumes(vm)) {
      if (created && place?.hostId === hostId) found.push(`${name} of VM ${vm.name}`);
    }
  }
  for (const { uid, created, place } of state.table('volume').all())
    if (created && place?.hostId === hostId) found.push(uid);
  return found;
}

/**
 * Applies `hostLeave`. Refused while the quorum needs the host, or while it has VMs, volumes or the only copy of
 * anything.
 */
export function applyHostLeave(tx: Transaction, command: HostCommand<'hostLeave'>): Verdict {
  const host = tx.state.hostByName(command.name);
  if (host === undefined) return notFound('host', command.name);
  if (host.membership === 'leaving') return unchanged({ hostId: host.id });
  const refusal = departureRefusal(tx, host) ?? lastReaderRefusal(tx.state, host);
  if (refusal !== undefined) return refusal;
  const vms = [...tx.state.vmsOnHost(host.id)].map((vm) => vm.name).sort();
  if (vms.length > 0) {
    const removeAdvice = host.reachable ? '' : `, or give it up with \`n3xctl host remove ${host.name}\``;
    return no(
      ERROR_CODES.refused,
      `host ${host.name} still has the VMs ${firstFew(vms, NAMES_IN_MESSAGE)}: move them off with \`n3xctl host drain ${host.name}\`, or delete them, before it leaves${removeAdvice}`,
      { name: host.name, vms: vms.slice(0, NAMES_IN_DETAILS) },
    );
  }
  const volumes = volumesOn(tx, host.id);
  if (volumes.length > 0) {
    return no(
      ERROR_CODES.refused,
      `host ${host.name} still has the volumes ${firstFew(volumes, NAMES_IN_MESSAGE)}: move a VM with \`n3xctl vm migrate\`, and a detached volume with \`n3xctl volume move\`, or delete them, before it leaves`,
      { name: host.name, volumes: volumes.slice(0, NAMES_IN_DETAILS) },
    );
  }
  const held = heldOnlyBy(tx.state, host.id);
  if (held.length > 0) {
    return no(
      ERROR_CODES.refused,
      `only host ${host.name} has ${firstFew(held, NAMES_IN_MESSAGE)}: drain it and wait until other hosts have copies, or delete snapshots and end replication, before it leaves`,
      { name: host.name },
    );
  }
  startLeaving(tx, host);
  tx.event(aboutHost(host), 'Leaving', 'asked to leave the cluster');
  return done({ hostId: host.id });
}

/** Applies `hostRemove` for a compromised host, which may be up, leaving or gone. */
function removeCompromised(tx: Transaction, name: string): Verdict {
  const former = tx.state.cluster?.formerHosts?.findLast((one) => one.name === name);
  const host = tx.state.hostByName(name);
  if (host === undefined) {
    if (former === undefined) return notFound('host', name);
    const newName = tx.state.hostByPeer(former.peerId)?.name;
    if (newName === undefined) return distrust(tx, former);
    return no(ERROR_CODES.refused, `host ${name} has joined again as ${newName}: remove it under that name`, { name });
  }
  const refusal = host.membership === 'leaving' ? undefined : departureRefusal(tx, host);
  if (refusal !== undefined) return refusal;
  if (host.removed !== 'compromised') {
    startLeaving(tx, { ...host, removed: 'compromised' });
    tx.event(aboutHost(host), 'Removing', `given up as compromised; ${fateText(tx, host)}`, 'warning');
  }
  return distrust(tx, host);
}

/**
 * Applies `hostRemove`. The host's VMs stay assigned until it is out of the Raft group: if it comes back before that,
 * it must not treat them as orphans.
 */
export function applyHostRemove(tx: Transaction, command: HostCommand<'hostRemove'>): Verdict {
  if (command.compromised === true) return removeCompromised(tx, command.name);
  const host = tx.state.hostByName(command.name);
  if (host === undefined) return notFound('host', command.name);
  const { name } = host;
  const vms = [...tx.state.vmsOnHost(host.id)].map((vm) => vm.name).sort();
  const values = { hostId: host.id, vms: vms.length };
  if (host.membership === 'leaving') return unchanged(values);
  if (host.reachable && !command.force) {
    return no(
      ERROR_CODES.refused,
      `host ${name} is up: let it leave with \`n3xctl cluster leave ${name}\`. Removal is for a host that is lost; --force removes this one anyway, and its VMs keep running there unmanaged`,
      { name },
    );
  }
  const refusal = departureRefusal(tx, host);
  if (refusal !== undefined) return refusal;
  startLeaving(tx, { ...host, removed: 'givenUp' });
  const given = `given up${host.reachable ? ' although it is reachable' : ''}`;
  tx.event(aboutHost(host), 'Removing', `${given}; ${fateText(tx, host)}`, 'warning');
  exposeSecrets(tx, host);
  return done(values);
}

/** Describes what happens to the VMs of a removed host. */
function fateText(tx: Transaction, host: Host): string {
  const vms = [...tx.state.vmsOnHost(host.id)].sort((a, b) => (a.name < b.name ? -1 : 1));
  if (vms.length === 0) return 'it had no VMs';
  const moving = vms.filter(({ spec }) => isFenced(spec));
  const lost = vms.filter(({ spec }) => !isFenced(spec));
  const parts: string[] = [];
  if (moving.length > 0)
    parts.push(
      `its VMs move to other hosts: ${firstFew(
        moving.map(({ name }) => name),
        NAMES_IN_MESSAGE,
      )}`,
    );
  if (lost.length > 0)
    parts.push(
      `its VMs are lost with it: ${firstFew(
        lost.map(({ name }) => name),
        NAMES_IN_MESSAGE,
      )}`,
    );
  return parts.join('; ');
}

/**
 * Unassigns a VM whose host was removed, and marks it as lost. The record stays, but the VM starts nowhere until a user
 * starts it.
 */
function abandon(tx: Transaction, vm: Vm, host: Host): void {
  const about = { kind: 'vm', name: vm.name } as const;
  if (vm.deleting) {
    removeVm(tx, vm);
    tx.event(about, 'Deleted', `was lost with host ${host.name}`);
    return;
  }
  // `home` is set if the VM may have data on its host outside its volumes.
  const hasData = vmVolumes(vm).some(({ created }) => created) || vm.home !== undefined;
  // The advice names the best way to get the data back: a mirror, then a replica.
  const message = isMirroredElsewhere(vm)
    ? `host ${host.name} was removed: \`n3xctl vm start ${vm.name}\` continues with its mirrored data on another host`
    : newestReplica(tx.state, vm) !== undefined
      ? `host ${host.name} was removed: continue from its replica with \`n3xctl vm failover ${vm.name}\`, or bring that host back`
      : hasData
        ? `host ${host.name} was removed, and the VM's data with it: bring that host back, recreate its volumes with \`n3xctl vm recreate-volumes ${vm.name}\` and start it, or delete it${restoreAdvice(vm)}`
        : `host ${host.name} was removed: start the VM to recreate it, or delete it`;
  const status = withoutProcess(vm.status);
  tx.putVmStatus(
    { ...unsettleVolumes(withoutMove(vm)), power: 'stopped', assignment: null, generation: vm.generation + 1 },
    { ...status, phase: 'lost', reason: 'HostRemoved', message },
  );
  tx.event(about, 'HostRemoved', message, 'error');
}

/**
 * Applies `hostRemoved`: deletes a leaving host, and marks its remaining VMs as lost. Refused while it still has fenced
 * VMs.
 */
export function applyHostRemoved(tx: Transaction, command: HostCommand<'hostRemoved'>): Verdict {
  const host = tx.state.host(command.hostId);
  if (host === undefined) return unchanged();
  if (host.membership !== 'leaving') {
    return no(ERROR_CODES.refused, `host ${host.name} is not leaving: ask with \`n3xctl cluster leave\` first`, {
      name: host.name,
    });
  }
  // Sorted by name, because a restored state has them in another order, and the answer and the history must not differ.
  const vms = [...tx.state.vmsOnHost(host.id)].sort((a, b) => (a.name < b.name ? -1 : 1));
  const leased = vms.filter(({ spec }) => isFenced(spec));
  if (leased.length > 0) {
    const message = `host ${host.name} may still run VMs under a lease: it is removed once the lease has expired`;
    return no(ERROR_CODES.refused, message, {
      name: host.name,
      vms: leased.slice(0, NAMES_IN_DETAILS).map(({ name }) => name),
    });
  }
  cancelMovesTo(tx, host);
  giveUpVolumeMoves(tx, host);
  for (const vm of vms) abandon(tx, vm, host);
  exposeSecrets(tx, host);
  finishMirroredDeletions(tx, host);
  tx.delete(host);
  rememberHost(tx, host, false);
  tx.event(aboutHost(host), 'Left', `has left the cluster; its id ${host.id} is not used again`);
  return done();
}
