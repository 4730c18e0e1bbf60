/**
 * Simulates the NixOS system of one machine: systems to build, a boot default, and the record of a change with its
 * rollback timer. All of it belongs to the machine, so a change also ends when no daemon runs.
 *
 * New configurations can have many kinds of defect. A defect depends only on the configuration and the host, so a retry
 * fails in the same way.
 */
import type { Random } from '@n3x/core/base/random';
import type { RolloutMode } from '@n3x/core/model/rollout/rollout-host';
import type {
  BuiltSystem,
  Interruption,
  LockedFlake,
  ObservedChange,
  ObservedSystem,
  PartOutcome,
  SystemAction,
  SystemChange,
  SystemOutcome,
  SystemPort,
} from '@n3x/core/ports/system';
import type { HostClock } from './clock.ts';
import { SimulatedHooks } from './simulated-hooks.ts';

/**
 * The defects that a new configuration can have on a host. `fails` and `hangs` concern its activation. With `ill`, it
 * runs but fails its checks.
 */
const DEFECTS = ['build-fails', 'fails', 'hangs', 'no-network', 'no-daemon', 'ill', 'no-boot'] as const;
type Defect = (typeof DEFECTS)[number];

/** Name prefixes of flakes with a new kernel. These pass all checks, but with `noGuests` no guest gets ready. */
export const KERNELS = { good: 'kernel', noGuests: 'kernel-no-guests' } as const;
/** The name prefix of flakes that work on every host, without a reboot. */
export const SOUND = 'sound';

/**
 * Minimum and maximum times in ms, in this order: to find a flake's revision, to build, to activate, to watch the
 * system after a change, to check it during a change, and to run a hook.
 */
const LOCK_MS: readonly [number, number] = [20, 800];
const BUILD_MS: readonly [number, number] = [100, 4_000];
const SWITCH_MS: readonly [number, number] = [200, 5_000];
const WATCH_MS: readonly [number, number] = [2_000, 4_000];
const CHECK_MS: readonly [number, number] = [50, 1_500];
const HOOK_MS: readonly [number, number] = [50, 4_000];
/** One in so many hooks fails. */
const HOOKS_PER_FAILURE = 6;
/** How many of ten configurations misbehave on a host, and how many need a reboot. */
const BAD_IN_TEN = 3;
const REBOOTS_IN_TEN = 3;
/** Time in ms between two revisions of a flake's branch. */
const REVISION_MS = 7_000;
/** Number of revisions. They repeat in a cycle, so that hosts meet systems that they already know. */
const REVISIONS = 3;
/** Time between two polls of the timer, in ms of the host's clock. */
const POLL_MS = 200;

/** The record of a system change on the machine's disk. */
interface ChangeRecord {
  readonly change: SystemChange;
  /** Whether the new system is kept or rolled back. `open` until that is decided. */
  decision: 'open' | 'keep' | 'back';
  /** The result of the activation, once it has ended. */
  activated?: PartOutcome;
  /** Why the change is rolled back. */
  message: string;
  interrupted?: Interruption;
  /** Whether observers have been told that the change is over. */
  isOverReported?: true;
}

/** The parts of a machine that its system can affect. */
export interface SystemEffects {
  /** Restarts the machine. */
  reboot(): void;
  /** The machine's VM driver. The system decides whether its guests get ready. */
  readonly driver: { bootsGuests: boolean };
  /** Stops the daemon, or lets it run again, depending on whether the running system starts it. */
  daemon(runs: boolean): void;
  /** Cuts the machine off, or connects it again. */
  network(works: boolean): void;
  /** A change has its rollback timer set (`armed`), begins to affect the machine, or is over. */
  changed(event: 'armed' | 'began' | 'over', token: number): void;
}

/** Receives what the port of a daemon reports. */
export interface SystemHandlers {
  readonly observed: (system: ObservedSystem) => void;
  readonly done: (token: number, outcome: SystemOutcome) => void;
}

/** The NixOS system of one machine. */
export class SimulatedSystem {
  readonly #time: { after(delayMs: number, run: () => void): unknown };
  readonly #random: Random;
  readonly #clock: HostClock;
  readonly #name: string;
  readonly #effects: SystemEffects;
  #running: string;
  #bootDefault: string;
  /** The system of the next boot only. */
  #nextBootOnly: string | undefined;
  #record: ChangeRecord | undefined;
  /** When the rollback timer fires, on the machine's clock. A boot clears it. */
  #timerMs: number | undefined;
  /** The result of the last check of the new system. */
  #checked: PartOutcome | undefined;
  /** The flake with the revision that the last `lock` action has found. */
  #locked: LockedFlake | undefined;
  #built: BuiltSystem | undefined;
  #handlers: SystemHandlers | undefined;
  /** Ends the activation that hangs. */
  #endHungActivation: (() => void) | undefined;
  /** Increases with each boot, which cancels all work in progress. */
  #bootCount = 0;
  /** Increases with each activation, rollback or boot. Only the last of them takes effect. */
  #switchCount = 0;
  /** If set, every new configuration works, and needs this mode of activation. */
  forcedMode: RolloutMode | undefined;
  /** Whether the garbage collector takes each system as soon as it has no root. */
  collectsGarbage = false;
  /** Whether builds can fetch their flake. */
  canFetch: () => boolean = () => true;
  /** A root of the garbage collector: the result of the last build. */
  #resultRoot: string | undefined;
  /** A root of the garbage collector: the system to roll back to. */
  #rollbackRoot: string | undefined;
  readonly hooks = new SimulatedHooks();

  constructor(
    time: { after(delayMs: number, run: () => void): unknown },
    random: Random,
    clock: HostClock,
    name: string,
    effects: SystemEffects,
  ) {
    this.#time = time;
    this.#random = random;
    this.#clock = clock;
    this.#name = name;
    this.#effects = effects;
    this.#running = this.#storePathOf('first');
    this.#bootDefault = this.#running;
  }

  /** The running system, and the system that the next boot starts. */
  get systems(): { readonly running: string; readonly next: string } {
    return { running: this.#running, next: this.#bootDefault };
  }

  /** The record on the disk. */
  get change(): ObservedChange | undefined {
    if (this.#record === undefined) return undefined;
    const { change, decision, activated, message, interrupted } = this.#record;
    const wanted = decision === 'keep' ? change.to : change.from;
    return {
      token: change.token,
      decision,
      message,
      armed: this.#timerMs !== undefined,
      ...(activated === undefined ? {} : { activated }),
      ...(interrupted === undefined ? {} : { interrupted }),
      ...(this.#checked === undefined ? {} : { checked: this.#checked }),
      isOver:
        decision !== 'open' && this.#running === wanted && this.#bootDefault === wanted && this.#timerMs === undefined,
    };
  }

  /** A daemon starts. */
  attach(handlers: SystemHandlers): SystemPort {
    this.#handlers = handlers;
    this.#built = undefined;
    this.#locked = undefined;
    // The daemon is still being set up.
    this.#time.after(0, () => this.#report());
    // Builds are short here, so they are just left to end.
    return { perform: (token, action) => this.#perform(handlers, token, action), cancel: () => undefined };
  }

  /** Called when the daemon ends. Checks run in the daemon, so they end with it. */
  detach(): void {
    this.#handlers = undefined;
    this.hooks.detach();
    this.#checked = undefined;
  }

  /**
   * The machine has lost its power, or restarts. It comes up with the system that was set for this boot only, if that
   * can boot, and otherwise with its boot default.
   */
  reboot(): void {
    this.#bootCount++;
    this.#switchCount++;
    this.#timerMs = undefined;
    this.#checked = undefined;
    const once = this.#nextBootOnly;
    this.#nextBootOnly = undefined;
    const record = this.#record;
    const bootsNewSystem = once !== undefined && this.#defectOf(once) !== 'no-boot';
    this.#runSystem(bootsNewSystem ? once : this.#bootDefault);
    if (record?.decision === 'open' && record.change.way === 'reboot' && once !== undefined) {
      record.activated = bootsNewSystem
        ? { ok: true, message: '' }
        : { ok: false, message: 'the new system did not boot' };
      // The new system sets the rollback timer again when it boots.
      if (bootsNewSystem) this.#setRollbackTimer(record.change);
    }
    if (record?.decision !== 'back') this.#report();
    // The rollback was decided during the reboot. As in change.sh, the new system carries it out after it has booted.
    else if (bootsNewSystem) this.#rollBack(record, { reason: record.message }, () => undefined);
    else this.#completeRollback(record);
  }

  /** Returns the store path of this machine's system for a flake, with a fake hash. */
  #storePathOf(flake: string): string {
    const digits = [...`${this.#name}.${flake}`].reduce((sum, char) => (sum * 31 + char.charCodeAt(0)) % 2 ** 40, 7);
    return `/nix/store/${digits.toString(32).padStart(32, '0')}-nixos-system-${this.#name}-${flake}`;
  }

  /**
   * Returns the flake reference with a revision. If it names none, this machine looks up the current revision of its
   * branch.
   */
  #withRevision(flake: string): string {
    return flake.includes('.') ? flake : `${flake}.${Math.floor(this.#clock.wallMs / REVISION_MS) % REVISIONS}`;
  }

  /** Returns a generator that depends only on the configuration and the host. */
  #randomFor(path: string): Random {
    return this.#random.fork(path);
  }

  #defectOf(path: string): Defect | undefined {
    if (path.includes(KERNELS.good) || path.includes(SOUND)) return undefined;
    const random = this.#randomFor(path);
    if (this.forcedMode !== undefined || path.endsWith('-first') || random.below(10) >= BAD_IN_TEN) return undefined;
    return DEFECTS[random.below(DEFECTS.length)];
  }

  #rolloutModeOf(path: string): RolloutMode {
    if (path.includes(KERNELS.good)) return 'reboot';
    if (path.includes(SOUND)) return 'live';
    return this.forcedMode ?? (this.#randomFor(`${path}/way`).below(10) < REBOOTS_IN_TEN ? 'reboot' : 'live');
  }

  #perform(handlers: SystemHandlers, token: number, action: SystemAction): void {
    const boot = this.#bootCount;
    const done = (outcome: SystemOutcome = { ok: true }): void => {
      if (this.#handlers !== handlers || boot !== this.#bootCount) return;
      this.#report();
      handlers.done(token, outcome);
    };
    const later = ([from, to]: readonly [number, number], run: () => void): void => {
      this.#time.after(from + this.#random.below(to - from), () => {
        if (boot === this.#bootCount) run();
      });
    };
    switch (action.type) {
      case 'lock':
        later(LOCK_MS, () => {
          const { createdIndex } = action;
          if (this.#handlers === handlers) this.#locked = { createdIndex, flake: this.#withRevision(action.flake) };
          done();
        });
        return;
      case 'build':
        later(BUILD_MS, () => {
          const built = this.#build(action);
          if (this.#handlers === handlers) this.#built = built;
          if (this.#handlers === handlers && built.to !== null) this.#resultRoot = built.to;
          done(built.retriable ? { ok: false, message: built.message } : { ok: true });
        });
        return;
      case 'arm':
        if (this.#record !== undefined) done({ ok: false, message: 'another change has a record' });
        else if (this.#isCollected(action.change.to)) done({ ok: false, message: 'the system is gone', final: true });
        else {
          this.#record = { change: action.change, decision: 'open', message: '' };
          this.#setRollbackTimer(action.change);
          this.#effects.changed('armed', action.change.token);
          later([1, 20], done);
        }
        return;
      case 'activate':
        this.#activate(action.change, later, done);
        return;
      case 'check':
        later(CHECK_MS, () => {
          const isIll = this.#defectOf(this.#running) === 'ill';
          if (this.#handlers === handlers && this.#record?.change.token === action.change.token) {
            this.#checked = isIll ? { ok: false, message: 'a check failed' } : { ok: true, message: '' };
          }
          done();
        });
        return;
      case 'watch':
        later(WATCH_MS, done);
        return;
      case 'keep':
        if (this.#record?.change.token === action.token && this.#record.decision === 'open') {
          this.#record.decision = 'keep';
          this.#timerMs = undefined;
        }
        later([1, 20], done);
        return;
      case 'commit':
        this.#commit(action.token, later, done);
        return;
      case 'back':
        if (this.#record?.change.token === action.token) this.#rollBack(this.#record, action, done);
        else done();
        return;
      case 'hook':
        if (action.hook === 'before') this.hooks.begin(action.turn);
        later(HOOK_MS, () => {
          if (this.#handlers === handlers) this.hooks.end(action.hook, this.#random.below(HOOKS_PER_FAILURE) > 0);
          done();
        });
        return;
      case 'forgetTurn':
        this.hooks.forget();
        done();
        return;
      case 'forget':
        this.#forget(action.token);
        done();
        return;
      case 'release':
        this.#rollbackRoot = undefined;
        done();
        return;
    }
  }

  /**
   * Removes the record of a finished change. If the change was kept and garbage is collected, the former system stays
   * protected for a later rollback.
   */
  #forget(token: number): void {
    this.#checked = undefined;
    if (this.#record?.change.token !== token) return;
    if (this.#record.decision === 'keep' && this.collectsGarbage) this.#rollbackRoot = this.#record.change.from;
    this.#record = undefined;
    this.#built = undefined;
    this.#resultRoot = undefined;
  }

  #isCollected(path: string): boolean {
    return (
      this.collectsGarbage && ![this.#running, this.#bootDefault, this.#resultRoot, this.#rollbackRoot].includes(path)
    );
  }

  /**
   * Builds the system of a rollout. In the result, `to` is its path (null after a failure), and `way` says whether it
   * is activated live or by a reboot.
   */
  #build({ createdIndex, spec }: Extract<SystemAction, { type: 'build' }>): BuiltSystem {
    if (spec.action === 'reboot') return { createdIndex, to: this.#bootDefault, way: 'reboot', message: '' };
    if (!this.canFetch()) return { createdIndex, to: null, way: 'live', message: 'no server', retriable: true };
    const to = this.#storePathOf(this.#withRevision(spec.flake ?? '').slice('sim:'.length));
    if (this.#defectOf(to) === 'build-fails')
      return { createdIndex, to: null, way: 'live', message: 'it does not build' };
    return {
      createdIndex,
      to,
      way: to === this.#running ? 'live' : this.#rolloutModeOf(to),
      message: 'other packages',
    };
  }

  #activate(change: SystemChange, later: Later, done: () => void): void {
    const record = this.#record;
    if (record?.change.token !== change.token || record.decision !== 'open' || record.activated !== undefined) {
      done();
      return;
    }
    this.#effects.changed('began', change.token);
    if (change.way === 'reboot') {
      this.#nextBootOnly = change.to;
      later([200, 1_000], () => this.#effects.reboot());
      return;
    }
    const thisSwitch = ++this.#switchCount;
    const defect = this.#defectOf(change.to);
    if (defect === 'hangs') {
      this.#endHungActivation = done;
      return;
    }
    later(SWITCH_MS, () => {
      if (thisSwitch !== this.#switchCount || record.decision !== 'open') return;
      record.activated =
        defect === 'fails' ? { ok: false, message: 'a unit failed that had not before' } : { ok: true, message: '' };
      this.#runSystem(change.to);
      done();
    });
  }

  /** Makes the new system the default, and runs it if a power cut came before that. */
  #commit(token: number, later: Later, done: () => void): void {
    const record = this.#record;
    if (record?.change.token !== token || record.decision !== 'keep') {
      done();
      return;
    }
    const { to, way } = record.change;
    this.#timerMs = undefined;
    later([10, 500], () => {
      this.#bootDefault = to;
      if (this.#running === to) done();
      else if (way === 'reboot') this.#effects.reboot();
      else
        later(SWITCH_MS, () => {
          this.#runSystem(to);
          done();
        });
    });
  }

  /** Rolls back to the previous system, unless the change was already kept. This needs no daemon. */
  #rollBack(record: ChangeRecord, { reason, interrupted }: RollbackReason, done: () => void): void {
    if (record.decision === 'keep') {
      done();
      return;
    }
    if (record.decision === 'open') {
      record.decision = 'back';
      record.message = reason;
      if (interrupted !== undefined) record.interrupted = interrupted;
    }
    const boot = this.#bootCount;
    const thisSwitch = ++this.#switchCount;
    const [from, to] = SWITCH_MS;
    this.#time.after(from + this.#random.below(to - from), () => {
      if (boot !== this.#bootCount || thisSwitch !== this.#switchCount) return;
      this.#runSystem(record.change.from);
      this.#completeRollback(record);
      this.#endHungActivation?.();
      this.#endHungActivation = undefined;
      done();
    });
  }

  /** Completes a rollback: makes the previous system the boot default again, and clears the timer. */
  #completeRollback(record: ChangeRecord): void {
    this.#bootDefault = record.change.from;
    this.#timerMs = undefined;
    this.#report();
  }

  /** Makes `path` the running system, and applies the effects of its defect, if any. */
  #runSystem(path: string): void {
    this.#running = path;
    const defect = this.#defectOf(path);
    this.#effects.driver.bootsGuests = !path.includes(KERNELS.noGuests);
    this.#effects.network(defect !== 'no-network');
    this.#effects.daemon(defect !== 'no-daemon');
  }

  #setRollbackTimer(change: SystemChange): void {
    this.#timerMs = this.#clock.nowMs + change.timeoutSeconds * 1000;
    this.#pollTimer(this.#timerMs, this.#bootCount);
  }

  #pollTimer(timerMs: number, boot: number): void {
    if (timerMs !== this.#timerMs || boot !== this.#bootCount) return;
    const leftMs = timerMs - this.#clock.nowMs;
    if (leftMs > 0) {
      this.#time.after(this.#clock.trueMs(Math.min(leftMs, POLL_MS)), () => this.#pollTimer(timerMs, boot));
    } else if (this.#record?.decision === 'open') {
      this.#rollBack(this.#record, { reason: 'the change was not complete in time' }, () => undefined);
    }
  }

  #report(): void {
    const { change } = this;
    const record = this.#record;
    if (change?.isOver === true && record !== undefined && record.isOverReported !== true) {
      record.isOverReported = true;
      this.#effects.changed('over', change.token);
    }
    this.#handlers?.observed({
      ...this.systems,
      ...this.hooks.observed,
      ...(this.#rollbackRoot !== undefined && { hasWayBack: true }),
      ...(this.#locked === undefined ? {} : { locked: this.#locked }),
      ...(this.#built === undefined ? {} : { built: this.#built }),
      ...(change === undefined ? {} : { change }),
    });
  }
}

type RollbackReason = Pick<Extract<SystemAction, { type: 'back' }>, 'reason' | 'interrupted'>;
type Later = (ms: readonly [number, number], run: () => void) => void;
