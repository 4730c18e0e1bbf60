/**
 * Runs the reconciler of a host's volumes: compares what the cluster wants with what is on the disks, and produces
 * actions and reports. Like `host-agent.ts` for VMs, it acts only while the state is known to be current.
 */

import { type ActionFailure, backoffDelay } from '../vm/backoff.ts';
import { ownVolumes } from '../marks.ts';
import type { CopyTrouble } from './copies.ts';
import type { VolumeView } from './gate.ts';
import { reconcileVolumes } from './reconcile.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { volumeOf } from '../../machine/volume/volume-of.ts';
import type { Ports } from '../../ports/ports.ts';
import type { ObservedCopy, ObservedVolume, VolumeAction, VolumeOutcome } from '../../ports/volumes.ts';
import type { OwnProposals } from '../../loop/own-proposals.ts';

/**
 * Shortest time in ms between two reports of a volume's disk usage, and the smallest change as a fraction of its size.
 */
const REPORT_MS = 30_000;
const REPORT_PART = 1 / 64;
/** Time in ms after which even a smaller change is reported. */
const REPORT_LATE_MS = 600_000;
/** Ticks between two checks of things that depend on time alone. */
const LOOK_TICKS = 10;

interface Attempt {
  readonly type: VolumeAction['type'];
  /** The move that it was for, if any. */
  readonly move: number | undefined;
  readonly attempts: number;
  readonly notBeforeMs: number;
  readonly retriable: boolean;
  readonly failure: ActionFailure;
  /** Bytes that had been copied when it failed. */
  readonly copiedBytes: number;
}

/** Shortest time in ms between two progress reports of a copy. */
const TELL_MS = 5_000;

function moveFor(action: VolumeAction): number | undefined {
  return action.type === 'copy' || action.type === 'accept' ? action.move : undefined;
}

/** The clock of one run, and whether it may act. */
export interface VolumeRun {
  readonly nowMs: number;
  /** Whether the state was confirmed to be current. */
  readonly current: boolean;
}

/** The reconciler of a host's volumes, with its memory. The memory is limited by the number of volumes. */
export class VolumeWorker implements VolumeView {
  readonly #hostId: number;
  readonly #ports: Pick<Ports, 'volumes' | 'journal'>;
  readonly #own: OwnProposals;
  readonly #inFlight = new Map<string, VolumeAction>();
  readonly #byToken = new Map<number, VolumeAction>();
  readonly #attempts = new Map<string, Attempt>();
  readonly #reportedMs = new Map<string, number>();
  /** When progress was last reported, by uid of the moving VM or volume. */
  readonly #toldMs = new Map<string, number>();
  /** Volumes on which an action has ended since the last look. */
  readonly #stale = new Set<string>();
  /** Everything on the disks, whoever left it; null before the first look. */
  #found: { readonly volumes: readonly ObservedVolume[]; readonly copies: readonly ObservedCopy[] } | null = null;
  /** The part that belongs to this host. */
  #observed: ReadonlyMap<string, ObservedVolume> | null = null;
  #copies: ReadonlyMap<string, ObservedCopy> = new Map();
  #others: number | null = null;
  #nextToken = 1;
  #dirty = true;
  #ticks = 0;

  constructor(hostId: number, ports: Pick<Ports, 'volumes' | 'journal'>, own: OwnProposals) {
    this.#hostId = hostId;
    this.#ports = ports;
    this.#own = own;
  }

  get observed(): ReadonlyMap<string, ObservedVolume> | null {
    return this.#observed;
  }

  /** Number of foreign volumes; null before the first look. */
  get others(): number | null {
    return this.#others;
  }

  get copies(): ReadonlyMap<string, ObservedCopy> {
    return this.#copies;
  }

  failure(uid: string): ActionFailure | undefined {
    return this.#attempts.get(uid)?.failure;
  }

  /** Handles new contents of the disks. */
  look(volumes: readonly ObservedVolume[], copies: readonly ObservedCopy[]): void {
    this.#found = { volumes, copies };
    this.#stale.clear();
    this.#dirty = true;
  }

  /** Call this when the applied state has changed. */
  stateChanged(): void {
    this.#dirty = true;
  }

  /** Call this on every tick. */
  tick(): void {
    this.#ticks += 1;
    if (this.#ticks >= LOOK_TICKS) this.#dirty = true;
  }

  /** Handles the end of an action. */
  done(token: number, outcome: VolumeOutcome, nowMs: number): void {
    const action = this.#byToken.get(token);
    if (action === undefined) return;
    const { uid } = action.volume;
    this.#byToken.delete(token);
    this.#inFlight.delete(uid);
    this.#dirty = true;
    const fields = { volume: uid, action: action.type };
    if (outcome.ok) {
      this.#attempts.delete(uid);
      this.#ports.journal.log('info', 'host.volumeDone', fields);
      return;
    }
    const { reason, message, retriable } = outcome;
    const before = this.#attempts.get(uid);
    const move = moveFor(action);
    const copiedBytes = this.#copies.get(uid)?.copiedBytes ?? 0;
    // A copy that makes progress, even if only a little per attempt, is not failing.
    const isSame = before?.type === action.type && before.move === move && copiedBytes <= before.copiedBytes;
    const attempts = isSame ? before.attempts + 1 : 1;
    const notBeforeMs = retriable ? nowMs + backoffDelay(attempts) : Number.POSITIVE_INFINITY;
    const { type } = action;
    this.#attempts.set(uid, { type, move, attempts, notBeforeMs, retriable, failure: outcome, copiedBytes });
    this.#ports.journal.log('warn', 'host.volumeFailed', { ...fields, reason, message });
  }

  /** Reconciles, acts and reports, if anything has changed since the last run. Returns whether it did. */
  run(state: ClusterState, { nowMs, current }: VolumeRun): boolean {
    if (!this.#dirty || !current || state.cluster === undefined || this.#found === null) return false;
    this.#dirty = false;
    this.#ticks = 0;
    this.#observed = ownVolumes(state, this.#hostId, this.#found.volumes);
    this.#copies = ownVolumes(state, this.#hostId, this.#found.copies);
    const found = this.#found.volumes.length + this.#found.copies.length;
    this.#others = found - this.#observed.size - this.#copies.size;
    const { actions, proposals } = reconcileVolumes({
      state,
      hostId: this.#hostId,
      observed: this.#observed,
      copies: this.#copies,
      isBusy: (uid, action) => {
        if (this.#inFlight.has(uid) || this.#stale.has(uid)) return true;
        const attempt = this.#attempts.get(uid);
        return attempt?.type === action.type && attempt.move === moveFor(action) && nowMs < attempt.notBeforeMs;
      },
      failure: (uid) => this.failure(uid),
      trouble: (uid, move) => this.#trouble(uid, move),
      mayTell: (uid) => nowMs - (this.#toldMs.get(uid) ?? Number.NEGATIVE_INFINITY) >= TELL_MS,
      mayReport: (uid, change, sizeMib) => this.#mayReport(uid, change, sizeMib, nowMs),
    });
    for (const action of actions) this.#perform(action);
    for (const { key, command } of proposals) {
      if (command.type === 'volumeReport') for (const { uid } of command.reports) this.#reportedMs.set(uid, nowMs);
      const tells = command.type === 'vmMoveCopying' || command.type === 'volumeMoveCopying';
      if (tells) this.#toldMs.set(command.uid, nowMs);
      this.#own.offer(key, command, nowMs);
    }
    this.#forget(state);
    return true;
  }

  #trouble(uid: string, move: number): CopyTrouble | undefined {
    const attempt = this.#attempts.get(uid);
    return attempt?.type === 'copy' && attempt.move === move ? attempt : undefined;
  }

  #mayReport(uid: string, change: number, sizeMib: number, nowMs: number): boolean {
    const sinceMs = nowMs - (this.#reportedMs.get(uid) ?? Number.NEGATIVE_INFINITY);
    if (sinceMs >= REPORT_LATE_MS) return true;
    return sinceMs >= REPORT_MS && change >= sizeMib * 1_048_576 * REPORT_PART;
  }

  #perform(action: VolumeAction): void {
    const token = this.#nextToken++;
    const { uid } = action.volume;
    this.#byToken.set(token, action);
    this.#inFlight.set(uid, action);
    this.#ports.journal.log('info', 'host.volumeAction', { volume: uid, action: action.type });
    this.#ports.volumes.perform(token, action);
  }

  #forget(state: ClusterState): void {
    const isGone = (uid: string): boolean => !this.#observed?.has(uid) && volumeOf(state, uid) === undefined;
    for (const uid of this.#attempts.keys()) if (isGone(uid)) this.#attempts.delete(uid);
    for (const uid of this.#reportedMs.keys()) if (isGone(uid)) this.#reportedMs.delete(uid);
    if (this.#toldMs.size === 0) return;
    const coming = new Set([...state.vmsMovingTo(this.#hostId)].map((vm) => vm.uid));
    for (const uid of this.#toldMs.keys()) {
      if (!coming.has(uid) && state.table('volume').get(uid)?.moving === undefined) this.#toldMs.delete(uid);
    }
  }
}
