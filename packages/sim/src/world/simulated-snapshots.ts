/**
 * Simulates the snapshots of one host. Every action has several steps. When the daemon ends or the power fails between
 * two steps, a part of a snapshot stays on the disk.
 *
 * Only the VM that an action names is paused. Any other writer continues, so the volumes may be from different moments.
 * The full copy of a running VM has the data from the end of the copy, and fails if the guest ends before that. A view
 * is a snapshot that the guest's process serves without a copy, and it ends with that process.
 */

import type { Random } from '@n3x/core/base/random';
import type { Consistency } from '@n3x/core/model/snapshot/snapshot';
import type { PoolAbilities } from '@n3x/core/model/volume/pool';
import type { OpenMirror } from '@n3x/core/ports/mirrors';
import type { ObservedSnapshot, PartRef, SnapshotAction, SnapshotPort } from '@n3x/core/ports/snapshots';
import { UNCHANGED } from '@n3x/core/ports/snapshots';
import type { VolumeOutcome } from '@n3x/core/ports/volumes';
import type { NodeId } from '@n3x/core/raft/types';
import { refusal } from './driver-failures.ts';
import type { DriverTime } from './driver-parts.ts';
import type { SnapshotEvent } from './observer.ts';
import { isOpenView, NO_ROOM, receivedContent, type Source, type StoredSnapshot, TORN } from './pool-disk.ts';
import type { SimulatedVolumes } from './simulated-volumes.ts';

/** Callbacks to the loop. */
export interface SnapshotListener {
  observed(snapshots: readonly ObservedSnapshot[]): void;
  done(token: number, outcome: VolumeOutcome): void;
}

/** The rest of the machine. */
export interface SnapshotMachine {
  readonly time: DriverTime;
  readonly random: Random;
  readonly volumes: SimulatedVolumes;
  /** How its pools take snapshots. */
  readonly can: PoolAbilities['snapshots'];
  wallMs(): number;
  /** Whether the VM with this name has a process. */
  runs(vm: string): boolean;
  /** Returns the process of a VM, if that process can serve views. */
  viewer(vm: string): object | undefined;
  /** Asks another host for one volume of a snapshot. */
  read(sourceId: NodeId, part: PartRef, base: PartRef | undefined): Source;
  /** Tells the observers of an event. */
  happened(event: SnapshotEvent): void;
}

type Action<T extends SnapshotAction['type']> = Extract<SnapshotAction, { type: T }>;

/** The steps of an action. Each yields the minimum and maximum time in ms until the next one. */
type Steps = Generator<readonly [number, number], VolumeOutcome>;

/** A take or fetch that runs. */
interface RunningAction {
  readonly isAborted: boolean;
}

/** Time in ms between two regular checks. */
const POLL_MS = 5_000;
/** Minimum and maximum time in ms for an instant clone of a volume, and for other short steps. */
const CLONE_MS = [2, 150] as const;
/** Minimum and maximum time in ms for a full copy. */
const COPY_MS = [200, 1_500] as const;
/** The same for the copy of a mirror, which may outlast a move of its VM. */
const MIRROR_MS = [200, 5_000] as const;
/** The same for fetching one piece of a volume. */
const PIECE_MS = [20, 700] as const;
/** Number of pieces of a volume. The difference from a base counts as all of them. */
const PIECES = 3;

const DONE: VolumeOutcome = { ok: true };

/** The snapshots of one host. */
export class SimulatedSnapshots {
  readonly #machine: SnapshotMachine;
  /** Snapshots with a running take or fetch, and whether a drop has aborted it. */
  readonly #running = new Map<string, { isAborted: boolean }>();
  #listener: SnapshotListener | undefined;

  constructor(machine: SnapshotMachine) {
    this.#machine = machine;
    machine.volumes.onMount = () => this.#report();
  }

  /** A daemon starts. */
  attach(listener: SnapshotListener): SnapshotPort {
    this.#listener = listener;
    this.#machine.time.after(0, () => this.#poll(listener));
    return {
      perform: (token, action) => {
        if (listener !== this.#listener) return;
        this.#machine.happened({ type: 'began', id: action.id });
        this.#run(listener, token, this.#steps(action));
      },
    };
  }

  /** The daemon ends, and its actions with it. */
  detach(): void {
    this.#listener = undefined;
    this.#running.clear();
  }

  /** Ends a whole snapshot, because a volume has got its files. */
  useUp(id: string): void {
    const snapshot = this.#machine.volumes.visible.snapshots.get(id);
    if (snapshot?.isWhole !== true) return;
    Object.assign(snapshot, { isWhole: false, isUsedUp: true, pieces: 0 });
    snapshot.volumes.clear();
    this.#machine.happened({ type: 'usedUp', id });
    this.#report();
  }

  #poll(listener: SnapshotListener): void {
    if (listener !== this.#listener) return;
    this.#report();
    this.#machine.time.after(POLL_MS, () => this.#poll(listener));
  }

  #report(): void {
    const { snapshots, others } = this.#machine.volumes.visible;
    this.#listener?.observed(
      [...snapshots.values(), ...others.snapshots].map((snapshot) => {
        const { id, mark, pieces, moment, view, isUsedUp } = snapshot;
        const isWhole = snapshot.isWhole || isOpenView(snapshot);
        return {
          id,
          mark,
          isWhole,
          copiedBytes: pieces,
          ...(isWhole && moment !== undefined ? { moment } : {}),
          ...(view?.isReleased === false && { isView: true }),
          ...(isUsedUp && { isUsedUp }),
        };
      }),
    );
  }

  #run(listener: SnapshotListener, token: number, steps: Steps): void {
    if (listener !== this.#listener) return;
    const { time, random } = this.#machine;
    const step = steps.next();
    if (step.done === true) {
      this.#report();
      this.#listener?.done(token, step.value);
      return;
    }
    const [from, to] = step.value;
    time.after(from + random.below(to - from), () => this.#run(listener, token, steps));
  }

  #steps(action: SnapshotAction): Steps {
    switch (action.type) {
      case 'take':
        return this.#abortable(action.id, (work) => this.#take(action, work));
      case 'fetch':
        return this.#abortable(action.id, (work) => this.#fetch(action, work));
      case 'release':
        return this.#release(action);
      case 'drop':
        return this.#drop(action);
    }
  }

  #begin(id: string): StoredSnapshot {
    const { visible, tenant } = this.#machine.volumes;
    const begun = { id, mark: tenant.mark, volumes: new Map(), pieces: 0, isWhole: false };
    visible.snapshots.set(id, begun);
    return begun;
  }

  #finish(snapshot: StoredSnapshot, type: 'taken' | 'fetched'): VolumeOutcome {
    snapshot.isWhole = snapshot.view === undefined;
    const contents = new Map([...snapshot.volumes].map(([uid, { content }]) => [uid, content]));
    this.#machine.happened({ type, id: snapshot.id, contents });
    return DONE;
  }

  /** Returns why this host cannot take the snapshot now, or undefined if it can. */
  #takeRefusal({ volumes: wanted }: Action<'take'>): VolumeOutcome | undefined {
    const { volumes, can } = this.#machine;
    for (const { uid, pool, writer, mirror } of wanted) {
      if (mirror !== undefined) {
        if (this.#mirrorContent(mirror) === undefined) return refusal('VolumeMissing', `${mirror.name} is not open`);
        continue;
      }
      const image = volumes.image(uid, pool);
      if (image === undefined) return refusal('VolumeMissing', `volume ${uid} is not here`);
      if (image.epoch < writer) return refusal('VolumeStale', `volume ${uid} is older than its last writer`);
    }
    if (can === 'none') {
      return { ok: false, reason: 'NoSnapshots', message: 'the simulated pool cannot do that', retriable: false };
    }
    return volumes.lacksRoom() ? NO_ROOM : undefined;
  }

  /** Returns the content of an open mirror, or undefined if there is none. */
  #mirrorContent(mirror: OpenMirror | undefined): number | undefined {
    return mirror && this.#machine.volumes.mirrors?.data.read(mirror);
  }

  /**
   * Returns the data of a volume at the end of a copy. Without QEMU, a mirror is read gradually, so the result is torn
   * if its content has changed since `contentAtStart`.
   */
  #dataOf({ uid, pool, sizeMib, mirror }: Action<'take'>['volumes'][number], contentAtStart: number | undefined) {
    const content = this.#mirrorContent(mirror);
    if (content === undefined) return this.#machine.volumes.image(uid, pool);
    return { content: content === (contentAtStart ?? content) ? content : TORN, sizeMib };
  }

  #isUnchanged(action: Action<'take'>): boolean {
    const earlier = this.#machine.volumes.visible.snapshots.get(action.unlessSameAs ?? '')?.volumes;
    if (earlier === undefined || this.#takeRefusal(action) !== undefined) return false;
    return action.volumes.every(
      (one) => earlier.get(one.uid)?.content === (this.#dataOf(one, undefined)?.content ?? TORN),
    );
  }

  #isVmRunning(vm: string | undefined): boolean {
    return vm !== undefined && this.#machine.runs(vm);
  }

  /** Why a full copy cannot continue. `isLiveCopy`: its VM ran when it began. */
  #interruption({ vm }: Action<'take'>, work: RunningAction, isLiveCopy: boolean): VolumeOutcome | undefined {
    if (this.#machine.can !== 'copy') return undefined;
    if (isLiveCopy && work.isAborted) return refusal('Cancelled', 'the snapshot is being deleted');
    return this.#isVmRunning(vm) === isLiveCopy ? undefined : refusal('HostError', 'it has started or stopped');
  }

  *#take(action: Action<'take'>, work: RunningAction): Steps {
    const { id, vm, quiesce } = action;
    const { volumes, can, wallMs } = this.#machine;
    yield CLONE_MS;
    if (volumes.failure !== undefined) return volumes.failure;
    if (volumes.visible.snapshots.get(id)?.isWhole === true) return DONE;
    if (this.#isUnchanged(action)) return refusal(UNCHANGED, 'nothing was written');
    const viewer = vm !== undefined && action.mayStayView === true ? this.#machine.viewer(vm) : undefined;
    if (vm !== undefined && viewer !== undefined)
      return yield* this.#takeView(action, () => this.#machine.viewer(vm) === viewer);
    const isLiveCopy = can === 'copy' && this.#isVmRunning(vm);
    if (can === 'copy' && !isLiveCopy && action.shouldRun === true) return refusal('HostError', 'it is about to start');
    const snapshot = this.#begin(id);
    const runningConsistency = quiesce === undefined ? 'running' : 'quiesced';
    let consistency: Consistency = 'stopped';
    const copyMs = action.volumes.some(({ mirror }) => mirror !== undefined) ? MIRROR_MS : COPY_MS;
    for (const volume of action.volumes) {
      const { uid } = volume;
      const contentAtStart = isLiveCopy ? undefined : this.#mirrorContent(volume.mirror);
      // The volumes of a named VM are taken at one moment, so only the first takes time. Without a VM, each does.
      if (vm === undefined || snapshot.volumes.size === 0) {
        yield can === 'copy' ? copyMs : CLONE_MS;
        const obstacle = this.#interruption(action, work, isLiveCopy) ?? this.#takeRefusal(action);
        if (obstacle !== undefined) return obstacle;
        if (this.#isVmRunning(vm)) consistency = runningConsistency;
      }
      const image = this.#dataOf(volume, contentAtStart);
      if (image !== undefined) snapshot.volumes.set(uid, { content: image.content, sizeMib: image.sizeMib });
    }
    snapshot.moment = { atMs: wallMs(), consistency };
    yield CLONE_MS;
    return this.#finish(snapshot, 'taken');
  }

  *#takeView(action: Action<'take'>, isAlive: () => boolean): Steps {
    const obstacle = this.#takeRefusal(action);
    if (obstacle !== undefined) return obstacle;
    const snapshot = this.#begin(action.id);
    for (const volume of action.volumes) {
      const image = this.#dataOf(volume, undefined);
      if (image !== undefined) snapshot.volumes.set(volume.uid, { content: image.content, sizeMib: image.sizeMib });
    }
    snapshot.moment = { atMs: this.#machine.wallMs(), consistency: action.quiesce ? 'quiesced' : 'running' };
    yield CLONE_MS;
    if (!isAlive()) return refusal('HostError', 'it has stopped');
    snapshot.view = { isReleased: false, isAlive };
    return this.#finish(snapshot, 'taken');
  }

  *#release({ id }: Action<'release'>): Steps {
    yield CLONE_MS;
    const { view } = this.#machine.volumes.visible.snapshots.get(id) ?? {};
    if (view !== undefined) view.isReleased = true;
    return DONE;
  }

  /** Runs the steps, and lets a `drop` of the same snapshot abort them. */
  *#abortable(id: string, steps: (work: RunningAction) => Steps): Steps {
    const work = { isAborted: false };
    this.#running.set(id, work);
    const outcome = yield* steps(work);
    if (this.#running.get(id) === work) this.#running.delete(id);
    return outcome;
  }

  /**
   * Fetches a snapshot from another host, one piece per step. It continues from the pieces that an earlier attempt has
   * left.
   */
  *#fetch({ id, sourceId, volumes: wanted }: Action<'fetch'>, fetch: RunningAction): Steps {
    const { volumes, read } = this.#machine;
    for (;;) {
      yield PIECE_MS;
      if (fetch.isAborted) return refusal('Cancelled', 'the snapshot is being deleted');
      if (volumes.failure !== undefined) return volumes.failure;
      const found = volumes.visible.snapshots.get(id);
      const snapshot = found === undefined || (found.view ?? found.isUsedUp) !== undefined ? this.#begin(id) : found;
      if (snapshot.isWhole) return DONE;
      const next = wanted.find(({ uid }) => !snapshot.volumes.has(uid));
      if (next === undefined) return this.#finish(snapshot, 'fetched');
      const source = read(sourceId, { snapshot: id, uid: next.uid }, next.base);
      if ('refusal' in source) return refusal('SourceUnreachable', source.refusal);
      if (volumes.lacksRoom()) return NO_ROOM;
      const { content, isIncremental } = receivedContent(source, next.base && volumes.visible.part(next.base));
      snapshot.pieces += isIncremental ? PIECES - (snapshot.pieces % PIECES) : 1;
      if (snapshot.pieces % PIECES === 0) snapshot.volumes.set(next.uid, { content, sizeMib: source.sizeMib });
      if (isIncremental) this.#machine.happened({ type: 'incremental', id });
      this.#report();
    }
  }

  *#drop({ id }: Action<'drop'>): Steps {
    const { volumes } = this.#machine;
    const work = this.#running.get(id);
    if (work !== undefined) work.isAborted = true;
    do yield CLONE_MS;
    while (this.#running.has(id));
    const { snapshots } = volumes.visible;
    const snapshot = snapshots.get(id);
    if (snapshot === undefined) return DONE;
    const wasWhole = snapshot.isWhole;
    Object.assign(snapshot, { isWhole: false, pieces: 0, view: undefined });
    snapshot.volumes.clear();
    if (wasWhole) this.#machine.happened({ type: 'dropped', id });
    yield CLONE_MS;
    snapshots.delete(id);
    return DONE;
  }
}
