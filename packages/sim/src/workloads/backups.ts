/**
 * Adds backups to a simulated run. Every few seconds, all wall clocks jump by a day, so that the nightly schedules run.
 * Single clocks jump by years, targets fail, and another cluster shares the repositories. For every third seed, one
 * target never answers.
 */
import type { Random } from '@n3x/core/base/random';
import { dueMaintenance, dueTest } from '@n3x/core/machine/backup/maintenance-due';
import { activeJobs } from '@n3x/core/machine/backup/queue';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { BackupChecker } from '../checkers/backups.ts';
import {
  type BackupContext,
  whyJobsNotDone,
  whyLeftOver,
  whyMaintenanceNotDone,
  whySchedulesNotDone,
} from '../checkers/backups-settled.ts';
import type { Trace } from '../trace/trace.ts';
import type { Condition, Repository } from '../world/repository.ts';
import { SimulatedBackups } from '../world/simulated-backups.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import { nextRequest, OFFSITE, SCHEDULES } from './backup-users.ts';
import type { WorkloadFeature } from './parts.ts';

const DAY_MS = 86_400_000;
/** Mean time between two simulated nights, in ms. */
const NIGHT_INTERVAL_MS = 3_500;
/** Mean time between two faults, and maximum duration of a fault, in ms. */
const FAULT_INTERVAL_MS = 2_000;
const FAULT_DURATION_MAX_MS = 4_000;
/** The ways in which a repository can fail. A `patchy` one leaves a snapshot out of its listings. */
const CONDITIONS: readonly Condition[] = ['full', 'refusing', 'silent', 'patchy'];

/** Whether the schedules have unfinished work that can proceed only after another night. */
function needsNight(context: BackupContext): boolean {
  const { state, wallMs } = context;
  const schedules = [...state.table('backupschedule').all()];
  const isDue = schedules.some((one) => dueMaintenance(state, one, wallMs) ?? dueTest(state, one, wallMs));
  if (isDue || whyJobsNotDone(context) !== undefined) return false;
  return (whySchedulesNotDone(context) ?? whyMaintenanceNotDone(context)) !== undefined;
}

/** What a run needs to exercise and check backups. */
export class BackupFeature implements WorkloadFeature {
  readonly checker: BackupChecker;
  readonly observer: BackupChecker;
  readonly #drivers: SimulatedBackups;
  readonly #world: () => World;
  readonly #state: () => ClusterState | undefined;
  readonly #random: Random;
  /** The repositories that answer at least sometimes. */
  readonly #responsive: Repository[];
  #trace: Trace | undefined;
  #users: SimulatedUsers<Command> | undefined;
  /** The offset of the correct wall clock from the world's virtual time. */
  #wallOffsetMs = 0;
  /** The log index at which the faults have stopped. */
  #faultsEndedIndex: number | undefined;

  constructor(world: () => World, state: () => ClusterState | undefined, random: Random) {
    this.#world = world;
    this.#state = state;
    this.#random = random;
    this.checker = new BackupChecker(state, (name) => this.#drivers.repository(name));
    this.observer = this.checker;
    this.#drivers = new SimulatedBackups(world, random.fork('drivers'), this.checker);
    const vault = this.#drivers.repository('vault');
    const attic = this.#drivers.repository('attic');
    if (random.below(3) === 0) attic.condition = 'silent';
    this.#responsive = [vault, attic, this.#drivers.repository(OFFSITE)].filter(
      ({ condition }) => condition !== 'silent',
    );
    // Another cluster has backups in the same repository, under the names of a VM and a schedule of this one.
    for (const isWhole of [true, true, true, false]) {
      const id = this.#drivers.newId();
      const names = { vm: 'db-0', vmUid: 'd1', cluster: 'other', clusterId: '6'.repeat(32), schedule: SCHEDULES.vault };
      const empty = { job: '', atMs: 0, consistency: 'stopped', sizeMib: 0, volumes: [], contents: [] };
      vault.snapshots.set(id, { ...names, ...empty, id, target: vault.name, isWhole });
    }
  }

  around(inner: Tampering): Tampering {
    return this.#drivers.around(inner);
  }

  start(trace: Trace): void {
    const world = this.#world();
    this.#trace = trace;
    this.#wallOffsetMs = (world.hosts[0]?.clock.wallMs ?? 0) - world.timeline.nowMs;
    this.#users = new SimulatedUsers(world, this.#random.fork('users'), trace, {
      name: 'backups',
      pauseMs: 300,
      choose: (state, _through, pick) => [this.#request(state, pick) ?? []].flat(),
      text: ({ type, ...fields }) => `asks for ${type} ${JSON.stringify({ ...fields, spec: undefined })}`,
    });
    this.#users.start();
    this.#repeat(NIGHT_INTERVAL_MS, () => this.#passNight());
    this.#repeat(FAULT_INTERVAL_MS, () => this.#injectFault());
    this.#repeat(FAULT_INTERVAL_MS, () => this.#loseSnapshot());
  }

  finish(): void {
    this.#users?.finish();
    this.#drivers.losesAnswers = false;
    this.#faultsEndedIndex = this.#state()?.index ?? 0;
    for (const repository of this.#responsive) repository.condition = 'fine';
    this.#resetClocks();
  }

  whyNotSettled(state: ClusterState): string | undefined {
    if (this.#faultsEndedIndex === undefined) return undefined;
    const context = this.#context(state);
    const untidy = () => this.#responsive.map((repository) => this.checker.whyNotTidy(repository)).find(Boolean);
    return (
      whyJobsNotDone(context) ??
      whySchedulesNotDone(context) ??
      whyMaintenanceNotDone(context) ??
      whyLeftOver(context) ??
      untidy()
    );
  }

  /** Gathers what the checks of a settled cluster need. A backup is fresh if it was made after the faults ended. */
  #context(state: ClusterState): BackupContext {
    const isFresh: BackupContext['isFresh'] = (backup) => this.checker.indexOf(backup) > (this.#faultsEndedIndex ?? 0);
    const wallMs = this.#wallOffsetMs + this.#world().timeline.nowMs;
    return { state, wallMs, isFresh, repository: (name) => this.#drivers.repository(name) };
  }

  #request(state: ClusterState, pick: PickRandom): Command | undefined {
    const [target, schedule] = pick(Object.entries(SCHEDULES)) ?? ['', ''];
    const repository = this.#drivers.repository(target);
    const random = this.#random;
    return nextRequest({
      state,
      repository,
      schedule,
      pick,
      random,
      checkRestoreChoice: (one) => this.checker.checkRestoreChoice(one, repository),
    });
  }

  #repeat(meanMs: number, step: () => void): void {
    this.#world().timeline.after(meanMs / 2 + this.#random.below(meanMs), () => {
      step();
      this.#repeat(meanMs, step);
    });
  }

  #note(text: string): void {
    this.#trace?.record({ type: 'note', text });
  }

  /** Resets all wall clocks to the correct time. */
  #resetClocks(): void {
    const { hosts, timeline } = this.#world();
    for (const { clock } of hosts) clock.jumpWall(this.#wallOffsetMs + timeline.nowMs - clock.wallMs);
    this.checker.longJobs.clocksJumped(false);
  }

  /**
   * Advances all wall clocks by a day. After the faults have ended, it does so only while a schedule still needs
   * another night.
   */
  #passNight(): void {
    const state = this.#state();
    const haveFaultsEnded = this.#faultsEndedIndex !== undefined;
    const context = haveFaultsEnded && state !== undefined ? this.#context(state) : undefined;
    if (context !== undefined && !needsNight(context)) return;
    this.#note('a day passes');
    this.#wallOffsetMs += DAY_MS;
    this.checker.longJobs.dayPassed();
    for (const { clock } of this.#world().hosts) clock.jumpWall(DAY_MS);
    if (haveFaultsEnded) this.#resetClocks();
  }

  /**
   * Deletes the snapshot of a random backup job, because the snapshot of a running guest may vanish with that guest's
   * process.
   */
  #loseSnapshot(): void {
    const state = this.#state();
    if (state === undefined || this.#faultsEndedIndex !== undefined) return;
    const jobs = activeJobs(state).filter(({ type }) => type === 'backup');
    const { name = '', hostId = 0, snapshot = '' } = jobs[this.#random.below(Math.max(1, jobs.length))] ?? {};
    const { volumes, loop } = this.#world().hostById(hostId) ?? {};
    // Wait until the host has applied its report of the snapshot. Before that, it would just take the snapshot again.
    const isTaken = loop?.state.table('snapshot').get(snapshot)?.moment !== undefined;
    if (!isTaken || !volumes?.disk.snapshots.delete(snapshot)) return;
    this.#note(`snapshot ${snapshot} of job ${name} vanishes`);
    volumes.onMount?.();
  }

  /** Injects one temporary fault: a target fails, another cluster locks a repository, or clocks jump by years. */
  #injectFault(): void {
    if (this.#faultsEndedIndex !== undefined) return;
    const random = this.#random;
    const { hosts, timeline } = this.#world();
    const repository = this.#responsive[random.below(this.#responsive.length)];
    const roll = random.below(CONDITIONS.length + 3);
    const condition = CONDITIONS[roll];
    let repair = (): void => this.#resetClocks();
    if (repository !== undefined && condition !== undefined) {
      this.#note(`target ${repository.name} is ${condition}`);
      repository.condition = condition;
      repair = () => void Object.assign(repository, { condition: 'fine' });
    } else if (roll === CONDITIONS.length && repository?.mayLock(true) === true) {
      this.#note(`another cluster prunes ${repository.name}`);
      const lock = { isExclusive: true };
      repository.locks.add(lock);
      repair = () => void repository.locks.delete(lock);
    } else {
      const days = (400 + random.below(4_000)) * (random.below(2) === 0 ? 1 : -1);
      const affectedHosts = random.below(2) === 0 ? hosts : hosts.slice(random.below(hosts.length)).slice(0, 1);
      this.#note(`the clocks of ${affectedHosts.map(({ name }) => name).join(', ')} jump by ${days} days`);
      for (const { clock } of affectedHosts) clock.jumpWall(days * DAY_MS);
      this.checker.longJobs.clocksJumped(true);
    }
    timeline.after(random.below(FAULT_DURATION_MAX_MS), repair);
  }
}
