/**
 * The worker that keeps a host's seal keys, its decrypted secret files and the wraps for other readers in step with the
 * state. A "wrap" is a secret's data key, encrypted for one reader.
 */
import type { BackoffLimits } from '../../base/backoff.ts';
import { SECRETS_PER_COMMAND } from '../../machine/secret/commands.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { Host } from '../../model/host/host.ts';
import { NO_HOST_ID, type Secret } from '../../model/secret/secret.ts';
import type { DriverInput } from '../../ports/driver-input.ts';
import {
  type FoundSecrets,
  SECRET_LANES,
  type SecretAction,
  type SecretOutcome,
  type WrapOrder,
  type Wrapped,
} from '../../ports/secrets.ts';
import { Attempts } from '../attempts.ts';
import { type Turn, Worker } from '../worker.ts';
import { Carrier, copyActions } from './carrier.ts';
import { isAnnounced, needsKeys, reconcileSecrets, type SecretsView, stillWanted } from './reconcile.ts';

/** The minimum and maximum back-off in ms before an action is repeated. */
const RETRY: BackoffLimits = [1_000, 4_000];
/** Time in ms for which a follower leaves the wraps of a secret to the leader. */
const LEADER_FIRST_MS = 1_000;
/** Minimum ticks between two runs that state changes trigger, because a run reads all VMs. */
const REST_TICKS = 2;

/**
 * Identifies an order (the wraps that one secret lacks), so that a changed secret or a new recipient (a reader's public
 * key) does not wait for an earlier back-off.
 */
function purposeOf({ secret, missing }: WrapOrder): string {
  return [secret.modifiedIndex, ...missing.map(({ recipient }) => recipient)].join();
}

/** Does not use its driver until the cluster has a secret, or the host has or needs a key. */
export class SecretWorker extends Worker<'secrets', SecretAction> {
  #found: FoundSecrets | undefined;
  readonly #carrier = new Carrier();
  #copyTurn = 0;
  #keyRequest: SecretsView['keyRequest'];
  /** By host id: the last recipient for which no wrap could be made. */
  readonly #invalidRecipients = new Map<number, string>();
  /** Failed actions, by type. */
  readonly #failed = new Attempts<{ readonly failure: string }>(RETRY);
  /**
   * Tokens of the actions that were in progress at the last request for a seal key. Their failure causes no back-off,
   * because its cause may have been repaired since.
   */
  #begunBeforeRequest = new Set<number>();
  /**
   * The back-offs of file writes and of wraps are per secret, so that a damaged secret delays no other. Wraps that
   * never reach the log are made again.
   */
  readonly #writeAttempts = new Attempts<object>(RETRY);
  readonly #wrapAttempts = new Attempts<object>(RETRY);
  /** Since when each secret has needed wraps. */
  #dueSinceMs = new Map<string, number>();
  #unproposedWraps: { readonly token: number; readonly wrapped: readonly Wrapped[] } | undefined;
  /**
   * The state in which the last run found nothing to do. It is compared by identity, because a Raft snapshot replaces
   * the state and resets its versions.
   */
  #settledIn: ClusterState | undefined;
  protected override readonly schedule = {
    needs: 'secrets' as const,
    runsAlways: true as const,
    pollTicks: 4,
    restTicks: REST_TICKS,
    revision: (state: ClusterState): number => {
      const { version } = state.table('secret');
      if (this.#found === undefined) return version + state.table('vm').version;
      const targets = state.table('backuptarget');
      // An agent reads the login of a target only while it has work there.
      const hasAgentLogins = [...targets.all()].some(({ keys }) => keys?.forAgents !== undefined);
      const work = hasAgentLogins ? state.table('backup').version + state.table('image').version : 0;
      const readers = state.hostsVersion + targets.version + work;
      return version + readers + state.table('vm').version + (state.cluster?.modifiedIndex ?? 0);
    },
  };

  override handle(input: DriverInput, nowMs: number): void {
    if (input.type === 'secretsObserved') this.#found = input.found;
    else if (input.type === 'secretDone') this.#done(input.token, input.outcome, nowMs);
    else if (input.type === 'secretSourcesChanged') this.#carrier.changed(input.uid);
    else if (input.type === 'sealKeyWanted') {
      this.#keyRequest = { replaces: input.replaces ?? this.#keyRequest?.replaces };
      // The request waits for the result of an attempt, so skip any back-off.
      this.#failed.clear();
      this.#begunBeforeRequest = new Set(this.running.keys());
    } else return;
    this.schedule.restTicks = 0;
    this.wake();
  }

  #done(token: number, { failure, wrapped = [], read }: SecretOutcome, nowMs: number): void {
    const action = this.ended(token);
    if (action === undefined) return;
    if (failure === undefined) this.#failed.delete(action.type);
    else if (!this.#begunBeforeRequest.has(token)) {
      const isNews = this.#failed.get(action.type)?.failure !== failure;
      if (isNews) this.host.ports.journal.log('warn', 'secrets.delayed', { message: failure });
      this.#failed.record(action.type, '', nowMs, { failure });
    }
    if (action.type === 'readSources') this.#carrier.ended(action.order, read);
    if (action.type === 'writeFiles') {
      for (const { name, modifiedIndex } of action.secrets)
        this.#writeAttempts.record(name, `${modifiedIndex}`, nowMs, {});
    }
    if (action.type !== 'wrap') return;
    this.#unproposedWraps = { token, wrapped };
    for (const order of action.orders) {
      this.#wrapAttempts.record(order.secret.name, purposeOf(order), nowMs, {});
      const made = wrapped.find(({ name }) => name === order.secret.name);
      if (made !== undefined) this.#noteInvalid(order, made);
    }
  }

  /** Remembers and logs each recipient for which the driver could make no wrap. */
  #noteInvalid({ missing }: WrapOrder, { wraps }: Wrapped): void {
    for (const { hostId, recipient } of missing) {
      if (wraps.some((wrap) => wrap.hostId === hostId) || this.#invalidRecipients.get(hostId) === recipient) continue;
      this.#invalidRecipients.set(hostId, recipient);
      this.host.ports.journal.log('warn', 'secrets.invalidRecipient', { hostId, recipient });
    }
  }

  protected override isSettled(state: ClusterState): boolean {
    return state === this.#settledIn;
  }

  protected reconcile(turn: Turn): void {
    const { state, current, nowMs } = turn;
    const host = state.host(this.host.id);
    const found = this.#found;
    const keyRequest = this.#keyRequest;
    const isUsed = needsKeys(state) || host?.sealKeys !== undefined || keyRequest !== undefined;
    const isIdle = !isUsed && found === undefined;
    this.#settledIn = isIdle ? state : undefined;
    if (isIdle || host === undefined) return;
    this.schedule.restTicks = REST_TICKS;
    if (found === undefined) {
      this.#beginIfDue({ type: 'look' }, nowMs);
      return;
    }
    const invalid = this.#invalidRecipients;
    // Forget hosts that have left. `NO_HOST_ID` is no host, but the id of the recovery key and of backup targets' keys.
    for (const id of invalid.keys()) if (id !== NO_HOST_ID && state.host(id) === undefined) invalid.delete(id);
    const { actions, writes, orders, announce } = reconcileSecrets({
      state,
      current,
      host,
      found,
      keyRequest,
      invalid,
    });
    for (const action of actions) this.#beginIfDue(action, nowMs);
    this.#writeFiles(writes, nowMs);
    this.#proposeAndMakeWraps(orders, turn);
    const isCarrying = current && this.#carry(state, host, found, nowMs);
    if (announce !== undefined) {
      this.host.offer('hostSealKeys', { type: 'hostSealKeys', hostId: host.id, sealKeys: [...announce] });
    } else if (current && !isCarrying && actions.length + writes.length + orders.length === 0) this.#settledIn = state;
  }

  /** Does the work for carried secrets, and returns whether there is any. */
  #carry(state: ClusterState, host: Host, found: FoundSecrets, nowMs: number): boolean {
    const actions = copyActions(state, host, found);
    // The first in line may keep failing, so they take turns.
    const action = actions[this.#copyTurn++ % actions.length];
    if (action !== undefined) this.#beginIfDue(action, nowMs);
    if (found.keys === undefined || !isAnnounced(host, found.keys)) return actions.length > 0;
    const { next, commands } = this.#carrier.work(state, host);
    if (next !== undefined && this.#beginIfDue({ type: 'readSources', order: next.order }, nowMs))
      this.#carrier.began(next);
    for (const command of commands) this.host.offer(`secretCarry/${command.uid}`, command);
    return next !== undefined || actions.length + commands.length > 0;
  }

  #beginIfDue(action: SecretAction, nowMs: number): boolean {
    return !this.#failed.isWaiting(action.type, '', nowMs) && this.#beginIfFree(action);
  }

  #beginIfFree(action: SecretAction): boolean {
    if (this.lanes(({ type }) => SECRET_LANES[type]).has(SECRET_LANES[action.type])) return false;
    this.begin(this.host.ports.secrets, action);
    return true;
  }

  #writeFiles(writes: readonly Secret[], nowMs: number): void {
    const names = new Set(writes.map(({ name }) => name));
    this.#writeAttempts.forget((name) => !names.has(name));
    const secrets = writes.filter(
      ({ name, modifiedIndex }) => !this.#writeAttempts.isWaiting(name, `${modifiedIndex}`, nowMs),
    );
    if (secrets.length > 0) this.#beginIfFree({ type: 'writeFiles', secrets });
  }

  /** Proposes the finished wraps that are still wanted, and starts to make the missing ones. */
  #proposeAndMakeWraps(orders: readonly WrapOrder[], { nowMs, isLeader }: Turn): void {
    const secrets = stillWanted(this.#unproposedWraps?.wrapped ?? [], orders);
    if (secrets.length > 0)
      this.host.offer(`secretWrap/${this.#unproposedWraps?.token}`, { type: 'secretWrap', secrets });
    this.#unproposedWraps = undefined;
    this.#dueSinceMs = new Map(orders.map(({ secret: { name } }) => [name, this.#dueSinceMs.get(name) ?? nowMs]));
    this.#wrapAttempts.forget((name) => !this.#dueSinceMs.has(name));
    const due = orders.filter((order) => {
      const { name } = order.secret;
      // Followers make the wraps too if the leader is late, because a new leader may be unable to read a secret.
      const isLate = nowMs - (this.#dueSinceMs.get(name) ?? nowMs) >= LEADER_FIRST_MS;
      return (isLeader === true || isLate) && !this.#wrapAttempts.isWaiting(name, purposeOf(order), nowMs);
    });
    if (due.length > 0) this.#beginIfFree({ type: 'wrap', orders: due.slice(0, SECRETS_PER_COMMAND) });
  }
}
