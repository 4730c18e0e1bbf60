/**
 * Applies the commands that start and end the drain of a host, and that record its progress. The leader decides which
 * VM moves when.
 */
import { countText } from '../../base/count-text.ts';
import { ERROR_CODES } from '../../base/errors.ts';
import { type Drain, isDraining } from '../../model/host/drain.ts';
import type { Host } from '../../model/host/host.ts';
import { isLeaving, moveOf } from '../../model/move/move.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { aboutHost } from '../about.ts';
import { giveUp } from '../move/moving.ts';
import { vmsToDrain } from '../move/parked.ts';
import { unstartedFrom } from '../move/starts.ts';
import { keepCordon } from '../rollout/cordon.ts';
import { clip, type Transaction } from '../state/transaction.ts';
import { done, no, notFound, notMember, unchanged, type Verdict } from '../verdict.ts';
import type { HostCommand } from './commands.ts';

/** Applies `hostDrain`: cordons a host and starts its drain, or changes the parameters of a running one. */
export function applyHostDrain(tx: Transaction, command: HostCommand<'hostDrain'>): Verdict {
  const { mode, parallel, deadlineMs, isOff } = command;
  const host = tx.state.hostByName(command.name);
  if (host === undefined) return notFound('host', command.name);
  const values = { hostId: host.id };
  if (host.membership === 'leaving') {
    return no(ERROR_CODES.refused, `host ${host.name} is leaving the cluster: there is nothing to drain`, {
      name: host.name,
    });
  }
  // A host with `trouble` counts as unreachable, but its messages still arrive.
  if (isOff === true && (host.reachable || host.trouble !== undefined)) {
    return no(ERROR_CODES.refused, `host ${host.name} is reachable, so it is not off: leave out --host-is-off`, {
      name: host.name,
    });
  }
  const before = isDraining(host.drain) ? host.drain : undefined;
  // If a rollout has cordoned the host, the cordon must now outlast that rollout.
  const hasKeptCordon = keepCordon(tx, host.id);
  if (
    !hasKeptCordon &&
    before?.mode === mode &&
    before.parallel === parallel &&
    before.deadlineMs === deadlineMs &&
    before.isOff === isOff
  ) {
    return unchanged({ ...values, index: before.index });
  }
  const onHost = vmsToDrain(tx.state, host).length;
  const drain: Drain = {
    mode,
    parallel,
    index: before?.index ?? tx.index,
    startedAtMs: before?.startedAtMs ?? tx.atMs,
    total: before?.total ?? onHost,
    ...(deadlineMs === undefined ? {} : { deadlineMs }),
    ...(isOff === undefined ? {} : { isOff }),
  };
  tx.put({ ...host, drain, cordonedSinceMs: host.cordonedSinceMs ?? tx.atMs, generation: host.generation + 1 });
  // An evacuation does not wait for a live migration, unless that migration may not fall back to an offline one.
  const mustGoOffline = (vm: Vm): boolean =>
    mode === 'evacuate' && moveOf(vm)?.live !== undefined && !moveOf(vm)?.live?.only;
  for (const vm of [...tx.state.vmsOnHost(host.id)].filter(mustGoOffline).sort((a, b) => (a.name < b.name ? -1 : 1))) {
    giveUp(tx, vm, 'its host is evacuated, so it migrates offline');
  }
  const what =
    mode === 'drain'
      ? `${countText(onHost, 'VM')} to be moved off, ${parallel} at a time`
      : `${countText(onHost, 'VM')} to be moved off at once`;
  const reason = mode === 'drain' ? 'Draining' : 'Evacuating';
  tx.event(aboutHost(host), reason, `takes no more VMs; ${what}`, mode === 'drain' ? 'info' : 'warning');
  return done({ ...values, index: drain.index });
}

/**
 * Cancels the moves that a drain started, for VMs that still run on the host. The moves of VMs that are already
 * stopping continue.
 */
export function cancelDrainMoves(tx: Transaction, host: Host, reason: string): void {
  for (const vm of [...tx.state.vmsOnHost(host.id)].sort((a, b) => (a.name < b.name ? -1 : 1))) {
    const move = moveOf(vm);
    if (move === undefined || isLeaving(vm) || (move.cause !== 'drain' && move.cause !== 'evacuate')) continue;
    giveUp(tx, vm, reason);
  }
}

/** Applies `hostUndrain`: ends the drain and the cordon of a host. */
export function applyHostUndrain(tx: Transaction, command: HostCommand<'hostUndrain'>): Verdict {
  const host = tx.state.hostByName(command.name);
  if (host === undefined) return notFound('host', command.name);
  const { drain, cordonedSinceMs, ...rest } = host;
  if (drain === undefined && cordonedSinceMs === undefined) return unchanged({ hostId: host.id });
  cancelDrainMoves(tx, host, `the drain of ${host.name} was ended`);
  tx.put({ ...rest, generation: host.generation + 1 });
  const left = vmsToDrain(tx.state, host).length;
  const why = drain === undefined ? 'was cordoned' : `was drained with ${countText(left, 'VM')} left`;
  tx.event(aboutHost(host), 'Undrained', `${why}; takes VMs again`);
  return done({ hostId: host.id });
}

/** Applies `hostDrainNote`: records the outcome of a drain, or without one, why the drain waits. */
export function applyHostDrainNote(tx: Transaction, command: HostCommand<'hostDrainNote'>): Verdict {
  const { hostId, index, outcome } = command;
  const host = tx.state.host(hostId);
  if (host === undefined) return notMember(hostId);
  const before = host.drain;
  // The note is about an earlier drain, or one that has ended.
  if (before === undefined || before.index !== index || !isDraining(before)) return unchanged();
  const left = vmsToDrain(tx.state, host).length;
  if (outcome === 'drained' && left > 0) {
    const message = `host ${host.name} is not empty: ${countText(left, 'VM')} left`;
    return no(ERROR_CODES.conflict, message, { name: host.name });
  }
  const [unstarted] = outcome === 'drained' ? unstartedFrom(tx.state, hostId) : [];
  if (unstarted !== undefined) {
    const message = `host ${host.name} is not drained: VM ${unstarted.name} has not started on its new host`;
    return no(ERROR_CODES.conflict, message, { name: host.name });
  }
  const message = clip(command.message, 1024);
  if (before.outcome === outcome && (before.message ?? '') === message) return unchanged();
  const { outcome: _outcome, message: _message, left: _left, ...rest } = before;
  const waits = message === '' ? {} : { message };
  const drain: Drain = { ...rest, ...(outcome === undefined ? waits : { outcome, message, left }) };
  if (outcome === 'expired') cancelDrainMoves(tx, host, `the deadline of the drain of ${host.name} passed`);
  tx.put({ ...host, drain });
  switch (outcome) {
    case undefined:
      if (message !== '') tx.event(aboutHost(host), 'DrainWaits', message);
      else if (before.outcome !== undefined) tx.event(aboutHost(host), 'DrainGoesOn', 'the drain continues');
      break;
    case 'drained':
      tx.event(aboutHost(host), 'Drained', message);
      break;
    case 'stuck':
      tx.event(aboutHost(host), 'DrainStuck', message, 'warning');
      break;
    case 'expired':
      tx.event(aboutHost(host), 'DrainExpired', message, 'warning');
      break;
  }
  return done();
}
