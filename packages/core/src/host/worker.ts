/**
 * The base class of all work on a host. A worker compares what the cluster wants with what its driver has found, begins
 * actions, and reports to the log. It acts only while the state is known to be current, so that a host that was away
 * neither starts nor deletes anything because of an old state. `runsAlone` and `runsAlways` in `Schedule` are the two
 * exceptions.
 *
 * A "port" is an interface to the outside world, and a "driver" implements one. A "tick" is one beat of the timer of
 * the host's event loop.
 *
 * A new worker extends this class, and gets a line in `loop/workers.ts`.
 */
import type { LeaseState } from '../lease/host-lease.ts';
import type { Command } from '../machine/command.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { DriverInput } from '../ports/driver-input.ts';
import type { Ports } from '../ports/ports.ts';

/** What a worker gets from its host. `Port` names the ports that it uses. */
export interface WorkerHost<Port extends keyof Ports = keyof Ports> {
  readonly id: number;
  readonly ports: Pick<Ports, Port | 'journal'>;
  /** Proposes a command, unless one with this key is in progress. It may be lost, so offer it while it is needed. */
  offer(key: string, command: Command): void;
  /** The option of this name in `LoopOptions`. */
  readonly checksSkips?: boolean;
}

/** Finds a worker that comes earlier in the list in `loop/workers.ts`. */
export type FindWorker = <Found>(kind: abstract new (...parts: never[]) => Found) => Found;

/** The state and the clocks of one run. */
export interface Turn {
  readonly state: ClusterState;
  /** Whether the state was confirmed to be current. */
  readonly current: boolean;
  /** Set when the state is unconfirmed, but the host has had no quorum for a while and may act on it anyway. */
  readonly alone?: boolean;
  readonly isLeader?: boolean;
  /** Monotonic. */
  readonly nowMs: number;
}

/** A turn that also has the wall clock and the state of the host's lease. */
export interface WholeTurn extends Turn {
  readonly wallMs: number;
  readonly lease: LeaseState;
}

const POLL_TICKS = 10;
/** Time in ms after which work that was skipped as needless is done anyway, as a net below that judgement. */
export const FULL_PASS_MS = 50_000;
/** The event in the journal when such work had an effect. That is a bug. */
export const WORK_MISSED = 'host.workMissed';

/** When a worker runs, apart from inputs of its driver. */
export interface Schedule {
  /** A port that not every host has. Without it, the worker gets no inputs and never runs. */
  readonly needs?: keyof Ports;
  /**
   * Ticks between two runs when nothing has changed, because a report may be lost or a delay may be over. Default: 10.
   */
  readonly pollTicks?: number;
  /** Minimum ticks between two runs. Default: 0. */
  readonly restTicks?: number;
  /** Whether it also runs while its host acts without a quorum; see `loop/alone.ts`. */
  readonly runsAlone?: true;
  /** Whether it runs on any state. It must then check `current` itself. */
  readonly runsAlways?: true;
  /**
   * Whether it stops polling after a run without a proposal or an action, until the state changes or any driver reports.
   * A run that waits for a time must then say so with `runAgain`.
   */
  readonly settles?: true;
  /** Returns a number that changes when the state needs a run. Default: every change of the state needs one. */
  readonly revision?: (state: ClusterState) => number;
}

/** The ticks of a worker. The loop counts them here, because a call to each worker on each tick costs much more. */
export interface Ticks {
  sinceRun: number;
  /** For this many more ticks, only an input or a change of the state can make a run due. */
  quiet: number;
  /** Whether the host must be awake when those ticks are over. Otherwise any later tick will do. */
  isWaiting: boolean;
  /** Whether the state has changed or a driver has reported since the last run. */
  hasNews: boolean;
}

/** A reconciler with its memory. `Action` is what it asks of its driver. */
export abstract class Worker<Port extends keyof Ports = never, Action = never, Given extends Turn = Turn> {
  protected readonly host: WorkerHost<Port>;
  /** The actions in progress, by token. */
  protected readonly running = new Map<number, Action>();
  /** When it runs. */
  protected readonly schedule: Schedule = {};
  readonly ticks: Ticks = { sinceRun: Number.POSITIVE_INFINITY, quiet: 0, isWaiting: true, hasNews: true };
  #nextToken = 1;
  #isRunRequested = true;
  #lastRevision: number | undefined;
  /** Proposals and actions of the last run. */
  #effects = 0;
  #lastRunMs = Number.NEGATIVE_INFINITY;
  #runAgainMs = Number.NEGATIVE_INFINITY;

  constructor(host: WorkerHost<Port>) {
    this.host = {
      ...host,
      offer: (key, command) => {
        this.#effects++;
        host.offer(key, command);
      },
    };
  }

  /** The port without which it has no work, if not every host has that port. */
  get needs(): keyof Ports | undefined {
    return this.schedule.needs;
  }

  /** Whether no action is in progress. */
  get isIdle(): boolean {
    return this.running.size === 0;
  }

  /** Gets every input from the drivers, also the inputs for other workers. */
  handle(_input: DriverInput, _nowMs: number): void {
    // A worker without a driver has no inputs.
  }

  /** Decides, acts and reports. */
  protected abstract reconcile(turn: Given): void;

  /** Whether it has all that it needs for a run, usually the first observation. Until then, a run stays due. */
  protected isReady(state: ClusterState): boolean {
    return state.cluster !== undefined;
  }

  /** Whether time alone can bring no work, so that it need not poll. */
  protected isSettled(_state: ClusterState): boolean {
    return false;
  }

  /** With `settles`: call this in a run that waits for the monotonic time `atMs`. Without it, the worker keeps polling. */
  protected runAgain(atMs = Number.NEGATIVE_INFINITY): void {
    this.#runAgainMs = Math.min(this.#runAgainMs, atMs);
  }

  /** Asks for a run. */
  wake(): void {
    this.#isRunRequested = true;
    this.ticks.quiet = 0;
  }

  /** Call this when the applied state has changed, or was confirmed to be current. */
  stateChanged(): void {
    if (this.schedule.revision === undefined) this.wake();
  }

  /** Reconciles, if a run is due. Returns whether it was. */
  run(turn: Given): boolean {
    const { pollTicks = POLL_TICKS, restTicks = 0, revision, runsAlone, runsAlways, settles } = this.schedule;
    const { ticks } = this;
    const { sinceRun } = ticks;
    // Stay quiet until the rest is over, or else until the next poll.
    ticks.quiet = sinceRun < restTicks ? restTicks - sinceRun : sinceRun < pollTicks ? pollTicks - sinceRun : pollTicks;
    ticks.isWaiting = true;
    if (!(turn.current || runsAlways || (runsAlone && turn.alone)) || sinceRun < restTicks) return false;
    const currentRevision = revision?.(turn.state);
    const isAsked = this.#isRunRequested || currentRevision !== this.#lastRevision;
    const isSettled = !isAsked && (settles ? this.#hasSettled(turn) : this.isSettled(turn.state));
    const isNetDue = settles && (this.host.checksSkips || turn.nowMs - this.#lastRunMs >= FULL_PASS_MS);
    if (!isAsked && (sinceRun < pollTicks || (isSettled && !isNetDue))) {
      ticks.isWaiting = !isSettled;
      return false;
    }
    if (!this.isReady(turn.state)) {
      ticks.quiet = Math.max(pollTicks, POLL_TICKS);
      ticks.isWaiting = false;
      return false;
    }
    this.#isRunRequested = false;
    ticks.sinceRun = 0;
    ticks.quiet = 0;
    this.#lastRevision = currentRevision;
    ticks.hasNews = false;
    this.#effects = 0;
    this.#lastRunMs = turn.nowMs;
    this.#runAgainMs = turn.current ? Number.POSITIVE_INFINITY : Number.NEGATIVE_INFINITY;
    this.reconcile(turn);
    if (!isSettled) return true;
    // This was only the net.
    if (this.#effects > 0) this.host.ports.journal.log('warn', WORK_MISSED, { worker: this.constructor.name });
    else {
      ticks.quiet = pollTicks;
      ticks.isWaiting = false;
    }
    return this.#effects > 0;
  }

  /** Whether a run would have the same inputs as the last one, which had no effect. */
  #hasSettled({ current, nowMs }: Turn): boolean {
    return current && !this.ticks.hasNews && this.#effects + this.running.size === 0 && nowMs < this.#runAgainMs;
  }

  /** Hands an action to a driver, which answers with the token that this returns. */
  protected begin(port: { perform(token: number, action: Action): void } | undefined, action: Action): number {
    const token = this.#nextToken++;
    this.#effects++;
    this.running.set(token, action);
    port?.perform(token, action);
    return token;
  }

  /**
   * Removes and returns the action that has ended, and asks for a run. Undefined when the worker no longer waits for
   * it.
   */
  protected ended(token: number): Action | undefined {
    const action = this.running.get(token);
    if (this.running.delete(token)) this.wake();
    return action;
  }

  /**
   * Returns the actions in progress by lane, which is the key that `laneOf` gives them. Of two actions in one lane, the
   * later one counts.
   */
  protected lanes(laneOf: (action: Action) => string): Map<string, Action> {
    const lanes = new Map<string, Action>();
    for (const action of this.running.values()) lanes.set(laneOf(action), action);
    return lanes;
  }
}
