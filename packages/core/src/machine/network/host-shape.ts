/**
 * Applies the commands that shape the traffic between a host and the others. The host's record keeps the request in
 * `shape`, whose `step` is `asked`, `active`, `ending` or `failed`. See docs/internals/decisions/shaping.md.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import type { Host } from '../../model/host/host.ts';
import { isFenced } from '../../model/vm/vm.ts';
import { aboutHost } from '../about.ts';
import { listed } from '../rollout/guard.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import type { NetworkCommand } from './commands.ts';
import { profileRefusal } from './profiles.ts';

/**
 * Refuses traffic shaping while fenced VMs run. Even a mild limit can delay lease renewals when a volume copy saturates
 * the link. For a host that may vote, the VMs of all hosts count, because every lease may depend on it.
 */
function freezeRefusal(state: ClusterState, { id, name, settings, membership }: Host): Verdict | undefined {
  const mayVote = membership === 'voter' || settings.role !== 'agent';
  const vms = mayVote ? [...state.vms()] : [...state.vmsOnHost(id), ...state.vmsMovingTo(id)];
  const names = vms.filter((vm) => vm.power === 'running' && isFenced(vm.spec)).map((vm) => vm.name);
  if (names.length === 0) return undefined;
  const risk = `a bad link can cost ${name} its lease${mayVote ? ', and the cluster its quorum' : ''}. Then ${listed(names.sort())} may be frozen, or restarted on another host`;
  return no(ERROR_CODES.refused, `${risk}: consent with acceptFreeze`, { name, risk });
}

/** Asks the host to stop shaping. A failed request has nothing to undo, so it is removed immediately. */
function endEarly(tx: Transaction, { shape, ...rest }: Host): Verdict {
  if (shape === undefined || shape.step === 'ending') return unchanged();
  if (shape.step === 'failed') tx.put(rest);
  else tx.put<Host>({ ...rest, shape: { ...shape, step: 'ending' } });
  return done();
}

/** Applies `hostShape`. It replaces an earlier request, so repeating it starts the time again. */
export function applyHostShape(tx: Transaction, command: NetworkCommand<'hostShape'>): Verdict {
  const { name, shape: profile, seconds, acceptFreeze } = command;
  const host = tx.state.hostByName(name);
  if (host === undefined) return notFound('host', name);
  if (profile === null) return endEarly(tx, host);
  const unknownProfile = profileRefusal(tx.state, profile);
  if (unknownProfile !== undefined) return unknownProfile;
  if (!host.reachable)
    return no(ERROR_CODES.refused, `host ${name} is unreachable: shape it when it is back`, { name });
  if ([...tx.state.hosts()].length === 1)
    return no(ERROR_CODES.refused, `${name} is the only host: \`n3xctl network shape\` shapes the links of VMs`, {
      name,
    });
  const refusal = acceptFreeze ? undefined : freezeRefusal(tx.state, host);
  if (refusal !== undefined) return refusal;
  tx.put<Host>({ ...host, shape: { profile, seconds, index: tx.index, sinceMs: tx.atMs, step: 'asked' } });
  tx.event(aboutHost(host), 'Shaped', `its traffic with other hosts gets the link profile ${profile} for ${seconds} s`);
  return done();
}

/** Applies `hostShaped`, in which a host reports that its shaping has begun, ended or failed. */
export function applyHostShaped(
  tx: Transaction,
  { hostId, index, isOn, failure }: NetworkCommand<'hostShaped'>,
): Verdict {
  const host = tx.state.host(hostId);
  if (host === undefined) return unchanged();
  const { shape, ...rest } = host;
  // Ignore a report about another request or a failed one, and a report of a start that is no longer awaited.
  if (shape?.index !== index || shape.step === 'failed' || (isOn && shape.step !== 'asked')) return unchanged();
  if (isOn) tx.put<Host>({ ...rest, shape: { ...shape, step: 'active' } });
  else if (failure === undefined) {
    tx.put(rest);
    tx.event(aboutHost(host), 'ShapingEnded', `the link profile ${shape.profile} has ended`);
  } else {
    tx.put<Host>({ ...rest, shape: { ...shape, step: 'failed', failure } });
    tx.event(aboutHost(host), 'ShapingFailed', failure, 'warning');
  }
  return done();
}
