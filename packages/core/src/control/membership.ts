/**
 * Keeps the Raft group in line with the hosts: adds joining hosts as learners, makes as many of them voters as wanted,
 * replaces dead voters, and removes leaving hosts. It makes one configuration change at a time, for all hosts that need
 * it, and never one that the current failures make unsafe.
 *
 * Invariants, each with a property test in `membership-model.test.ts`:
 * - no change starts unless the reachable hosts are a majority of the voters before it and of those after it;
 * - a host that is unreachable or has not caught up never becomes a voter;
 * - repeated steps come to an end, and then the group has as many of the wanted voters as possible;
 * - a host that comes back becomes a voter again only if it is needed.
 */
import { nextFormat } from '../machine/cluster/formats.ts';
import { supportsFormat } from '../machine/format-range.ts';
import { takenHosts, yieldsVote } from '../machine/rollout/guard.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { type Host, hostZone, wasLost } from '../model/host/host.ts';
import { isFenced } from '../model/vm/vm.ts';
import type { ConfChangeSingle, NodeId } from '../raft/types.ts';
import { isSafeChange, type SafetyRule } from './change-safety.ts';
import { COMMAND_FORMAT_KEY } from './command-format.ts';
import { type ControlOptions, type Decision, type LeaderView, wasHeardWithin } from './decision.ts';
import { bestExchange, type Contender, chooseVoters } from './voters.ts';

const KEY = 'membership';
/** Time in ms for a new voter to apply its promotion. Until then it cannot take over. */
const PROMOTION_APPLIED_MS = 200;

/** The input that all rules below share. */
interface Situation {
  readonly state: ClusterState;
  readonly view: LeaderView;
  readonly nowMs: number;
  readonly options: ControlOptions;
  readonly isSafe: SafetyRule;
  /** How long a voter may be silent before it is replaced, in ms. */
  readonly graceMs: number;
}

function confChange(changes: readonly ConfChangeSingle[]): Decision {
  return { type: 'confChange', key: KEY, change: { transition: 'auto', changes, context: new Uint8Array() } };
}

function isHeard({ view, nowMs, options }: Situation, id: NodeId): boolean {
  return wasHeardWithin(view, id, options.backWithinMs, nowMs);
}

/** Whether a node is reachable and has nearly everything that is committed. */
function isCaughtUp(situation: Situation, id: NodeId): boolean {
  const { view, options } = situation;
  if (id === view.selfId) return true;
  const match = view.peers.get(id)?.match ?? 0;
  return isHeard(situation, id) && match + options.caughtUpEntries >= view.committed;
}

/**
 * Whether a voter has been silent for longer than the grace period, under this leader or since an earlier one declared
 * it unreachable.
 */
function isDead({ view, nowMs, graceMs, options }: Situation, id: NodeId): boolean {
  if (id === view.selfId) return false;
  const { lastHeardMs = null, unreachableSinceMs = null } = view.peers.get(id) ?? {};
  const silentMs = nowMs - Math.max(lastHeardMs ?? view.leaderSinceMs, view.leaderSinceMs);
  if (silentMs > graceMs) return true;
  // The silence under this leader is shorter than the grace period. Count from when the voter was marked unreachable
  // instead, unless it has been heard since.
  if (unreachableSinceMs === null || silentMs <= options.backWithinMs) return false;
  return nowMs - unreachableSinceMs > graceMs && (lastHeardMs ?? 0) <= unreachableSinceMs;
}

/** Whether messages have come from a node without a gap for `forMs`. */
function isSteady({ view, nowMs }: Situation, id: NodeId, forMs: number): boolean {
  if (id === view.selfId) return nowMs - view.leaderSinceMs >= forMs;
  const since = view.peers.get(id)?.heardSinceMs ?? null;
  return since !== null && nowMs - since >= forMs;
}

/** Whether a host can read the current commands, and will still be able to after a pending change of format. */
function readsCommands({ state, view }: Situation, host: Host): boolean {
  const { cluster } = state;
  if (cluster === undefined || host.facts === undefined) return false;
  if (view.inFlight.has(COMMAND_FORMAT_KEY) || nextFormat(state) !== undefined) return false;
  return supportsFormat(host.facts.commandFormats, cluster.commandFormat);
}

/** Whether a learner could become a voter immediately. */
function couldVote(situation: Situation, host: Host): boolean {
  const { id } = host;
  if (situation.view.peers.get(id)?.isRelayed) return false;
  return situation.view.confState.learners.includes(id) && isCaughtUp(situation, id) && readsCommands(situation, host);
}

/** Whether a host has never been lost, or has been back for long enough. */
function isTrusted(situation: Situation, host: Host): boolean {
  return !wasLost(host) || (host.reachable && isSteady(situation, host.id, situation.graceMs));
}

/**
 * Returns the hosts that compete for a vote: current voters, and learners that could vote now. Agents and leaving hosts
 * are excluded.
 */
function contendersOf(situation: Situation): Contender[] {
  const { state, view } = situation;
  const contenders: Contender[] = [];
  for (const host of state.hosts()) {
    const { id } = host;
    const votes = view.confState.voters.includes(id);
    if (host.membership === 'leaving' || host.settings.role === 'agent') continue;
    if (!votes && !couldVote(situation, host)) continue;
    contenders.push({
      id,
      zone: hostZone(host),
      preferred: host.settings.role === 'server',
      votes,
      alive: !votes || !isDead(situation, id),
      well: isCaughtUp(situation, id),
      steady: votes || isTrusted(situation, host),
      leads: id === view.selfId,
    });
  }
  return contenders;
}

/**
 * Returns the voters with one of them exchanged for a better host, but only after everything has been healthy for a
 * long time.
 */
function rebalancedVoters(
  situation: Situation,
  contenders: readonly Contender[],
  chosen: readonly Contender[],
): NodeId[] | undefined {
  const { view, nowMs, options, graceMs } = situation;
  const forMs = graceMs * options.rebalancePatience;
  if (nowMs - view.confSinceMs < forMs || nowMs - view.leaderSinceMs < forMs) return undefined;
  const isSettled = ({ id, well }: Contender): boolean => well && isSteady(situation, id, forMs);
  if (!chosen.every((one) => one.votes && isSettled(one))) return undefined;
  const nonVoters = contenders.filter((one) => !one.votes && isSettled(one) && !yieldsVote(situation.state, one.id));
  const exchange = bestExchange(chosen, nonVoters);
  if (exchange === undefined) return undefined;
  return [...chosen.filter((one) => one !== exchange.out), exchange.in].map(({ id }) => id);
}

/**
 * Replaces a sole voter that is shutting down, or whose turn in a rollout has come. Returns the new list of voters, or
 * undefined if no replacement is needed or available.
 */
function replaceSoleVoter(
  situation: Situation,
  contenders: readonly Contender[],
  chosen: readonly Contender[],
): NodeId[] | undefined {
  const { state, view, options } = situation;
  const [only] = chosen;
  if (only === undefined || chosen.length > 1 || !yieldsVote(state, only.id)) return undefined;
  const outOfService = takenHosts(state);
  // Candidates have caught up (`well`), are in service, and are not about to give up their own vote.
  const eligible = contenders.filter(({ id, well }) => well && !outOfService.has(id) && !yieldsVote(state, id));
  // An uncommitted step of a rollout may reboot the very host that would get the vote.
  const hasNoRolloutInFlight = ![...view.inFlight].some((key) => key.startsWith('rollout/'));
  const steady = eligible.filter(({ id }) => hasNoRolloutInFlight && isSteady(situation, id, options.lostAfterMs));
  const replacement = eligible.find(({ votes }) => votes) ?? steady.find(({ preferred }) => preferred) ?? steady[0];
  return replacement === undefined ? undefined : [replacement.id];
}

/** The successor of a leader that will lose its vote: the remaining voter with most of the log. */
function successor(situation: Situation, target: readonly NodeId[]): NodeId | undefined {
  const { view } = situation;
  let best: NodeId | undefined;
  let bestMatch = -1;
  for (const id of target) {
    const match = view.peers.get(id)?.match ?? 0;
    if (!view.confState.voters.includes(id) || !isCaughtUp(situation, id) || match <= bestMatch) continue;
    best = id;
    bestMatch = match;
  }
  return best;
}

/**
 * Whether to try a leadership transfer now. A leader that is shutting down skips the pause between attempts, but waits
 * until a new voter has applied its promotion, because an earlier attempt would fail.
 */
function isTransferDue({ state, view, nowMs, options }: Situation): boolean {
  if (state.host(view.selfId)?.shutdownIndex !== undefined) return nowMs - view.confSinceMs >= PROMOTION_APPLIED_MS;
  return view.transferTriedMs === null || nowMs - view.transferTriedMs >= options.transferPauseMs;
}

/** The change from the current voters to `target`; undefined when there is nothing to change. */
function changesTo(situation: Situation, target: readonly NodeId[]): ConfChangeSingle[] | undefined {
  const { state, view } = situation;
  const { voters } = view.confState;
  const changes: ConfChangeSingle[] = [];
  for (const node of target) if (!voters.includes(node)) changes.push({ type: 'addVoter', node });
  for (const node of voters) {
    if (target.includes(node)) continue;
    const host = state.host(node);
    const stays = host !== undefined && host.membership !== 'leaving';
    changes.push({ type: stays ? 'addLearner' : 'remove', node });
  }
  return changes.length === 0 ? undefined : changes;
}

/** An event for every voter that is replaced, since the configuration change itself does not say why. */
function lostVoterEvents(situation: Situation, target: readonly NodeId[]): Decision[] {
  const { state, view, graceMs } = situation;
  const dead = view.confState.voters.filter((id) => !target.includes(id) && isDead(situation, id));
  const replacements = target
    .filter((id) => !view.confState.voters.includes(id))
    .map((id) => state.host(id)?.name ?? id);
  return dead.flatMap((id): Decision[] => {
    const host = state.host(id);
    if (host === undefined || host.membership === 'leaving') return [];
    const instead =
      replacements.length === 0 ? 'the others vote without it' : `${replacements.join(', ')} votes in its place`;
    const message = `unreachable for more than ${Math.round(graceMs / 1000)} s: ${instead}`;
    const about = { kind: 'host', name: host.name } as const;
    const command = { type: 'eventRecord', about, severity: 'warning', reason: 'VoterReplaced', message } as const;
    return [{ type: 'command', key: `${KEY}/replaced/${id}`, command }];
  });
}

/** The next step towards the right set of voters. */
function planVoters(situation: Situation): Decision[] {
  const { state, view, isSafe } = situation;
  const { voters } = view.confState;
  // Keep the vote while this host's VMs may outlast its lease, because a new leader would assume that they stop when
  // the lease ends.
  if (view.isUnfenced === true && voters.length === 1) return [];
  const wanted = state.cluster?.settings.voters ?? voters.length;
  const contenders = contendersOf(situation);
  const chosen = chooseVoters(contenders, wanted, voters.length);
  // No host may vote any more. The group stays as it is, because it cannot exist without voters.
  if (chosen.length === 0) return [];
  let target = replaceSoleVoter(situation, contenders, chosen) ?? chosen.map(({ id }) => id);
  if (changesTo(situation, target) === undefined) target = rebalancedVoters(situation, contenders, chosen) ?? target;
  if (!target.includes(view.selfId)) {
    const to = successor(situation, target);
    if (to !== undefined) return isTransferDue(situation) ? [{ type: 'transferLeader', key: KEY, to }] : [];
    // No other voter could take over yet. The new voters join the leader first, and the leader is removed in the next
    // step.
    target = [...target, view.selfId];
  }
  const changes = changesTo(situation, target);
  if (changes === undefined) return [];
  // Wait after a suspension. Messages that queued up meanwhile look fresh, but their senders may be gone.
  if (view.wokeMs !== undefined && situation.nowMs - view.wokeMs <= situation.options.lostAfterMs) return [];
  const safe = isSafe(
    { from: voters, to: target },
    (id) => isHeard(situation, id),
    (id) => isCaughtUp(situation, id),
  );
  return safe ? [confChange(changes), ...lostVoterEvents(situation, target)] : [];
}

/** Adds one host as a learner, or removes a learner that is leaving or is no longer a host. */
function planLearners(situation: Situation): Decision[] {
  const { state, view } = situation;
  const { voters, learners } = view.confState;
  const isReachable = (id: NodeId): boolean => isHeard(situation, id);
  // Without a majority the change could not be committed, and would block more important ones.
  if (!situation.isSafe({ from: voters, to: voters }, isReachable, isReachable)) return [];
  const gone = learners.find((id) => (state.host(id)?.membership ?? 'leaving') === 'leaving');
  if (gone !== undefined) return [confChange([{ type: 'remove', node: gone }])];
  const group = new Set([...voters, ...learners]);
  for (const { id, membership } of state.hosts()) {
    if (membership === 'leaving' || membership === 'lost') continue;
    if (group.has(id)) continue;
    // A host whose join was interrupted is not added to the group.
    if (!view.connected.has(id)) continue;
    return [confChange([{ type: 'addLearner', node: id }])];
  }
  return [];
}

/** Returns `hostRemoved` for every leaving host that is no longer in the group and runs nothing under its lease. */
function planRemoved({ state, view }: Situation): Decision[] {
  const { voters, learners } = view.confState;
  const decisions: Decision[] = [];
  for (const { id, membership } of state.hosts()) {
    if (membership !== 'leaving' || voters.includes(id) || learners.includes(id)) continue;
    // `apply` refuses to remove a host with fenced VMs, and the leader would propose it again without a pause.
    if ([...state.vmsOnHost(id)].some(({ spec }) => isFenced(spec))) continue;
    decisions.push({ type: 'command', key: `removed/${id}`, command: { type: 'hostRemoved', hostId: id } });
  }
  return decisions;
}

/**
 * The next step for the group: at most one configuration change or leadership transfer, and `hostRemoved` for hosts
 * that are out. Returns nothing while a change is in progress. Tests replace `isSafe` to check that violations are
 * found.
 */
export function planMembership(
  state: ClusterState,
  view: LeaderView,
  nowMs: number,
  options: ControlOptions,
  isSafe: SafetyRule = isSafeChange,
): Decision[] {
  const { confState, confChangePending, transferring } = view;
  if (confState.votersOutgoing.length > 0 || confChangePending || transferring) return [];
  const graceMs = (state.cluster?.settings.replaceAfterSeconds ?? 0) * 1000;
  const situation: Situation = { state, view, nowMs, options, isSafe, graceMs };
  const voters = planVoters(situation);
  return [...planRemoved(situation), ...(voters.length > 0 ? voters : planLearners(situation))];
}
