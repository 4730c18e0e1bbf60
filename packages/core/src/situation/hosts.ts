/** The situations of the cluster and of its hosts. */
import type { LocalStatus } from '../api/schemas.ts';
import type { Remedy, Situation } from '../api/situation-schemas.ts';
import { NONE } from '../base/none.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { absenceOf, RESTART_TEXT } from '../model/host/absence.ts';
import type { Host } from '../model/host/host.ts';
import { contactSinceMs } from '../model/host/missed.ts';
import { isFenced } from '../model/vm/vm.ts';

/** What the answering host knows beside the state. Without a leader, the state must show what that host sees itself. */
export interface Standpoint
  extends Pick<LocalStatus, 'name' | 'leaderId' | 'runsAlone' | 'takenOut' | 'superseded' | 'overloaded'> {
  readonly wallMs: number;
  /** Since when it has had no quorum, on the wall clock. */
  readonly quorumLostAtMs?: number | undefined;
}

/** The part of a situation that a host shares with its VMs. */
export type Cause = Pick<Situation, 'code' | 'severity' | 'fact' | 'sinceMs'>;

/** Why a host does not run its VMs, or soon will not. Undefined while it does. */
export function causeOf(host: Host, { name: self, leaderId }: Standpoint): Cause | undefined {
  const { name, membership, reachable, restarting } = host;
  if (membership === 'joining' || (reachable && membership !== 'lost')) return undefined;
  const { code, text } = absenceOf(host);
  const cause = (code: string, severity: Cause['severity'], text: string): Cause => ({
    code,
    severity,
    fact: `${name} ${text}`,
    sinceMs: contactSinceMs(host),
  });
  if (code === 'HostOff') return cause(code, 'warning', text);
  if (code !== 'HostUnreachable') return cause(code, 'error', code === 'HostLost' ? 'is lost' : 'does not keep up');
  if (restarting && (restarting.cause === undefined || restarting.cause === 'switch'))
    return cause('HostRestarting', 'info', RESTART_TEXT[restarting.cause ?? 'restart']);
  // Without a leader, the fault may be with the answering host.
  return cause('HostDown', 'error', leaderId === NONE ? `does not answer ${self}` : 'is down');
}

/** What a user can do about a host that is away. */
export function hostRemedies({ name: target, powerMethod, trouble, inOutage, drain }: Host): Remedy[] {
  return [
    ...(powerMethod !== undefined && trouble === undefined ? [{ name: 'switchOn', target } as const] : []),
    ...(inOutage && drain?.mode !== 'evacuate' ? [{ name: 'evacuate', target } as const] : []),
  ];
}

/** Undefined while all is well. */
export function hostSituation(host: Host, standpoint: Standpoint): Situation | undefined {
  const { name, shutdownIndex, restarting } = host;
  const cause = causeOf(host, standpoint);
  if (cause === undefined) {
    if (shutdownIndex === undefined) return undefined;
    const next = restarting && { next: { message: 'It waits for its guests' } };
    const fact = `${name} ${RESTART_TEXT.shutdown}`;
    return { kind: 'host', name, code: 'HostShuttingDown', severity: 'info', fact, ...next, actions: [] };
  }
  const hasAdvice = cause.code === 'HostLost' || cause.code === 'HostBehind';
  const detail = hasAdvice && { detail: `It ${absenceOf(host).text}.` };
  return { kind: 'host', name, ...cause, ...detail, actions: hostRemedies(host) };
}

function withoutQuorum(state: ClusterState, { name, runsAlone, quorumLostAtMs }: Standpoint) {
  const voters = [...state.hosts()].filter(({ membership }) => membership === 'voter' || membership === 'leaving');
  const away = voters.filter(({ reachable }) => !reachable).map((host) => host.name);
  const lacking = Math.floor(voters.length / 2) + 1 - (voters.length - away.length);
  const some = lacking === 1 ? away.join(' or ') : `${lacking} of ${away.join(', ')}`;
  const awaited = lacking < away.length ? some : away.join(' and ');
  const self = state.hostByName(name);
  const isFreezing = runsAlone !== true && [...state.vmsOnHost(self?.id ?? NONE)].some(({ spec }) => isFenced(spec));
  const isAlone = [...state.hosts()].every((host) => host === self || !host.reachable);
  const cutOff = away.length > 1 ? `If only ${name} is cut off, the others go on, and its VMs fail over. ` : '';
  const alone = runsAlone
    ? `${name} runs alone: its VMs run without a quorum, until it has one again or n3xd restarts. `
    : cutOff;
  const isPlanned =
    runsAlone !== true && voters.every((host) => host.reachable || host.shutdownIndex || host.restarting);
  const electing = { message: 'Nothing can change until the voters have elected a leader' };
  return {
    code: 'NoQuorum',
    fact: `No quorum: ${name} reaches ${voters.length - away.length} of ${voters.length} voters`,
    ...(quorumLostAtMs !== undefined && { sinceMs: quorumLostAtMs }),
    next:
      lacking > 0 ? { message: `Nothing can change until ${awaited} ${lacking === 1 ? 'is' : 'are'} back` } : electing,
    ...(lacking > 0 && !isPlanned && { detail: `${alone}If the quorum is lost forever, use \`n3xd recover\`.` }),
    actions: isFreezing && isAlone ? [{ name: 'runAlone', target: name } as const] : [],
  };
}

/** The cluster, as far as the answering host can tell. Undefined while it has a quorum, and is a member in good order. */
export function clusterSituation(state: ClusterState, standpoint: Standpoint): Situation | undefined {
  const { name, superseded, takenOut, overloaded, leaderId } = standpoint;
  const about = { kind: 'cluster', name: state.cluster?.name ?? '', severity: 'error' } as const;
  const told = (code: string, fact: string, detail: string): Situation => ({
    ...about,
    code,
    fact,
    detail,
    actions: [],
  });
  if (superseded)
    return told(
      'Superseded',
      `The cluster was recovered without ${name}`,
      'Join it again: `n3xctl cluster join TOKEN`.',
    );
  if (takenOut)
    return told('TakenOut', `${name} was removed from the cluster`, 'It can join again after `n3xctl cluster leave`.');
  if (overloaded) return told('Overloaded', `${name} is overloaded`, 'Look for busy programs and for swapping on it.');
  return leaderId === NONE ? { ...about, ...withoutQuorum(state, standpoint) } : undefined;
}
