/**
 * Changes the NixOS system of this host. A change is armed, activated, checked, and then kept or rolled back. The
 * guard, a service that runs `change.sh`, carries out that decision, and rolls back by itself at a deadline.
 *
 * Each action continues where an earlier one has ended, even one of an earlier n3xd: the record on the disk and the
 * host itself show how far the change is.
 */

import { describeError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import type {
  BuiltSystem,
  LockedFlake,
  ObservedChange,
  ObservedSystem,
  PartOutcome,
  SystemAction,
  SystemOutcome,
  SystemPort,
} from '@n3x/core/ports/system';
import { bootId } from '../../base/boot-clock.ts';
import { realpath, rm } from '../../base/disk.ts';
import { childEnvironment, type Exec, exec } from '../../base/exec.ts';
import { DriverFailure } from '../../base/failure.ts';
import { exists } from '../../base/files.ts';
import { HOST_EVENTS } from '../../base/kernel-events.ts';
import type { TailOptions } from '../../base/log-file.ts';
import { type Look, Sleepers } from '../../base/sleepers.ts';
import { pause } from '../../base/waiting.ts';
import { Watcher } from '../../base/watcher.ts';
import { endStrayBuilds, type NixOptions } from '../../nix/nix-calls.ts';
import { activate } from './activation.ts';
import { arm, forgetChange, rollbackRootOf } from './arming.ts';
import { checkHost, recheckHost } from './checks.ts';
import { Hooks } from './hooks.ts';
import { SystemInspection } from './inspection.ts';
import { canChangeSystem, type SystemPlaces, systemsOf } from './places.ts';
import { ChangeRecord } from './record.ts';
import { type LoggedRollout, readLog } from './rollout-log.ts';
import { runScript } from './script.ts';
import { SystemBuild } from './system-build.ts';
import { GUARD_UNIT, Units } from './units.ts';

/** Time in ms between two polls of the host while its system changes, and otherwise. A switch by hand gives an event. */
const OBSERVE_MS = 5_000;
const RESTING_MS = 50_000;
/** Time in ms between two polls of the guard while it carries out a decision. */
const POLL_MS = 250;
/** Time in ms that the guard gets to carry out a decision, before the action fails with the reason for the delay. */
const CARRY_OUT_MS = 300_000;
/** Failed attempts to fetch a configuration before the build counts as failed. */
const BUILD_ATTEMPTS = 5;
const MESSAGE_LIMIT = 1024;

/** How the driver is set up. */
export interface SystemDriverOptions {
  readonly places: SystemPlaces;
  /** Name of this host, which is also the name of its configuration. */
  readonly hostName: () => string;
  readonly className?: () => string | undefined;
  readonly nix: () => NixOptions;
  readonly journal: Pick<JournalPort, 'log'>;
  /** Called when an action has ended, with the token that `perform` got for it. */
  readonly onDone: (token: number, outcome: SystemOutcome) => void;
  /** Called when the system has changed. */
  readonly onObserved: (system: ObservedSystem) => void;
  readonly exec?: Exec;
}

/**
 * The driver of a NixOS host. `SystemAction` describes its actions. A rollout is identified by its `createdIndex`, and
 * a change by its `token`. Both are Raft indexes.
 */
export class SystemDriver implements SystemPort {
  readonly #options: SystemDriverOptions;
  readonly #host: { readonly places: SystemPlaces; readonly units: Units; readonly exec: Exec };
  readonly #build: SystemBuild;
  readonly #hooks: Hooks;
  /** Answers questions about the host. */
  readonly inspection: SystemInspection;
  readonly #closing = new AbortController();
  readonly #working = new Set<Promise<void>>();
  /** Has one object, the system, if n3x can change it. */
  readonly #sleepers: Sleepers<ObservedSystem> = new Sleepers({
    events: HOST_EVENTS,
    pathsOf: () => [this.#options.places.current, this.#options.places.profiles],
    look: () => this.#look(),
    onDue: () => void this.#watcher.observe(),
    awakeMs: OBSERVE_MS,
  });
  readonly #watcher = new Watcher({
    inspect: async () => (await this.#sleepers.pass(this.canChange ? ['system'] : []))[0],
    report: (system) => this.#options.onObserved(system),
    onError: (error) => this.#options.journal.log('error', 'system.lookFailed', { error: describeError(error) }),
    pollMs: () => this.#sleepers.nextMs,
  });
  /** The results of the last `lock` action, which pins a flake to its revision, and of the last `build`. */
  #locked: LockedFlake | undefined;
  #built: BuiltSystem | undefined;
  /** Result of the checks. It is only kept in memory, so the next daemon repeats them. */
  #checked: { readonly token: number; readonly outcome: PartOutcome } | undefined;
  /** Units that had already failed when a rollout was kept. Later failures count as caused by the rollout. */
  #watched: { readonly createdIndex: number; readonly failed: readonly string[] } | undefined;
  /** The problem that the checks have found after a rollout was kept. */
  #laterProblem: ObservedSystem['ill'];
  /** The failed attempts in a row to build for a rollout. */
  #buildFailures: { readonly createdIndex: number; readonly times: number } | undefined;
  /** Whether a change may be under way. False once the host was seen with neither a record nor a guard. */
  #mayBeChanging = true;
  /** The running builds, by the token of their action. */
  readonly #builds = new Map<number, AbortController>();
  /** Whether this is a NixOS host that n3x can change. Otherwise the driver observes nothing, so it has nothing to do. */
  readonly canChange: boolean;

  private constructor(options: SystemDriverOptions, canChange: boolean) {
    const { places } = options;
    this.canChange = canChange;
    const run = options.exec ?? exec;
    this.#options = options;
    this.#host = { places, units: new Units(childEnvironment({ PATH: places.path }), run), exec: run };
    this.#build = new SystemBuild(options);
    this.#hooks = new Hooks(this.#host);
    this.inspection = new SystemInspection(options);
  }

  /** Creates the driver. This also works on a host whose system n3x cannot change. */
  static async create(options: SystemDriverOptions, canChange = canChangeSystem): Promise<SystemDriver> {
    return new SystemDriver(options, await canChange(options.places));
  }

  /** Continues after a start of n3xd or of the host, and begins to watch. */
  async start(): Promise<void> {
    if (!this.canChange) return;
    try {
      await endStrayBuilds(this.#options.places.directory);
      const record = await ChangeRecord.read(this.#options.places);
      if (record !== undefined) await runScript(this.#host, record, 'boot');
    } catch (error) {
      this.#options.journal.log('error', 'system.startFailed', { error: describeError(error) });
    }
    if (!this.#closing.signal.aborted) await this.#watcher.start();
  }

  /** Reports the system even if nothing has changed, for a new listener. */
  observeAgain(): void {
    this.#sleepers.wake();
    void this.#watcher.observeAndReport();
  }

  perform(token: number, action: SystemAction): void {
    const work = this.#perform(token, action);
    this.#working.add(work);
    void work.finally(() => this.#working.delete(work));
  }

  /** The log of a rollout, as `readLog` describes it. */
  readLog(rollout: LoggedRollout, options: TailOptions): AsyncIterable<Uint8Array> {
    return readLog(this.#host, rollout, options);
  }

  cancel(token: number): void {
    this.#builds.get(token)?.abort();
  }

  /** Looks at the host, and resolves once its present state is reported. */
  observe(): Promise<void> {
    this.#sleepers.wake();
    return this.#watcher.observe();
  }

  /** Ends builds and checks. A change that is under way continues without n3xd. */
  async close(): Promise<void> {
    this.#closing.abort();
    await Promise.all([...this.#working, this.#watcher.stop()]);
    this.#sleepers.clear();
  }

  async #perform(token: number, action: SystemAction): Promise<void> {
    let outcome: SystemOutcome = { ok: true };
    try {
      await this.#act(token, action);
    } catch (error) {
      const message = describeError(error)
        .replace(/\s*\n\s*/g, ' | ')
        .slice(0, MESSAGE_LIMIT);
      const isFinal = error instanceof DriverFailure && !error.retriable;
      outcome = { ok: false, message, ...(isFinal ? { final: true } : {}) };
    }
    // Report the effect first, so that whoever learns of the completion finds current facts.
    await this.observe();
    if (!this.#closing.signal.aborted) this.#options.onDone(token, outcome);
  }

  async #act(actionToken: number, action: SystemAction): Promise<void> {
    if (action.type === 'build' || action.type === 'lock') return await this.#prepare(actionToken, action);
    if (action.type === 'watch') return await this.#watch(action);
    if (action.type === 'arm') return await arm(this.#host, action.change);
    if (action.type === 'hook') return await this.#hooks.run(action.hook, action.turn, this.#closing.signal);
    if (action.type === 'forgetTurn') return await this.#hooks.forget();
    // Let garbage collection remove the system that was kept for a rollback.
    if (action.type === 'release') return await rm(rollbackRootOf(this.#options.places), { force: true });
    const token = 'change' in action ? action.change.token : action.token;
    const record = await this.#record();
    // Without its record, the change is over.
    if (record?.recorded.token !== token) return;
    const { signal } = this.#closing;
    switch (action.type) {
      case 'activate':
        return await activate(this.#host, record, signal);
      case 'check': {
        const outcome = await checkHost(this.#host, record, action.change.checks, signal);
        if (outcome !== undefined) this.#checked = { token, outcome };
        return;
      }
      case 'keep':
        return await record.decide('keep');
      case 'commit':
        return await this.#carryOut(record);
      case 'back':
        await record.decide('back', action.reason, action.interrupted);
        return await this.#carryOut(record);
      case 'forget':
        this.#checked = undefined;
        // The built system is about to lose its garbage collection root.
        this.#built = undefined;
        return await forgetChange(this.#options.places, record);
    }
  }

  /**
   * Performs a `lock` or a `build`. After a permanent failure, or too many failures, the build is reported as failed.
   */
  async #prepare(actionToken: number, action: Extract<SystemAction, { type: 'build' | 'lock' }>): Promise<void> {
    const { createdIndex } = action;
    const cancelled = new AbortController();
    const signal = AbortSignal.any([this.#closing.signal, cancelled.signal]);
    this.#builds.set(actionToken, cancelled);
    try {
      if (action.type === 'build') this.#built = await this.#build.build(action, signal);
      else {
        this.#locked = { createdIndex, flake: await this.#build.lock(action, signal) };
        this.#built = undefined;
      }
      this.#buildFailures = undefined;
    } catch (error) {
      const times = (this.#buildFailures?.createdIndex === createdIndex ? this.#buildFailures.times : 0) + 1;
      this.#buildFailures = { createdIndex, times };
      const isFinal = error instanceof DriverFailure && !error.retriable;
      // A failure that may be temporary is only rejected at first, so that the action is retried.
      if ((!isFinal && times < BUILD_ATTEMPTS) || signal.aborted) throw error;
      const message = describeError(error).slice(0, MESSAGE_LIMIT);
      this.#built = { createdIndex, to: null, way: 'live', message, ...(!isFinal && { retriable: true }) };
      // Still reject a temporary failure, so that a rollout that follows a Git branch tries again after a growing
      // delay.
      if (!isFinal) throw error;
    } finally {
      this.#builds.delete(actionToken);
    }
  }

  /** Checks whether the host is still healthy. If so, it pauses, to delay the next check. */
  async #watch({ createdIndex, checks }: Extract<SystemAction, { type: 'watch' }>): Promise<void> {
    const { units } = this.#host;
    const { signal } = this.#closing;
    if (this.#watched?.createdIndex !== createdIndex) {
      this.#watched = { createdIndex, failed: (await units.before()).failed };
    }
    const message = await recheckHost(this.#host, this.#watched.failed, checks, signal);
    if (message === undefined) await pause(OBSERVE_MS, signal);
    else this.#laterProblem = { createdIndex, message: message.slice(0, MESSAGE_LIMIT) };
  }

  /** Waits until the guard has carried out the decision. Starts it again if it has ended. */
  async #carryOut(record: ChangeRecord): Promise<void> {
    const { units } = this.#host;
    const deadlineMs = performance.now() + CARRY_OUT_MS;
    for (;;) {
      const isGuardRunning = await units.runs(GUARD_UNIT);
      // The guard writes the file `over` when it is done, and `trouble` when an attempt has failed.
      const isOver = await record.has('over');
      if (isOver && !isGuardRunning) return;
      if (performance.now() >= deadlineMs)
        throw new Error((await record.text('trouble')) ?? 'the host is still changing');
      if (!isGuardRunning) await runScript(this.#host, record, 'arm', '0');
      await pause(POLL_MS, this.#closing.signal);
      this.#closing.signal.throwIfAborted();
    }
  }

  async #look(): Promise<Look<ObservedSystem>> {
    const change = await this.#observeChange();
    const found: ObservedSystem = {
      ...(await systemsOf(this.#options.places)),
      ...(await this.#hooks.inspect()),
      ...(this.#locked === undefined ? {} : { locked: this.#locked }),
      ...(this.#built === undefined ? {} : { built: this.#built }),
      ...(this.#laterProblem === undefined ? {} : { ill: this.#laterProblem }),
      ...(change === undefined ? {} : { change }),
      ...((await exists(rollbackRootOf(this.#options.places))) && { hasWayBack: true }),
    };
    return { found, restMs: change !== undefined || this.#working.size > 0 ? OBSERVE_MS : RESTING_MS };
  }

  /**
   * Reads the record of the change, if any. Rejects if a guard runs but no record is visible: a mount hides it, and the
   * change is not over.
   */
  async #record(): Promise<ChangeRecord | undefined> {
    const record = await ChangeRecord.read(this.#options.places);
    if (record === undefined && this.#mayBeChanging && (await this.#host.units.runs(GUARD_UNIT))) {
      throw new Error('a file system hides the record of the change, so the host will be rolled back');
    }
    this.#mayBeChanging = record !== undefined;
    return record;
  }

  async #observeChange(): Promise<ObservedChange | undefined> {
    const record = await this.#record();
    if (record === undefined) return undefined;
    const { token } = record.recorded;
    const decision = await record.decision();
    const armed = await this.#host.units.runs(GUARD_UNIT);
    const activated = (await record.activated()) ?? (await this.#bootedInto(record));
    const checked = this.#checked?.token === token ? this.#checked.outcome : undefined;
    const interrupted = await record.interrupted();
    return {
      token,
      decision,
      armed,
      ...(interrupted === undefined ? {} : { interrupted }),
      ...(activated === undefined ? {} : { activated }),
      ...(checked === undefined ? {} : { checked }),
      isOver: decision !== 'open' && !armed && (await record.has('over')),
      message: decision === 'back' ? await rollbackMessage(record) : ((await record.text('over')) ?? ''),
    };
  }

  /** Returns a successful activation if the host has rebooted into the new system since the change began. */
  async #bootedInto({ recorded }: ChangeRecord): Promise<PartOutcome | undefined> {
    const { way, to, since } = recorded;
    if (way !== 'reboot' || since === (await bootId())) return undefined;
    return (await realpath(this.#options.places.booted)) === to ? { ok: true, message: '' } : undefined;
  }
}

/** Returns why the host was rolled back, and what else happened during the rollback. */
async function rollbackMessage(record: ChangeRecord): Promise<string> {
  const reason = (await record.text('reason')) ?? 'the change was not complete in time';
  // The file `over` has further details, which follow the reason. If somebody else's change of the system caused the
  // rollback, they describe that, and replace the reason.
  const details = (await record.text('over')) ?? '';
  return (details !== '' && (await record.interrupted()) === 'changed' ? [details] : [reason, details])
    .filter((text) => text !== '')
    .join('; ')
    .slice(0, MESSAGE_LIMIT);
}
