/**
 * The joining host's side of a merge (docs/internals/decisions/merges.md). It gets a ticket while its own cluster runs.
 * Then it stops that cluster, and presents the ticket until it has an answer: it joins, or its cluster goes on.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { assert } from '@n3x/core/base/assert';
import { backoffDelay } from '@n3x/core/base/backoff';
import { describeError, ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { ownMarks } from '@n3x/core/host/marks';
import { type JoinToken, parseToken } from '@n3x/core/join/token';
import { belongingsOf } from '@n3x/core/machine/merge/belongings';
import type { Belongings } from '@n3x/core/machine/merge/commands';
import { belongingsText } from '@n3x/core/machine/merge/merge';
import { indexesIn, Renumbering } from '@n3x/core/machine/merge/renumbering';
import { reservedBy } from '@n3x/core/model/cluster/merge';
import type { Note } from '@n3x/core/model/note';
import type { Joined } from '../api/calls/backend.ts';
import { KeyedQueue } from '../base/keyed-queue.ts';
import type { AgentConfig } from '../config/config.ts';
import type { MicrovmDriver } from '../drivers/vm/microvm-driver.ts';
import { planDisks } from '../merge/disk-plan.ts';
import { type DiskStep, performDiskSteps } from '../merge/disk-steps.ts';
import { requireNoMovedDrives } from '../merge/moved-drives.ts';
import { type PendingMerge, readPendingMerge, writePendingMerge } from '../merge/pending.ts';
import { digestsOf } from '../merge/secret-digests.ts';
import type { DataDirectory } from '../store/data-directory.ts';
import { noteDeparture } from '../store/departure.ts';
import type { ClusterMembership } from '../store/identity.ts';
import { credentialsOf, type JoiningHost } from '../transport/join-client.ts';
import { type MergeAnswer, type MergeRequest, TICKET_ENDED_DETAIL } from '../transport/merge-messages.ts';
import type { Journal } from './journal.ts';
import type { Member } from './member.ts';

/** Time limit in ms for a member's answer. */
const ANSWER_MS = 45_000;
/** Time limit in ms for the drivers to end their actions, and the time between two checks. */
const IDLE_MS = 10_000;
const POLL_MS = 20;
const RETRY_BACKOFF = [1_000, 15_000] as const;
const BETWEEN_CLUSTERS = 'this host is joining a cluster: try again in a moment';

/** The parts of the daemon that a merge needs. */
export interface MergingDaemon {
  readonly data: DataDirectory;
  readonly driver: Pick<MicrovmDriver, 'layout' | 'guests' | 'volumesChanged'>;
  readonly journal: Journal;
  /** Aborts when the daemon stops. */
  readonly signal: AbortSignal;
  config(): AgentConfig;
  /** What this host says about itself when it joins. */
  self(): JoiningHost;
  ask(token: JoinToken, request: MergeRequest, timeoutMs: number): Promise<MergeAnswer>;
  /** Ends the member. Its loop has stopped when this returns, before the promise resolves. */
  stopMember(): Promise<void>;
  startMember(membership: ClusterMembership, stored: DataDirectory['stored']): Promise<void>;
}

function notesOf(belongings: Belongings): Note[] {
  const { objects, leftBehind } = belongings;
  const notes: Note[] = [];
  if (objects.length > 0) notes.push({ code: 'Merged', message: `it has brought ${belongingsText(belongings)}` });
  if (leftBehind !== undefined)
    notes.push({ code: 'LeftBehind', message: `it has not brought ${leftBehind}: set up again what you need` });
  return notes;
}

/** The merges of one daemon, one at a time. */
export class Merging {
  readonly #daemon: MergingDaemon;
  readonly #queue = new KeyedQueue();
  #pending: PendingMerge | undefined;
  #isPreparing = false;
  /** Set from the end of its member until the next one runs. That begins before the merge is recorded, and ends after. */
  #isStopped = false;
  #isRetrying = false;
  /** Why the last attempt to finish the pending merge has failed. */
  #problem = 'it has not asked yet';

  constructor(daemon: MergingDaemon) {
    this.#daemon = daemon;
  }

  /** Finds the merge that an earlier daemon has begun. Call it before a member starts. */
  async load(): Promise<void> {
    const { data } = this.#daemon;
    const pending = await readPendingMerge(data.path);
    if (pending?.request.belongings.cluster.id === data.identity.cluster?.clusterId) this.#pending = pending;
    else if (pending !== undefined) await writePendingMerge(data.path, undefined);
  }

  /** Whether the host's own cluster is stopped for a merge. */
  get isPending(): boolean {
    return this.#pending !== undefined;
  }

  /** Whether this host is about to give up its cluster, which should then admit nobody. */
  get isUnderWay(): boolean {
    return this.#isPreparing || this.#isStopped || this.isPending;
  }

  /** What a pending merge waits for, and the way out. */
  get pendingText(): string | undefined {
    if (this.#pending === undefined) return this.#isStopped ? BETWEEN_CLUSTERS : undefined;
    const { request, clusterId, membership } = this.#pending;
    const start = `host ${request.name} is joining cluster ${clusterId}, and keeps trying`;
    if (membership !== undefined) return `${start}. It cannot renumber its files: ${this.#problem}`;
    return `${start}. It cannot finish yet: ${this.#problem}. To go back to its own cluster, run "n3xctl cluster leave"`;
  }

  /** Begins a merge, or goes on with the pending one. `member` is null while one is pending. */
  join(member: Member | null, text: string, token: JoinToken): Promise<Joined> {
    return this.#queue.run('', async () => {
      const now = this.#daemon.data.identity.cluster;
      if (now?.joinedWith === token.id) return { clusterId: now.clusterId, hostId: now.hostId };
      if (this.#pending === undefined && member !== null) await this.#begin(member, text, token);
      if (this.#pending?.request.tokenId === token.id) return await this.#finish(this.#pending);
      throw new N3xError(ERROR_CODES.conflict, this.pendingText ?? 'the earlier join was refused: join again');
    });
  }

  /** Gives up the pending merge, and starts the host's own cluster again. Returns what the user must still do. */
  cancel(): Promise<Note[]> {
    return this.#queue.run('', async () => {
      const pending = this.#pending;
      if (pending === undefined || pending.membership !== undefined)
        throw new N3xError(
          ERROR_CODES.conflict,
          this.pendingText ?? 'the join has just ended: see "n3xctl cluster status"',
        );
      const { clusterId, request } = pending;
      // A token in the configuration must not begin the merge again.
      await noteDeparture(this.#daemon.data.path, { clusterId, joinedWith: request.tokenId });
      await this.#runCluster();
      const message = `the join is cancelled, and this host runs its own cluster again. If cluster ${clusterId} lists it, delete its VMs there, and only then run \`n3xctl host delete ${request.name}\` there`;
      return [{ code: 'JoinCancelled', message }];
    });
  }

  /** Tries to finish the pending merge, until that has an end or the daemon stops. */
  keepTrying(): void {
    if (this.#isRetrying) return;
    this.#isRetrying = true;
    void this.#retry().finally(() => {
      this.#isRetrying = false;
    });
  }

  /** Waits until nothing is half done. Call it after the daemon's signal has aborted. */
  stop(): Promise<void> {
    return this.#queue.run('', () => Promise.resolve());
  }

  async #retry(): Promise<void> {
    const { journal, signal } = this.#daemon;
    let logged = '';
    for (let attempts = 1; this.#pending !== undefined && !signal.aborted; attempts++) {
      try {
        await this.#queue.run('', async () => this.#pending && (await this.#finish(this.#pending)));
      } catch (error) {
        const message = describeError(error);
        if (message !== logged) journal.log('error', 'cluster.notJoined', { message });
        logged = message;
        await sleep(backoffDelay(attempts, RETRY_BACKOFF), undefined, { signal }).catch(() => undefined);
      }
    }
  }

  /** Asks a member, unless the daemon stops first. */
  async #ask(token: JoinToken, request: MergeRequest): Promise<MergeAnswer> {
    const { signal } = this.#daemon;
    const stopped = Promise.withResolvers<never>();
    const onStop = () => stopped.reject(new N3xError(ERROR_CODES.unreachable, 'this n3xd is stopping'));
    if (signal.aborted) onStop();
    signal.addEventListener('abort', onStop);
    try {
      return await Promise.race([stopped.promise, this.#daemon.ask(token, request, ANSWER_MS)]);
    } finally {
      signal.removeEventListener('abort', onStop);
    }
  }

  /** Resolves with the host's belongings, in a turn in which no driver works on them. */
  async #settled<T>({ shell, membership }: Member, then: (belongings: Belongings) => T): Promise<T> {
    const deadline = performance.now() + IDLE_MS;
    while (!shell.isIdle && performance.now() < deadline) await sleep(POLL_MS);
    const belongings = belongingsOf(shell.state, membership.hostId);
    if (shell.isIdle) return then(belongings);
    const message = `host ${membership.name} cannot join yet: it is building, starting, stopping or copying something. Wait for that`;
    throw new N3xError(ERROR_CODES.refused, message);
  }

  #plan({ shell, membership }: Member, belongings: Belongings, reserved: number[], to: string): Promise<DiskStep[]> {
    const marks = ownMarks(shell.state, membership.hostId);
    assert(marks !== undefined, 'a host with belongings is in its state');
    const { layout } = this.#daemon.driver;
    const pools = this.#daemon.config().pools.map(({ path }) => path);
    const renumbering = new Renumbering(belongings, reserved);
    return planDisks({ layout, pools, belongings, marks, renumbering, suffix: to.slice(0, 8) });
  }

  /** Gets a ticket. Nothing changes on this host. */
  async #prepare(member: Member, token: JoinToken) {
    const { driver, signal } = this.#daemon;
    await member.shell.readBarrier({ timeoutMs: IDLE_MS, signal });
    const belongings = await this.#settled(member, (found) => found);
    await requireNoMovedDrives(driver.guests, belongings);
    // This plan only shows that the real one can be made.
    await this.#plan(member, belongings, indexesIn(belongings), token.clusterPrefix);
    const digests = await digestsOf(belongings, token.secret, async (one) =>
      (await member.secrets.keyring()).open(one),
    );
    const request = { ...credentialsOf(token), ...this.#daemon.self(), belongings, digests };
    const answer = await this.#ask(token, request).catch((cause: unknown) => {
      if (!(cause instanceof N3xError) || cause.code !== ERROR_CODES.notInitialised) throw cause;
      const message = `no host in the token takes the objects of a host (${cause.message}): upgrade its cluster, or create a new token`;
      throw new N3xError(ERROR_CODES.version, message, { cause });
    });
    if (!('ticket' in answer)) throw new N3xError(ERROR_CODES.version, 'the cluster has answered without a ticket');
    return { request, clusterId: answer.clusterId, ticket: answer.ticket };
  }

  /** Gets a ticket, stops the host's own cluster, and records the merge. If it rejects, that cluster runs. */
  async #begin(member: Member, text: string, token: JoinToken): Promise<void> {
    const daemon = this.#daemon;
    this.#isPreparing = true;
    try {
      const { request, clusterId, ticket } = await this.#prepare(member, token);
      await member.requestRestartLease(daemon.journal);
      let stopping: Promise<void> | undefined;
      try {
        const belongings = await this.#settled(member, (found) => {
          stopping = this.#stopCluster();
          return found;
        });
        await stopping;
        const reserved = reservedBy(ticket);
        if (indexesIn(belongings).length > reserved.length)
          throw new N3xError(ERROR_CODES.refused, `the objects of host ${request.name} have just changed: join again`);
        const steps = await this.#plan(member, belongings, reserved, clusterId);
        await this.#record({
          token: text,
          clusterId,
          request: { ...request, belongings, ticket: ticket.index },
          steps,
        });
      } catch (error) {
        // A loop that has asked for the restart lease expects to end.
        await (stopping ?? this.#stopCluster());
        await this.#runCluster();
        throw error;
      }
    } finally {
      this.#isPreparing = false;
    }
  }

  async #record(pending: PendingMerge | undefined): Promise<void> {
    await writePendingMerge(this.#daemon.data.path, pending);
    this.#pending = pending;
  }

  #stopCluster(): Promise<void> {
    this.#isStopped = true;
    return this.#daemon.stopMember();
  }

  /** Ends the merge, and starts the cluster that the data directory names. A failure ends the process. */
  async #runCluster(): Promise<void> {
    const { data, journal } = this.#daemon;
    const membership = data.identity.cluster;
    assert(membership !== undefined, 'only a member merges');
    this.#isStopped = true;
    try {
      await this.#record(undefined);
      await this.#daemon.startMember(membership, await data.reload());
      this.#isStopped = false;
    } catch (error) {
      journal.fatal('daemon.changeFailed', { message: describeError(error) });
      throw error;
    }
  }

  /** Presents the ticket, and records the admission. */
  async #admission(pending: PendingMerge): Promise<ClusterMembership> {
    const parsed = parseToken(pending.token);
    assert(parsed.ok, 'the token has got a ticket');
    const answer = await this.#ask(parsed.token, pending.request);
    if ('ticket' in answer) throw new N3xError(ERROR_CODES.version, 'the cluster has answered with another ticket');
    const { clusterId, hostId } = answer;
    const peers = answer.peers.filter(({ id }) => id !== hostId);
    const membership = { clusterId, hostId, name: pending.request.name, peers, joinedWith: parsed.token.id };
    await this.#record({ ...pending, membership });
    return membership;
  }

  /** One attempt to finish. If it rejects, either the host's own cluster runs again, or more attempts follow. */
  async #finish(pending: PendingMerge): Promise<Joined> {
    const { data, driver, journal } = this.#daemon;
    let membership = pending.membership;
    try {
      membership ??= await this.#admission(pending);
      await performDiskSteps(driver.layout, pending.steps, { cluster: membership.clusterId, host: membership.name });
      await data.changeCluster(membership);
    } catch (cause) {
      if (cause instanceof N3xError && cause.details?.[TICKET_ENDED_DETAIL] === true) {
        await this.#runCluster();
        throw cause;
      }
      this.#problem = describeError(cause);
      this.keepTrying();
      const code = membership === undefined ? ERROR_CODES.timeout : ERROR_CODES.storage;
      throw new N3xError(code, this.pendingText ?? this.#problem, { details: { outcome: 'unknown' } });
    }
    driver.volumesChanged();
    await this.#runCluster();
    const notes = notesOf(pending.request.belongings);
    journal.log('info', 'cluster.merged', {
      cluster: membership.clusterId,
      notes: notes.map(({ message }) => message),
    });
    return { clusterId: membership.clusterId, hostId: membership.hostId, notes };
  }
}
