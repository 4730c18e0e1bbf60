/**
 * Applies the commands about hosts: joins, reports, reachability and settings.
 *
 * A host's `membership` is its place in the Raft group. `lost` means that the cluster was recovered without it, and
 * that it may join again. Its `peerId` is the key by which other hosts know it.
 */

import { assert } from '../../base/assert.ts';
import { ERROR_CODES } from '../../base/errors.ts';
import type { Cluster } from '../../model/cluster/cluster.ts';
import { type Host, type HostFacts, hostLabels, SET_ASIDE_MAX } from '../../model/host/host.ts';
import { TROUBLE_TEXT } from '../../model/host/host-trouble-text.ts';
import { holderLimitMs, leaderLimitMs, leaseTimingOf } from '../../model/host/lease-timing.ts';
import { isDaemonRestart } from '../../model/host/restarting.ts';
import { LABELS_MAX, type Labels } from '../../model/names.ts';
import { poolFailure, poolHealth } from '../../model/volume/pool.ts';
import { setAsideText } from '../../model/volume/set-aside-text.ts';
import { aboutHost } from '../about.ts';
import { withRunningReleased } from '../claim/released.ts';
import { supportsFormat } from '../format-range.ts';
import { inForce } from '../in-force.ts';
import type { Entry } from '../kind.ts';
import { finishInstall } from '../netboot/install.ts';
import { keepCordon } from '../rollout/cordon.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, notMember, unchanged, type Verdict } from '../verdict.ts';
import type { HostCommand } from './commands.ts';
import { bannedKeyRefusal } from './compromised.ts';
import { cancelDrainMoves } from './drain.ts';
import { otherPossibleVoters } from './leave.ts';
import { equalHashes } from './token.ts';

/** The parts of a join that decide whether it is accepted. */
type Applicant = Pick<HostCommand<'hostJoin'>, 'tokenId' | 'secretHash' | 'peerId' | 'formerPeerId' | 'name'> & {
  readonly facts: { readonly commandFormats: readonly [number, number] };
};

const MAKE_ANOTHER = 'make another with `n3xctl token create`';

/** Why the token does not admit this peer; undefined when it does. */
export function tokenRefusal(
  tx: Pick<Transaction, 'state' | 'atMs'>,
  command: Pick<Applicant, 'tokenId' | 'secretHash' | 'peerId' | 'name'>,
): Verdict | undefined {
  const token = tx.state.table('token').get(command.tokenId);
  if (token === undefined || !equalHashes(command.secretHash, token.secretHash)) {
    return no(ERROR_CODES.tokenInvalid, `the join token is from another cluster, or was revoked: ${MAKE_ANOTHER}`);
  }
  if (token.forPeer !== undefined && (token.forPeer !== command.peerId || token.forName !== command.name)) {
    return no(ERROR_CODES.tokenInvalid, `the join token is only for the machine ${token.forName}: ${MAKE_ANOTHER}`);
  }
  if (token.usedBy !== undefined) {
    const usingHost = tx.state.host(token.usedBy.hostId);
    const who =
      token.usedBy.peerId === command.peerId
        ? 'this host, which has left since'
        : (usingHost?.name ?? 'a host that has left');
    return no(ERROR_CODES.tokenUsed, `join token ${token.id} was used by ${who}: ${MAKE_ANOTHER}`, {
      id: token.id,
      hostId: token.usedBy.hostId,
    });
  }
  if (tx.atMs >= token.expiresAtMs) {
    return no(ERROR_CODES.tokenExpired, `join token ${token.id} has expired: ${MAKE_ANOTHER}`, {
      id: token.id,
      expiresAtMs: token.expiresAtMs,
    });
  }
  return undefined;
}

/** Why a known host must not join now; undefined when it may. */
function memberRefusal({ name, membership }: Host): Verdict | undefined {
  if (membership === 'leaving') {
    return no(ERROR_CODES.refused, `host ${name} is leaving: join again once it has left`, { name });
  }
  if (membership !== 'voter') return undefined;
  // A voter that asks to join has lost its data. It has forgotten how it voted, and could vote twice in the same term.
  return no(
    ERROR_CODES.refused,
    `host ${name} votes in this cluster and has lost its data: remove it with \`n3xctl host remove ${name}\` first, then join it as a new host`,
    { name },
  );
}

/**
 * Finds the records of a joining host. `former` is the record with its former key. `member` is the one that it joins
 * as: by its present key, or else the former one if that is lost.
 */
function recordsOf(
  state: ClusterState,
  { peerId, formerPeerId }: Applicant,
): Record<'member' | 'former', Host | undefined> {
  const former = formerPeerId === undefined ? undefined : state.hostByPeer(formerPeerId);
  return { former, member: state.hostByPeer(peerId) ?? (former?.membership === 'lost' ? former : undefined) };
}

/** Why a host cannot join at this wall clock; undefined when it can. */
export function joinRefusal(
  state: ClusterState,
  atMs: number,
  command: Applicant,
  cluster: Cluster,
): Verdict | undefined {
  const { member, former } = recordsOf(state, command);
  const banned = bannedKeyRefusal({ state }, command.peerId) ?? (former && bannedKeyRefusal({ state }, former.peerId));
  const refused = banned ?? (member === undefined ? undefined : memberRefusal(member));
  if (refused !== undefined) return refused;
  // A host that is already joining or a learner may repeat its join without a valid token.
  if (member !== undefined && member.membership !== 'lost') return undefined;
  const refusal = tokenRefusal({ state, atMs }, command);
  if (refusal !== undefined) return refusal;
  const hostWithName = state.hostByName(command.name);
  if (member !== undefined && hostWithName !== member) {
    return no(
      ERROR_CODES.conflict,
      `this host is known as ${member.name}: set name = "${member.name}" in its configuration, and join again`,
      { kind: 'host', name: member.name },
    );
  }
  if (hostWithName !== undefined && hostWithName.membership === 'lost' && member === undefined) {
    return no(
      ERROR_CODES.conflict,
      `the cluster already has a lost host ${command.name} with a different key: remove it with \`n3xctl host remove ${command.name}\`, or give this one another name in its configuration`,
      { kind: 'host', name: command.name },
    );
  }
  if (hostWithName !== undefined && member === undefined) {
    return no(
      ERROR_CODES.conflict,
      `the cluster has a host ${command.name} already: give this one another name in its configuration`,
      { kind: 'host', name: command.name },
    );
  }
  const [low, high] = command.facts.commandFormats;
  if (!supportsFormat([low, high], cluster.commandFormat)) {
    return no(
      ERROR_CODES.version,
      `the cluster uses command format ${cluster.commandFormat}, but the host supports ${low} to ${high}: install the same n3x version on it`,
      { format: cluster.commandFormat, reads: [low, high] },
    );
  }
  return undefined;
}

/**
 * Applies `hostJoin`. A host that is already joining, or that was lost when the cluster was recovered, keeps its id.
 */
export function applyHostJoin(tx: Transaction, command: HostCommand<'hostJoin'>, { cluster }: Entry): Verdict {
  const refusal = joinRefusal(tx.state, tx.atMs, command, cluster);
  if (refusal !== undefined) return refusal;
  const { member } = recordsOf(tx.state, command);
  if (member !== undefined && member.membership !== 'lost') return unchanged({ hostId: member.id });
  const token = tx.state.table('token').get(command.tokenId);
  assert(token !== undefined, 'the token was accepted');
  // A host that returns to a recovered cluster keeps its id, and so its VMs. The id has never voted in this
  // cluster.
  const id = member?.id ?? cluster.nextHostId;
  if (member === undefined) tx.put({ ...cluster, nextHostId: id + 1 });
  const { ticket: _, ...usedToken } = token;
  tx.put({ ...usedToken, usedBy: { hostId: id, peerId: command.peerId } });
  const host = tx.put({
    ...member,
    ...finishInstall(tx, token, id),
    kind: 'host',
    id,
    name: command.name,
    uid: member?.uid ?? command.uid,
    generation: (member?.generation ?? 0) + 1,
    modifiedIndex: tx.index,
    createdAtMs: tx.atMs,
    peerId: command.peerId,
    addresses: command.addresses,
    settings: { ...command.settings, role: token.role ?? command.settings.role },
    facts: command.facts,
    ...(cluster.settings.vcpuOvercommit && { vcpuOvercommit: cluster.settings.vcpuOvercommit }),
    membership: 'joining',
    // It has just made contact. If it goes away again, the leader will report that.
    reachable: true,
    reachableSinceMs: tx.atMs,
  });
  const how = member === undefined ? 'joined' : 'joined again';
  tx.event(aboutHost(host), 'Joined', `${how} as host ${id}, as ${host.settings.role}, with token ${token.id}`);
  return done({ hostId: id });
}

/**
 * Applies `hostReport`, and emits events for what has changed. Keeps the role from the join, because a token may have
 * overridden the configuration.
 */
export function applyHostReport(tx: Transaction, command: HostCommand<'hostReport'>): Verdict {
  const host = tx.state.host(command.hostId);
  if (host === undefined) return notMember(command.hostId);
  const settings = { ...command.settings, role: host.settings.role };
  const hasSameConfig = same(host.settings, settings) && same(host.addresses, command.addresses);
  if (hasSameConfig && same(host.facts, command.facts)) return unchanged();
  const upgraded = host.facts !== undefined && host.facts.n3xVersion !== command.facts.n3xVersion;
  const generation = hasSameConfig ? host.generation : host.generation + 1;
  tx.put(withRunningReleased({ ...host, generation, addresses: command.addresses, settings, facts: command.facts }));
  // `others` are the leftovers of another cluster or host on its disks.
  const { others } = command.facts;
  if (others !== undefined && !same(host.facts?.others, others)) {
    const found = [
      ...others.vms.map((name) => `microVM ${name}`),
      ...(others.volumes > 0 ? [`${others.volumes} volumes`] : []),
    ];
    const message = `left alone, since another cluster or another host made them: ${found.join(', ')}`;
    tx.event(aboutHost(host), 'OthersFound', message.slice(0, 1024), 'warning');
  }
  noteLateFreeze(tx, host, command.facts);
  noteSetAside(tx, host, command.facts.setAside ?? []);
  for (const { name, failure, health } of command.facts.pools ?? []) {
    for (const [key, reason] of [
      ['degraded', 'PoolDegraded'],
      ['keptSpace', 'PoolSpaceKept'],
    ] as const) {
      if (health?.[key] !== undefined && poolHealth(host, name)?.[key] === undefined)
        tx.event(aboutHost(host), reason, `its pool ${name}: ${health[key]}`, 'warning');
    }
    const hadFailed = poolFailure(host, name) !== undefined;
    if (failure === undefined && hadFailed) tx.event(aboutHost(host), 'PoolBack', `its pool ${name} works again`);
    if (failure === undefined || hadFailed) continue;
    tx.event(aboutHost(host), 'PoolFailed', `cannot use its pool ${name}: ${failure.message}`, 'warning');
  }
  if (upgraded) tx.event(aboutHost(host), 'VersionChanged', `${host.facts?.n3xVersion} to ${command.facts.n3xVersion}`);
  if (!hasSameConfig) tx.event(aboutHost(host), 'ConfigurationChanged', 'reported changed settings or addresses');
  return done();
}

/** Emits an error event if the fencing watchdog froze a VM so late that the VM may have run on two hosts at once. */
function noteLateFreeze(tx: Transaction, host: Host, { lateFreeze }: HostFacts): void {
  if (lateFreeze === undefined || same(lateFreeze, host.facts?.lateFreeze)) return;
  const { vm, lateMs } = lateFreeze;
  const timing = leaseTimingOf(tx.state.cluster?.settings);
  if (lateMs <= leaderLimitMs(timing) - holderLimitMs(timing)) return;
  const late = `VM ${vm} was frozen ${(lateMs / 1000).toFixed(1)} s after the end of its lease, so it may have run twice`;
  tx.event(aboutHost(host), 'LeaseOutlived', `${late}: check its data, and this host's memory and disk`, 'error');
}

/**
 * Emits a warning event for the data that removals have newly set aside on the host, instead of deleting it. `names` is
 * sorted newest first.
 */
function noteSetAside(tx: Transaction, host: Host, names: readonly string[]): void {
  const known = host.facts?.setAside ?? [];
  // The list has a maximum length. When names are deleted from a full list, older ones appear at its end. So only names
  // before the last known one are new.
  const lastKnown = known.length < SET_ASIDE_MAX ? -1 : names.findLastIndex((name) => known.includes(name));
  const added = names.filter((name, at) => !known.includes(name) && (lastKnown < 0 || at < lastKnown));
  if (added.length > 0) tx.event(aboutHost(host), 'DataSetAside', setAsideText(host.name, added), 'warning');
}

/**
 * Applies `hostReachable`. `trouble` says why a host counts as unreachable although its messages arrive. `inOutage`
 * says that an unreachable agent keeps its VMs for now.
 */
export function applyHostReachable(tx: Transaction, command: HostCommand<'hostReachable'>): Verdict {
  const host = tx.state.host(command.hostId);
  if (host === undefined) return notMember(command.hostId);
  const { reachable } = command;
  const trouble = reachable ? undefined : command.trouble;
  const inOutage = reachable ? undefined : command.inOutage;
  const { trouble: before, inOutage: wasInOutage, ...rest } = host;
  const outageFields = { ...(trouble && { trouble }), ...(inOutage && { inOutage }) };
  if (host.reachable === reachable && before === trouble) {
    if (inOutage === wasInOutage) return unchanged();
    tx.put({ ...rest, ...outageFields });
    return done();
  }
  // An operator's declaration that the host is off ends when its state changes.
  if (rest.drain?.isOff === true) {
    const { isOff: _, ...drain } = rest.drain;
    rest.drain = drain;
  }
  if (reachable) delete rest.missed;
  const reachableSinceMs = host.reachable === reachable ? host.reachableSinceMs : tx.atMs;
  tx.put({ ...rest, reachable, reachableSinceMs, ...outageFields });
  if (reachable)
    tx.event(aboutHost(host), 'HostBack', before === undefined ? 'is reachable again' : 'keeps up with the log again');
  else if (trouble !== undefined) tx.event(aboutHost(host), 'HostBehind', TROUBLE_TEXT[trouble], 'warning');
  else if (host.guestsOff === true || (host.shutdownIndex !== undefined && inForce(tx.state, 9)))
    tx.event(aboutHost(host), 'HostOff', 'has shut down');
  else if (isDaemonRestart(host.restarting) && inForce(tx.state, 9))
    tx.event(aboutHost(host), 'HostAway', 'is restarting n3xd');
  else tx.event(aboutHost(host), 'HostLost', 'the leader cannot reach it', 'warning');
  return done();
}

/** Applies `hostSet`: changes the role, the labels or the cordon of a host. */
export function applyHostSet(tx: Transaction, command: HostCommand<'hostSet'>): Verdict {
  const host = tx.state.hostByName(command.name);
  if (host === undefined) return notFound('host', command.name);
  const role = command.role ?? host.settings.role;
  const mayVote = host.membership !== 'leaving' && host.settings.role !== 'agent';
  if (mayVote && role === 'agent' && otherPossibleVoters(tx, host).length === 0) {
    return no(
      ERROR_CODES.refused,
      `host ${host.name} is the last server: join another, or give an agent the role auto, before this host becomes an agent`,
      { name: host.name },
    );
  }
  const apiLabels = { ...host.ownLabels };
  for (const [key, value] of Object.entries(command.labels ?? {})) {
    if (value === null) delete apiLabels[key];
    else apiLabels[key] = value;
  }
  const { ownLabels: _, cordonedSinceMs, drain, ...rest } = host;
  const cordoned = command.cordoned ?? cordonedSinceMs !== undefined;
  const next: Host = {
    ...rest,
    settings: { ...host.settings, role },
    ...(Object.keys(apiLabels).length === 0 ? {} : { ownLabels: apiLabels }),
    ...(cordoned ? { cordonedSinceMs: cordonedSinceMs ?? tx.atMs } : {}),
    // A host that takes VMs again must not be drained.
    ...(cordoned && drain !== undefined ? { drain } : {}),
  };
  if (Object.keys(hostLabels(next)).length > LABELS_MAX) {
    return no(ERROR_CODES.refused, `host ${host.name} would have more than ${LABELS_MAX} labels: remove some`, {
      name: host.name,
    });
  }
  // If a rollout has cordoned the host, the cordon must now outlast that rollout.
  const hasKeptCordon = command.cordoned === true && keepCordon(tx, host.id);
  const isCordonedAsBefore = cordoned === (cordonedSinceMs !== undefined);
  if (
    !hasKeptCordon &&
    same(host.settings, next.settings) &&
    same(host.ownLabels ?? {}, apiLabels) &&
    isCordonedAsBefore
  ) {
    return unchanged({ hostId: host.id });
  }
  if (!cordoned) cancelDrainMoves(tx, host, `host ${host.name} was uncordoned`);
  tx.put({ ...next, generation: host.generation + 1 });
  if (role !== host.settings.role) tx.event(aboutHost(host), 'RoleChanged', `${host.settings.role} to ${role}`);
  if (!same(hostLabels(host), hostLabels(next)))
    tx.event(aboutHost(host), 'LabelsChanged', labelsText(hostLabels(next)));
  if (hasKeptCordon) tx.event(aboutHost(host), 'Cordoned', 'stays cordoned after its rollout');
  if (!isCordonedAsBefore && cordoned) tx.event(aboutHost(host), 'Cordoned', 'takes no new VMs; its current VMs stay');
  if (!isCordonedAsBefore && !cordoned) tx.event(aboutHost(host), 'Uncordoned', 'takes VMs again');
  return done({ hostId: host.id });
}

function labelsText(labels: Labels): string {
  const all = Object.entries(labels).map(([key, value]) => `${key}=${value}`);
  return all.length === 0 ? 'has no labels' : `has the labels ${all.sort().join(', ')}`;
}
