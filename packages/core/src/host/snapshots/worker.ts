/** The worker that runs the reconciler of a host's snapshots, starts its actions, and proposes its reports. */

import type { ClusterState } from '../../machine/state/state.ts';
import type { DriverOutcome } from '../../ports/driver.ts';
import type { DriverInput } from '../../ports/driver-input.ts';
import { type ObservedSnapshot, type SnapshotAction, UNCHANGED } from '../../ports/snapshots.ts';
import { Attempts } from '../attempts.ts';
import { isOwnMark, ownMarks } from '../marks.ts';
import { MirrorWorker } from '../mirrors/worker.ts';
import { wrongDiskProblem } from '../volumes/guest-volumes.ts';
import { VolumeWorker } from '../volumes/worker.ts';
import type { Schedule } from '../worker.ts';
import { type FindWorker, type Turn, Worker, type WorkerHost } from '../worker.ts';
import { reconcileSnapshots, type SnapshotFailure } from './reconcile.ts';

/** Runs one action at a time for each snapshot, except that a `drop` (a deletion) may abort a `fetch` or a `take`. */
export class SnapshotWorker extends Worker<'snapshots', SnapshotAction> {
  readonly #volumes: VolumeWorker;
  readonly #mirrors: MirrorWorker;
  readonly #attempts = new Attempts<Omit<SnapshotFailure, 'attempts' | 'isDue'>>();
  /** Everything on the disks, whoever left it; null before the first look. */
  #found: readonly ObservedSnapshot[] | null = null;
  /** This host's own snapshots, by id: those with its ownership mark. */
  #observed: ReadonlyMap<string, ObservedSnapshot> = new Map();
  protected override readonly schedule: Schedule = {
    needs: 'snapshots',
    settles: true,
    revision: (state) => state.table('snapshot').version,
  };

  constructor(host: WorkerHost<'snapshots'>, find: FindWorker) {
    super(host);
    this.#volumes = find(VolumeWorker);
    this.#mirrors = find(MirrorWorker);
  }

  override handle(input: DriverInput, nowMs: number): void {
    if (input.type === 'snapshotDone') this.#done(input.token, input.outcome, nowMs);
    if (input.type !== 'snapshotsObserved') return;
    this.#found = input.snapshots;
    this.wake();
  }

  #done(token: number, outcome: DriverOutcome, nowMs: number): void {
    const action = this.ended(token);
    if (action === undefined) return;
    const { id, type } = action;
    if (outcome.ok) {
      this.#attempts.delete(id);
      return;
    }
    const copiedBytes = this.#observed.get(id)?.copiedBytes ?? 0;
    const unlessSameAs = action.type === 'take' ? action.unlessSameAs : undefined;
    this.#attempts.record(id, type, nowMs, { type, failure: outcome, copiedBytes, unlessSameAs });
    const { reason, message } = outcome;
    if (reason === UNCHANGED) return;
    this.host.ports.journal.log('warn', 'host.snapshotFailed', { snapshot: id, action: type, reason, message });
  }

  protected override isReady(state: ClusterState): boolean {
    return this.#found !== null && ownMarks(state, this.host.id) !== undefined;
  }

  protected reconcile({ state, nowMs }: Turn): void {
    const { id: hostId, ports } = this.host;
    const marks = ownMarks(state, hostId);
    const disks = this.#volumes.disks(state);
    if (this.#found === null || marks === undefined || disks === undefined) return;
    const own = this.#found.filter(({ mark }) => mark !== undefined && isOwnMark(marks, mark));
    this.#observed = new Map(own.map((found) => [found.id, found]));
    const { actions, reports } = reconcileSnapshots({
      state,
      hostId,
      observed: this.#observed,
      // A drop comes after the action that it aborts, so it wins here.
      running: new Map([...this.running.values()].map(({ id, type }) => [id, type])),
      mirrors: this.#mirrors.observed,
      wrongDisk: (uid) => wrongDiskProblem(disks, uid),
      trouble: (id) => {
        const trouble = this.#attempts.get(id);
        if (trouble !== undefined && nowMs < trouble.notBeforeMs) this.runAgain();
        return trouble && { ...trouble, isDue: nowMs >= trouble.notBeforeMs };
      },
    });
    for (const action of actions) {
      ports.journal.log('debug', 'host.snapshotAction', { snapshot: action.id, action: action.type });
      this.begin(ports.snapshots, action);
    }
    for (const report of reports) this.host.offer(`${report.type}/${report.id}`, report);
    this.#attempts.forget((id) => !this.#observed.has(id) && state.table('snapshot').get(id) === undefined);
  }
}
