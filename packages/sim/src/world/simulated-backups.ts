/**
 * The backup drivers of all hosts in virtual time. Every action has several steps, as it has with restic. A failure, a
 * cancellation or the end of the daemon between two of them leaves behind what was done so far.
 */
import type { Random } from '@n3x/core/base/random';
import type { LoopInput } from '@n3x/core/loop/input';
import type { Slices, StateResult } from '@n3x/core/model/backup/backup-target';
import type { Listing } from '@n3x/core/model/backup/stored-backup';
import type { BackupAction, BackupActionOf, BackupOutcome, BackupPort } from '@n3x/core/ports/backups';
import type { ObservedHost } from './observer.ts';
import { TORN } from './pool-disk.ts';
import { Repository, type RepositoryBackup, type RepositoryState } from './repository.ts';
import type { SimulatedHost } from './simulated-host.ts';
import type { Tampering } from './tampering.ts';
import type { World } from './world.ts';

/** Maximum time in ms for one step. */
const STEP_MS = 200;
/** Time in ms for which the lock of a killed restic stays. */
const STALE_LOCK_MS = 2_000;
/** A copy gives up on a target that has not answered for this many steps. */
const STALL_STEPS = 10;
/** Number of slices into which a check of a repository is divided. */
const SLICES = 3;
/** The content of every volume in a file that a client imports. Content is a number in place of data. */
const FILE_CONTENT = 7;

/** Sees what happens in the repositories. */
export interface RepositoryObserver {
  /** A job has written data. `backup` is set if that write stored a backup. */
  written(job: string, backup?: RepositoryBackup): void;
  copied(copy: RepositoryBackup): void;
  /** A job has read one slice of a target. */
  verified(job: string, target: string, slice: Slices): void;
  actionEnded(action: BackupAction, outcome: BackupOutcome): void;
  /** Called after a backup was deleted. */
  forgotten(job: string, backup: RepositoryBackup): void;
  stateForgotten(job: string, state: RepositoryState, repository: Repository): void;
}

/** One action in progress. */
interface ActionRun {
  readonly host: SimulatedHost;
  /** A progress counter in place of real bytes. */
  bytes: number;
  isCancelled: boolean;
  unlock(): void;
}

/** The steps of an action. Each yield takes some simulated time. */
type Steps<Result = BackupOutcome> = Generator<void, Result>;

const DONE: BackupOutcome = { ok: true };

function failure(message: string): BackupOutcome {
  return { ok: false, message };
}

function transientFailure(message: string): BackupOutcome {
  return { ok: false, message, isPassing: true };
}

const FULL: BackupOutcome = { ok: false, message: 'no space left on device', isTargetFull: true };

/** The drivers and their repositories. */
export class SimulatedBackups {
  readonly #world: () => World;
  readonly #random: Random;
  readonly #observer: RepositoryObserver;
  readonly #repositories = new Map<string, Repository>();
  #ids = 0;
  /** Whether a backup job may report a failure although it has stored its backup. */
  losesAnswers = true;

  constructor(world: () => World, random: Random, observer: RepositoryObserver) {
    this.#world = world;
    this.#random = random;
    this.#observer = observer;
  }

  /** The repository of a target. */
  repository(name: string): Repository {
    return (
      this.#repositories.get(name) ?? (this.#repositories.set(name, new Repository(name)) && this.repository(name))
    );
  }

  /** An id that no snapshot has had. */
  newId(): string {
    return (++this.#ids).toString(16).padStart(8, '0').padEnd(64, '0');
  }

  /** Gives every daemon its driver. */
  around(inner: Tampering): Tampering {
    return {
      ...inner,
      ports: (host, ports, deliver) => {
        const withBackups = { ...ports, backups: this.#port(host, deliver) };
        return inner.ports?.(host, withBackups, deliver) ?? withBackups;
      },
    };
  }

  #port({ id }: ObservedHost, deliver: (input: LoopInput) => void): BackupPort {
    const runs = new Map<number, ActionRun>();
    return {
      perform: (token, action) => {
        const { timeline } = this.#world();
        const host = this.#world().hostById(id);
        if (host === undefined) return;
        const { loop } = host;
        const run: ActionRun = { host, bytes: 0, isCancelled: false, unlock: () => undefined };
        const steps = this.#steps(run, action);
        const next = (): void => {
          // The daemon has ended. The action stops, and its lock stays for a while.
          if (host.loop !== loop) {
            timeline.after(STALE_LOCK_MS, () => run.unlock());
            return;
          }
          const { bytes } = run;
          const step = run.isCancelled ? steps.return(failure('it was cancelled')) : steps.next();
          if (step.done === true) {
            run.unlock();
            runs.delete(token);
            this.#observer.actionEnded(action, step.value);
            deliver({ type: 'backupDone', token, bytes: run.bytes, outcome: step.value });
            return;
          }
          if (run.bytes > bytes) deliver({ type: 'backupMoved', token, bytes: run.bytes, share: 1 - 1 / run.bytes });
          timeline.after(1 + this.#random.below(STEP_MS), next);
        };
        runs.set(token, run);
        timeline.after(1, next);
      },
      cancel: (token) => void Object.assign(runs.get(token) ?? {}, { isCancelled: true }),
    };
  }

  /**
   * Returns the steps of any action. The last lines handle `restore`, and a `verify` of one backup, which both read
   * that backup.
   */
  *#steps(run: ActionRun, action: BackupAction): Steps {
    if (action.type === 'export') return yield* this.#transfer(run);
    if (action.type === 'import') {
      const outcome = yield* this.#transfer(run);
      const contents = action.volumes.map(() => FILE_CONTENT);
      return outcome.ok ? yield* this.#fill(run, action, contents) : outcome;
    }
    const repository = this.repository(action.target.name);
    if (action.type === 'copy') return yield* this.#copy(run, repository, action);
    if (action.type === 'saveState') {
      const state = this.#saveState(run, repository);
      return state === undefined ? failure('it is no member') : { ok: true, state };
    }
    // `forget` and `verify` need an exclusive lock, except for a `verify` of one backup that continues after earlier
    // slices.
    const isExclusive =
      action.type === 'forget' || (action.type === 'verify' && !(action.backup && typeof action.after === 'object'));
    if (isExclusive || action.type === 'save') yield* this.#lock(run, repository, isExclusive);
    const refused = yield* this.#request(repository);
    if (refused !== undefined) return refused;
    if (action.type === 'save') return yield* this.#save(run, repository, action);
    if (action.type === 'forget') return yield* this.#forget(repository, action);
    if (action.type === 'list') return { ok: true, listing: this.#list(repository) };
    if (action.type === 'verify' && action.backup === undefined) return yield* this.#check(repository, action);
    if (action.type === 'verify' && action.after === 'none') return { ok: true, slices: { done: 1, total: 2 } };
    run.bytes += 1;
    const { repacks } = repository;
    // Reading a backup takes two requests.
    const requestFailure = (yield* this.#request(repository)) ?? (yield* this.#request(repository));
    const backup = repository.snapshots.get(action.backup ?? '');
    if (requestFailure !== undefined) return requestFailure;
    if (backup === undefined) return failure('no matching ID found');
    if (repository.repacks > repacks) return { ok: false, message: 'a pack does not exist', isUnreadable: true };
    return action.type === 'restore' ? yield* this.#fill(run, action, backup.contents) : DONE;
  }

  /** Checks a whole repository, or with `after` its next slice. */
  *#check(repository: Repository, { job, after }: BackupActionOf<'verify'>): Steps {
    const requestFailure = yield* this.#request(repository);
    if (requestFailure !== undefined) return requestFailure;
    const { done = 0, total = after === undefined ? 1 : SLICES } = typeof after === 'object' ? after : {};
    const slices = { done: done + 1, total };
    this.#observer.verified(job, repository.name, slices);
    return { ok: true, ...(after !== undefined && { slices }) };
  }

  /** Simulates one request to the server, and waits while the server is silent. Returns the failure, if any. */
  *#request(repository: Repository): Steps<BackupOutcome | undefined> {
    do yield;
    while (repository.condition === 'silent');
    return repository.condition === 'refusing' ? transientFailure(`${repository.name} does not answer`) : undefined;
  }

  *#lock(run: ActionRun, repository: Repository, isExclusive: boolean): Steps<void> {
    do yield;
    while (repository.condition === 'silent' || !repository.mayLock(isExclusive));
    const lock = { isExclusive };
    repository.locks.add(lock);
    run.unlock = () => repository.locks.delete(lock);
  }

  /** Simulates the transfer of a file from or to a client. One in four fails. */
  *#transfer(run: ActionRun): Steps {
    yield;
    run.bytes += 1;
    yield;
    return this.#random.below(4) === 0 ? failure('the client has disconnected') : DONE;
  }

  /** Writes the restored or imported contents to the volumes, and first to their mirrors. */
  *#fill({ host }: ActionRun, action: BackupActionOf<'restore' | 'import'>, contents: readonly number[]): Steps {
    for (const [position, { mirror, origin }] of action.volumes.entries()) {
      const filling = mirror && origin && host.volumes.mirrors?.data.write(mirror.name, contents[position] ?? 0);
      if (filling !== undefined && !(yield* filling)) return failure('its mirror is no longer open');
    }
    const outcome = host.volumes.fill(action.volumes, contents);
    return outcome.ok ? DONE : failure(outcome.message);
  }

  /**
   * Returns the content that a backup reads from each volume, or undefined if the snapshot is gone. Only the changes
   * since the base are read, so the content is `TORN` if the parent backup does not match that base.
   */
  #read(
    { host }: ActionRun,
    repository: Repository,
    { snapshot, parent }: BackupActionOf<'save'>,
  ): number[] | undefined {
    const { visible } = host.volumes;
    const earlier = parent && repository.snapshots.get(parent.id);
    const contents = (snapshot?.parts ?? []).flatMap(({ uid }, position) => {
      const isInParent = earlier !== undefined && parent?.base?.parts[position]?.uid === uid;
      const base = isInParent ? visible.base({ snapshot: parent?.base?.id ?? '', uid }) : undefined;
      if (base !== undefined && base.content !== earlier?.contents[position]) return TORN;
      return visible.partOrView({ snapshot: snapshot?.id ?? '', uid })?.content ?? [];
    });
    return contents.length === (snapshot?.parts.length ?? 0) ? contents : undefined;
  }

  /** Stores a backup. Half of the saves first store an incomplete backup (a step), and then the whole one. */
  *#save(run: ActionRun, repository: Repository, action: BackupActionOf<'save'>): Steps {
    const { job, manifest, facts, snapshot } = action;
    const contents = this.#read(run, repository, action);
    if (contents === undefined) return transientFailure('its snapshot is gone from its pool');
    if (run.host.volumes.lacksRoom()) return { ok: false, message: 'a pool is full', isPoolFull: true };
    const { name: vm, uid: vmUid, cluster: clusterId, atMs, consistency, volumes } = manifest;
    const backupFields = {
      ...facts,
      job,
      target: repository.name,
      vm,
      vmUid,
      clusterId,
      atMs,
      consistency,
      sizeMib: 0,
    };
    const hasSteps = this.#random.below(2) === 0;
    let id = '';
    for (const isWhole of hasSteps ? [false, true] : [true]) {
      run.bytes += 1;
      repository.unused.add(job);
      this.#observer.written(job);
      const refused = yield* this.#request(repository);
      if (refused !== undefined) return refused;
      if (repository.condition === 'full') return FULL;
      if (this.#read(run, repository, action) === undefined)
        return transientFailure('its snapshot has gone from its pool');
      if (isWhole && hasSteps && this.losesAnswers && this.#random.below(2) === 0) return this.#drawLostAnswer();
      id = this.newId();
      const backup = { ...backupFields, id, isWhole, volumes, contents, snapshot: snapshot?.id };
      repository.snapshots.set(id, backup);
      repository.unused.delete(job);
      this.#observer.written(job, backup);
    }
    // Old versions of restic need another request to learn the whole id.
    const refused = yield* this.#request(repository);
    if (refused !== undefined) return refused;
    if (this.losesAnswers && this.#random.below(4) === 0) return this.#drawLostAnswer();
    const state = action.withState ? this.#saveState(run, repository) : undefined;
    return { ok: true, made: { id, addedBytes: 1, hasSteps }, ...(state && { state }) };
  }

  #drawLostAnswer(): BackupOutcome {
    return this.#random.below(2) === 0 ? transientFailure('the connection broke') : failure('its key no longer fits');
  }

  #list({ snapshots, states, condition }: Repository): Listing {
    const stored = [...snapshots.values()];
    if (condition !== 'patchy') return { stored, states: [...states.values()] };
    return { stored: stored.filter(() => this.#random.below(2) === 0), gap: 'a snapshot cannot be read' };
  }

  /**
   * Waits a limited time for both repositories, and returns a failure if one does not answer. A copy blocks the prunes
   * of its source, so like restic it must not wait for ever.
   */
  *#awaitRepositories(both: readonly Repository[]): Steps<BackupOutcome | undefined> {
    yield;
    for (let step = 0; step < STALL_STEPS && both.some(({ condition }) => condition === 'silent'); step++) yield;
    const unavailable = both.find(({ condition }) => condition === 'silent' || condition === 'refusing');
    return unavailable && failure(`${unavailable.name} does not answer`);
  }

  /** Copies backups and cluster states from one repository to another. Without `ids`, only lists both. */
  *#copy(run: ActionRun, to: Repository, { job, source, ids }: BackupActionOf<'copy'>): Steps {
    const from = this.repository(source.name);
    const both = [from, to];
    if (ids.length === 0)
      return (
        (yield* this.#awaitRepositories(both)) ?? { ok: true, listing: this.#list(to), sourceListing: this.#list(from) }
      );
    while (!both.every((one) => one.mayLock(false))) yield;
    const lock = { isExclusive: false };
    for (const { locks } of both) locks.add(lock);
    run.unlock = () => {
      for (const { locks } of both) locks.delete(lock);
    };
    for (const original of ids) {
      to.unused.add(job);
      this.#observer.written(job);
      const refused = yield* this.#awaitRepositories(both);
      if (refused !== undefined) return refused;
      if (to.condition === 'full') return FULL;
      to.unused.delete(job);
      // restic only warns of a snapshot that it cannot read.
      if (from.condition === 'patchy') continue;
      const id = this.newId();
      const state = from.states.get(original);
      if (state !== undefined) to.states.set(id, { ...state, id });
      const backup = from.snapshots.get(original);
      if (backup === undefined) continue;
      const copy = { ...backup, id, original, target: to.name };
      to.snapshots.set(id, copy);
      this.#observer.copied(copy);
    }
    return { ok: true, tried: { ids }, listing: this.#list(to) };
  }

  /** Saves the cluster's state in the repository. It fails if the repository has a fault, and at every fifth index. */
  #saveState({ host }: ActionRun, { states, condition }: Repository): StateResult | undefined {
    const state = host.loop?.state;
    if (state?.cluster === undefined) return undefined;
    const { index, cluster } = state;
    if (condition !== 'fine' || index % 5 === 0) return { index, failure: 'the connection broke' };
    const vmUids = new Set([...state.vms()].map(({ uid }) => uid));
    const stateFields = {
      id: this.newId(),
      cluster: cluster.name,
      clusterId: cluster.id,
      host: host.name,
      formerly: [],
    };
    states.set(stateFields.id, { ...stateFields, index, atMs: host.clock.wallMs, vmUids });
    return { index };
  }

  /** Deletes the given backups and cluster states, and then prunes the repository. */
  *#forget(repository: Repository, { job, ids }: BackupActionOf<'forget'>): Steps {
    for (const id of ids) {
      const state = repository.states.get(id);
      repository.states.delete(id);
      if (state !== undefined) this.#observer.stateForgotten(job, state, repository);
      const backup = repository.snapshots.get(id);
      if (backup === undefined) continue;
      repository.snapshots.delete(id);
      repository.unused.add(job);
      this.#observer.forgotten(job, backup);
    }
    const refused = yield* this.#request(repository);
    if (refused !== undefined) return refused;
    repository.unused.clear();
    repository.repacks += 1;
    return DONE;
  }
}
