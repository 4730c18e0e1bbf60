/**
 * Applies the requests of users to create, start, pause, resume and abort rollouts. A host's "turn" is the time in
 * which it is out of service to drain and switch to its new system. An aborted rollout is `stopping`, or `returning` if
 * it rolls its hosts back (`back`).
 */
import { countText } from '../../base/count-text.ts';
import { ERROR_CODES } from '../../base/errors.ts';
import { type Host, hostLabels, NIXOS } from '../../model/host/host.ts';
import type { Labels } from '../../model/names.ts';
import {
  isFinished,
  ROLLOUT_HOSTS_MAX,
  ROLLOUTS_MAX,
  type Rollout,
  type RolloutState,
} from '../../model/rollout/rollout.ts';
import { isHostDone, isTaken, type RolloutHost } from '../../model/rollout/rollout-host.ts';
import { freeSlot, takeSlot } from '../lock/slots.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import type { RolloutCommand } from './commands.ts';
import { resumeDrains, suspendDrains } from './drains.ts';
import { followOf } from './followed.ts';
import { failuresOf, hostOf, hostsOf, listed } from './guard.ts';

/** The subject of an event about a rollout. */
export function aboutRollout({ name }: Pick<Rollout, 'name'>): { kind: 'rollout'; name: string } {
  return { kind: 'rollout', name };
}

/** The refusal of a report or step that comes too late. */
export function movedOn({ name }: Pick<Rollout, 'name'>): Verdict {
  return no(ERROR_CODES.conflict, `rollout ${name} has changed in the meantime`, { name });
}

function hasLabels(host: Host, select: Labels): boolean {
  const labels = hostLabels(host);
  return Object.entries(select).every(([key, value]) => labels[key] === value);
}

function runsNixos({ facts }: Host): boolean {
  return facts?.features.includes(NIXOS) === true;
}

function nixosRefusal(found: readonly Host[]): Verdict {
  const names = found.map(({ name }) => name);
  return no(
    ERROR_CODES.refused,
    `${listed(names)}: n3xd found no NixOS system there that it can update. A rollout needs hosts with NixOS`,
    { hosts: names.slice(0, 64) },
  );
}

/** Returns the hosts that a request selects, sorted by id, or a refusal. */
function selectHosts(state: ClusterState, command: RolloutCommand<'rolloutCreate'>): Host[] | Verdict {
  // A host whose membership is `lost` was left out when the cluster was recovered or restored.
  const members = [...state.hosts()].filter(({ membership }) => membership !== 'leaving' && membership !== 'lost');
  const { select } = command;
  if (command.hosts === undefined) {
    const found = select === undefined ? members : members.filter((host) => hasLabels(host, select));
    // Hosts without NixOS are left out silently, because the user did not name them.
    const nixosHosts = found.filter(runsNixos);
    if (nixosHosts.length > 0) return nixosHosts;
    if (found.length > 0) return nixosRefusal(found);
    const labels = Object.entries(select ?? {}).map(([key, value]) => `${key}=${value}`);
    return no(
      ERROR_CODES.notFound,
      `no host has the labels ${labels.join(', ')}: \`n3xctl host list --output wide\` shows labels`,
      {
        kind: 'host',
        select,
      },
    );
  }
  const found = new Map<number, Host>();
  for (const name of command.hosts) {
    const host = members.find((one) => one.name === name);
    if (host === undefined) return notFound('host', name);
    if (select !== undefined && !hasLabels(host, select)) continue;
    found.set(host.id, host);
  }
  return [...found.values()].sort((a, b) => a.id - b.id);
}

/**
 * Returns the unfinished rollout that a host belongs to. An aborted rollout no longer counts for a host that has
 * finished its part.
 */
export function activeRolloutOf(state: ClusterState, hostId: number | undefined): Rollout | undefined {
  if (hostId === undefined) return undefined;
  for (const rollout of state.table('rollout').all()) {
    if (isFinished(rollout) || !rollout.hosts.includes(hostId)) continue;
    const record = hostOf(state, rollout, hostId);
    const isAborted = rollout.state === 'stopping' || rollout.state === 'returning';
    if (!isAborted || record === undefined || !isHostDone(record)) return rollout;
  }
  return undefined;
}

/** Deletes a rollout with the records of its hosts. */
function deleteRollout(tx: Transaction, rollout: Rollout): void {
  for (const one of hostsOf(tx.state, rollout)) tx.delete(one);
  tx.delete(rollout);
}

/** At the limit of stored rollouts, deletes the oldest finished one. Returns a refusal if none is finished. */
function dropOldestIfFull(tx: Transaction): Verdict | undefined {
  const all = [...tx.state.table('rollout').all()];
  if (all.length < ROLLOUTS_MAX) return undefined;
  const [oldest] = all.filter(isFinished).sort((a, b) => a.createdIndex - b.createdIndex);
  if (oldest === undefined) {
    return no(ERROR_CODES.refused, `${ROLLOUTS_MAX} rollouts are unfinished, which is the limit: abort one first`);
  }
  deleteRollout(tx, oldest);
  return undefined;
}

export function applyRolloutCreate(tx: Transaction, command: RolloutCommand<'rolloutCreate'>): Verdict {
  const { spec, plan } = command;
  const name = command.name ?? `r${tx.index}`;
  if (spec.flake === undefined && spec.action !== 'reboot') {
    return no(ERROR_CODES.invalid, 'the rollout needs a flake: name the one with the configurations of the hosts');
  }
  if (spec.lock === undefined && spec.lockSlots !== undefined) {
    return no(ERROR_CODES.invalid, 'the number of slots belongs to a lock: name the lock as well');
  }
  if (tx.state.table('rollout').get(name) !== undefined) {
    return no(ERROR_CODES.conflict, `there is a rollout ${name} already: choose another name`, { name });
  }
  const members = selectHosts(tx.state, command);
  if (!Array.isArray(members)) return members;
  if (members.length === 0 || members.length > ROLLOUT_HOSTS_MAX) {
    return no(
      ERROR_CODES.refused,
      members.length === 0
        ? 'none of the named hosts has the labels'
        : `${members.length} hosts are selected, and a rollout has at most ${ROLLOUT_HOSTS_MAX}: select fewer`,
    );
  }
  const withoutNixos = members.filter((host) => !runsNixos(host));
  if (withoutNixos.length > 0) return nixosRefusal(withoutNixos);
  const replaced = new Set<Rollout>();
  for (const host of members) {
    const active = activeRolloutOf(tx.state, host.id);
    if (active?.state === 'planned') replaced.add(active);
    if (active === undefined || active.state === 'planned') continue;
    return no(
      ERROR_CODES.conflict,
      `host ${host.name} is part of rollout ${active.name}, which is ${active.state}: let it finish, or abort it with \`n3xctl rollout abort ${active.name}\``,
      { host: host.name, rollout: active.name },
    );
  }
  // A plan that nobody has started changes nothing, so it does not block a new one.
  for (const oldPlan of replaced) {
    skipWaitingHosts(tx, oldPlan);
    setState(tx, oldPlan, 'aborted', `replaced by ${name}`);
    tx.event(aboutRollout(oldPlan), 'Aborted', `nobody had started this plan, and ${name} replaces it`);
  }
  const refusal = dropOldestIfFull(tx);
  if (refusal !== undefined) return refusal;
  const { index, atMs } = tx;
  const rollout: Rollout = {
    kind: 'rollout',
    name,
    createdIndex: index,
    modifiedIndex: index,
    createdAtMs: atMs,
    spec,
    message: '',
    state: plan ? 'planned' : 'running',
    hosts: members.map(({ id }) => id),
    accepted: [],
    commandFormat: tx.state.cluster?.commandFormat ?? 1,
  };
  tx.put(rollout);
  for (const host of members) {
    tx.put<RolloutHost>({
      kind: 'rollouthost',
      rollout: name,
      hostId: host.id,
      host: host.name,
      modifiedIndex: index,
      createdAtMs: atMs,
      step: 'building',
      sinceMs: atMs,
      message: '',
    });
  }
  tx.event(
    aboutRollout(rollout),
    plan ? 'Planned' : 'Started',
    `${countText(members.length, 'host')}: ${listed(members.map((host) => host.name))}`,
  );
  return done({ name, hosts: members.length });
}

/** Changes the state of a rollout, and records the time if that finishes it. */
export function setState(tx: Transaction, rollout: Rollout, state: RolloutState, message: string): Rollout {
  const finishTime = isFinished({ state }) ? { finishedAtMs: tx.atMs } : {};
  return tx.put({ ...rollout, state, message, ...finishTime });
}

/** Pauses a rollout because something is wrong. */
export function pauseRollout(tx: Transaction, rollout: Rollout, message: string): void {
  setState(tx, rollout, 'paused', message);
  tx.event(aboutRollout(rollout), 'Paused', message, 'error');
  suspendDrains(tx, rollout);
}

/** Changes the step of a host. The host holds a slot of the rollout's lock exactly while it is out of service. */
export function setStep(
  tx: Transaction,
  host: RolloutHost,
  change: Partial<RolloutHost> & Pick<RolloutHost, 'step'>,
): void {
  const rollout = tx.state.table('rollout').get(host.rollout);
  const wasTaken = isTaken(host);
  const after = isTaken(change);
  if (rollout !== undefined && after && !wasTaken) takeSlot(tx, rollout, host);
  if (rollout !== undefined && wasTaken && !after) freeSlot(tx, rollout, host);
  // `retrying` ends with every step. `mayStop` and `yields` last until the host has finished its part.
  const { retrying: _retrying, ...open } = host;
  const { mayStop: _mayStop, yields: _yields, ...lasting } = open;
  tx.put({ ...(isHostDone(change) ? lasting : open), message: '', ...change, sinceMs: tx.atMs });
}

function wrongState({ name, state }: Rollout, action: string): Verdict {
  return no(ERROR_CODES.refused, `rollout ${name} is ${state}, so it cannot be ${action}`, { name, state });
}

/**
 * Returns the ids of the hosts whose problems a user accepts by starting or resuming a rollout: those that failed, and
 * those that are unreachable since their turn.
 */
function hostsToAccept(state: ClusterState, rollout: Rollout): number[] {
  const away = hostsOf(state, rollout).filter(
    (one) => (one.step === 'updated' || isTaken(one)) && state.host(one.hostId)?.reachable === false,
  );
  return [...failuresOf(state, rollout), ...away].map(({ hostId }) => hostId);
}

/** Schedules the rollback of an updated host: gives it another turn, to its system from before the rollout. */
export function scheduleRollback(tx: Transaction, host: RolloutHost): void {
  const { from, to, back } = host;
  // A host that was only restarted has no other system.
  if (from === undefined || to === undefined || from === to) return;
  // `back` is already set if an earlier rollback has failed. `to` is then the system from before the rollout already.
  setStep(tx, host, { step: 'ready', ...(back === true ? {} : { from: to, to: from }), back: true });
}

/** Marks the hosts of an aborted rollout as skipped if their turn has not begun. */
function skipWaitingHosts(tx: Transaction, rollout: Rollout): void {
  for (const host of hostsOf(tx.state, rollout)) {
    if (host.step !== 'building' && host.step !== 'ready') continue;
    setStep(tx, host, { step: 'skipped', message: 'the rollout was aborted' });
  }
}

/**
 * Aborts a rollout, and skips the hosts that have not begun. With `back`, the updated hosts get another turn to roll
 * back. `onlyIll` limits that to the unhealthy ones.
 */
function abort(tx: Transaction, rollout: Rollout, back: boolean, onlyIll: boolean): Verdict {
  if (rollout.state === 'returning' || (rollout.state === 'stopping' && !back))
    return unchanged({ name: rollout.name });
  skipWaitingHosts(tx, rollout);
  const updated = back ? hostsOf(tx.state, rollout).filter(({ step }) => step === 'updated') : [];
  for (const host of updated) if (host.ill || !onlyIll) scheduleRollback(tx, host);
  setState(tx, rollout, back ? 'returning' : 'stopping', back ? 'aborted: its hosts roll back' : 'aborted');
  const text = back
    ? `all its ${onlyIll ? 'failed ' : ''}hosts roll back to their previous system`
    : 'no further host is updated';
  tx.event(aboutRollout(rollout), 'Aborted', text, 'warning');
  return done({ name: rollout.name });
}

/** Applies `rolloutSet`. If a follow has started the rollout, a user may only abort it. */
export function applyRolloutSet(tx: Transaction, command: RolloutCommand<'rolloutSet'>): Verdict {
  const { name, action } = command;
  const rollout = tx.state.table('rollout').get(name);
  const follow = rollout === undefined || action === 'abort' ? undefined : followOf(tx.state, rollout);
  if (follow === undefined) return applyRolloutAction(tx, command);
  const verb = action === 'start' ? 'show' : action;
  const message = `follow ${follow.name} controls rollout ${name}: run \`n3xctl follow ${verb} ${follow.name}\``;
  return no(ERROR_CODES.refused, message, { name, follow: follow.name });
}

/**
 * Starts, pauses, resumes or aborts a rollout. With `onlyIll`, an abort with `back` rolls back only the hosts that
 * became unhealthy.
 */
export function applyRolloutAction(
  tx: Transaction,
  { name, action, back }: Omit<RolloutCommand<'rolloutSet'>, 'type'>,
  onlyIll = false,
): Verdict {
  const rollout = tx.state.table('rollout').get(name);
  if (rollout === undefined) return notFound('rollout', name);
  const { state } = rollout;
  const about = aboutRollout(rollout);
  switch (action) {
    case 'start':
      if (state === 'running') return unchanged({ name });
      if (state !== 'planned') return wrongState(rollout, 'started');
      // The user has seen which hosts failed to build.
      setState(tx, { ...rollout, accepted: hostsToAccept(tx.state, rollout) }, 'running', '');
      tx.event(about, 'Started', countText(rollout.hosts.length, 'host'));
      return done({ name });
    case 'pause':
      if (state === 'paused') return unchanged({ name });
      if (state !== 'running') return wrongState(rollout, 'paused');
      setState(tx, rollout, 'paused', 'paused by a user');
      tx.event(about, 'Paused', 'no further host is updated');
      suspendDrains(tx, rollout);
      return done({ name });
    case 'resume':
      if (state === 'running') return unchanged({ name });
      if (state !== 'paused') return wrongState(rollout, 'resumed');
      setState(tx, { ...rollout, accepted: hostsToAccept(tx.state, rollout) }, 'running', '');
      tx.event(about, 'Resumed', 'the remaining hosts are updated');
      resumeDrains(tx, rollout);
      return done({ name });
    case 'abort': {
      // A finished rollout can still be rolled back, as long as its hosts are in no later rollout.
      if (isFinished(rollout) && back !== true) return unchanged({ name });
      return (
        (back === true ? rollbackRefusal(tx.state, rollout) : undefined) ??
        abortOrReopen(tx, rollout, back === true, onlyIll)
      );
    }
  }
}

/**
 * Refuses a rollback if an updated host is or was in another rollout since, or if the command format has been raised.
 */
function rollbackRefusal(state: ClusterState, rollout: Rollout): Verdict | undefined {
  const { name, createdIndex } = rollout;
  const updated = hostsOf(state, rollout).filter(({ step }) => step === 'updated');
  for (const { hostId, host } of updated) {
    const active = activeRolloutOf(state, hostId);
    for (const other of state.table('rollout').all()) {
      // A host has a `token` once it was allowed to switch. So plans that were dropped, and rollouts that left the host
      // as it was, do not count.
      const hasChanged = other.createdIndex > createdIndex && hostOf(state, other, hostId)?.token !== undefined;
      if (other.name === name || (other !== active && !hasChanged)) continue;
      const message = `host ${host} was part of rollout ${other.name} since: roll out the configuration that you want`;
      return no(ERROR_CODES.conflict, message, { name, host, other: other.name });
    }
  }
  if (updated.length === 0 || (state.cluster?.commandFormat ?? 0) <= rollout.commandFormat) return undefined;
  return no(
    ERROR_CODES.refused,
    'the cluster now uses a newer command format, which the n3xd of the previous systems may not support: roll out the configuration that you want, with this n3xd',
    { name },
  );
}

/** Aborts a rollout. A finished rollout is reopened for that, if it has changed the system of a host. */
function abortOrReopen(tx: Transaction, rollout: Rollout, back: boolean, onlyIll: boolean): Verdict {
  if (!isFinished(rollout)) return abort(tx, rollout, back, onlyIll);
  const hasUpdated = hostsOf(tx.state, rollout).some((one) => one.step === 'updated' && one.from !== one.to);
  if (!hasUpdated) return unchanged({ name: rollout.name });
  const { finishedAtMs: _, ...rest } = rollout;
  return abort(tx, rest, back, onlyIll);
}
