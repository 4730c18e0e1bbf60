/**
 * Runs the reconciler of a host's snapshots. Like the others, it acts only while the state is known to be current, so it
 * never deletes a snapshot because of an old state.
 */
import { backoffDelay } from '../vm/backoff.ts';
import { isOwnMark, ownMarks } from '../marks.ts';
import { reconcileSnapshots, type SnapshotTrouble } from './reconcile.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { DriverOutcome } from '../../ports/driver.ts';
import type { Ports } from '../../ports/ports.ts';
import type { ObservedSnapshot, SnapshotAction } from '../../ports/snapshots.ts';
import type { OwnProposals } from '../../loop/own-proposals.ts';
import type { VolumeRun } from '../volumes/worker.ts';

/** Ticks between two checks of things that depend on time alone. */
const LOOK_TICKS = 10;

/** The reconciler of a host's snapshots, with its memory. The memory is limited by the number of snapshots. */
export class SnapshotWorker {
  readonly #hostId: number;
  readonly #ports: Pick<Ports, 'snapshots' | 'journal'>;
  readonly #own: OwnProposals;
  readonly #byToken = new Map<number, SnapshotAction>();
  readonly #troubles = new Map<string, Omit<SnapshotTrouble, 'isDue'> & { readonly notBeforeMs: number }>();
  /** Everything on the disks, whoever left it; null before the first look. */
  #found: readonly ObservedSnapshot[] | null = null;
  #observed: ReadonlyMap<string, ObservedSnapshot> = new Map();
  #nextToken = 1;
  #dirty = true;
  #ticks = 0;
  #version = -1;

  constructor(hostId: number, ports: Pick<Ports, 'snapshots' | 'journal'>, own: OwnProposals) {
    this.#hostId = hostId;
    this.#ports = ports;
    this.#own = own;
  }

  /** Handles new contents of the disks. */
  look(snapshots: readonly ObservedSnapshot[]): void {
    this.#found = snapshots;
    this.#dirty = true;
  }

  /** Call this on every tick. */
  tick(): void {
    this.#ticks += 1;
    if (this.#ticks >= LOOK_TICKS) this.#dirty = true;
  }

  /** Handles the end of an action. */
  done(token: number, outcome: DriverOutcome, nowMs: number): void {
    const action = this.#byToken.get(token);
    if (action === undefined) return;
    const { id, type } = action;
    this.#byToken.delete(token);
    this.#dirty = true;
    const before = this.#troubles.get(id);
    this.#troubles.delete(id);
    if (outcome.ok) return;
    const copiedBytes = this.#observed.get(id)?.copiedBytes ?? 0;
    const attempts = before?.type === type && copiedBytes <= before.copiedBytes ? before.attempts + 1 : 1;
    const notBeforeMs = nowMs + backoffDelay(attempts);
    this.#troubles.set(id, { type, failure: outcome, attempts, copiedBytes, notBeforeMs });
    const { reason, message } = outcome;
    this.#ports.journal.log('warn', 'host.snapshotFailed', { snapshot: id, action: type, reason, message });
  }

  /** Reconciles, acts and reports, if anything has changed since the last run. */
  run(state: ClusterState, { nowMs, current }: VolumeRun): void {
    const table = state.table('snapshot');
    const port = this.#ports.snapshots;
    if ((!this.#dirty && table.version === this.#version) || !current || this.#found === null) return;
    const marks = ownMarks(state, this.#hostId);
    if (port === undefined || marks === undefined) return;
    [this.#dirty, this.#ticks, this.#version] = [false, 0, table.version];
    const own = this.#found.filter(({ mark }) => mark !== undefined && isOwnMark(marks, mark));
    this.#observed = new Map(own.map((found) => [found.id, found]));
    const { actions, reports } = reconcileSnapshots({
      ...{ state, hostId: this.#hostId, observed: this.#observed },
      // A drop comes after the fetch that it aborts, so it wins here.
      running: new Map([...this.#byToken.values()].map(({ id, type }) => [id, type])),
      trouble: (id) => {
        const trouble = this.#troubles.get(id);
        return trouble && { ...trouble, isDue: nowMs >= trouble.notBeforeMs };
      },
    });
    for (const action of actions) {
      const token = this.#nextToken++;
      this.#byToken.set(token, action);
      this.#ports.journal.log('debug', 'host.snapshotAction', { snapshot: action.id, action: action.type });
      port.perform(token, action);
    }
    for (const report of reports) this.#own.offer(`${report.type}/${report.id}`, report, nowMs);
    for (const id of this.#troubles.keys()) {
      if (!this.#observed.has(id) && table.get(id) === undefined) this.#troubles.delete(id);
    }
  }
}
