/**
 * Simulates the operators who repair the cluster after faults. They remove a host that has lost its data and let its
 * machine join as a new host. They also install a newer build when a daemon has to stop because of its version.
 */
import { ERROR_CODES, type N3xError } from '@n3x/core/base/errors';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Trace } from '../trace/trace.ts';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { World } from '../world/world.ts';
import type { History } from './history.ts';

export const COMMANDS_READABLE = rule('commands-readable', {
  summary: 'every voter can read every command in force',
  promise: 'Every voter can read every command in force. The format rises only after all of them can read the new one.',
  broken:
    'A voter must stop because its build cannot read a command. Look at the version of its build, and at the last join, downgrade or format change.',
  shows: ['entries', 'applies'],
});

/** Time in ms until an operator notices a host that is down. */
const NOTICE_MS = 2_000;
/** Time in ms between two checks of whether a lost host has left the cluster. */
const POLL_MS = 1_000;
/** Time limit for an operator's command, in ms. */
const TIMEOUT_MS = 5_000;
/** The operators' client number in the history. */
const CLIENT = 0;

/** Facts about a run that operators need. */
export interface OperatorOptions {
  readonly world: World;
  readonly trace: Trace;
  readonly history: History;
  /** Whether hosts may leave at any time for other reasons. */
  readonly membershipChanges: boolean;
  /** The agreed state of the cluster. */
  readonly state: () => ClusterState | undefined;
}

/** All operators of one run. */
export class Operators {
  readonly #options: OperatorOptions;
  /** Hosts that have lost their data and have no replacement yet. */
  readonly #lost = new Set<SimulatedHost>();
  #tasksInProgress = 0;
  #sequence = 1;

  constructor(options: OperatorOptions) {
    this.#options = options;
  }

  /** Whether any of their work is unfinished. */
  get busy(): boolean {
    return this.#lost.size > 0 || this.#tasksInProgress > 0;
  }

  /**
   * Whether the cluster can permanently lose the data of `host`, plus the data of one more host that may be leaving.
   * Raft cannot tolerate more.
   */
  mayLose(host: SimulatedHost): boolean {
    const state = this.#options.state();
    if (state === undefined || host.isRetired || this.busy) return false;
    const { hosts } = this.#options.world;
    if (hosts.some((other) => !other.isRetired && other.disk.isRotten)) return false;
    const members = [...state.hosts()];
    if (!members.every(({ membership }) => membership === 'voter' || membership === 'learner')) return false;
    const voters = members.filter(({ membership }) => membership === 'voter');
    const { world } = this.#options;
    // A permanently failed host counts as a voter until it is replaced, but has no data any more.
    const remainingVoters = voters.filter(({ id }) => id !== host.id && world.hostById(id)?.isRetired !== true).length;
    return remainingVoters >= Math.floor(voters.length / 2) + 1 + (this.#options.membershipChanges ? 1 : 0);
  }

  /**
   * Handles a daemon that refuses to start: installs a newer build after a version error, and otherwise wipes the host.
   */
  refused(host: SimulatedHost, error: N3xError): void {
    if (host.isRetired || this.#lost.has(host)) return;
    this.#note(`${host.name} refuses to start: ${error.code}`);
    if (error.code === ERROR_CODES.version) this.#installNewestBuild(host, error);
    else this.wipe(host);
  }

  /** Wipes the data directory of `host`, which is lost or useless, and then replaces the host. */
  wipe(host: SimulatedHost): void {
    host.wipe();
    this.#scheduleReplacement(host, (done) => this.#options.world.join(done));
  }

  /**
   * Like `wipe`, but keeps the disks of its VMs. After the host has left the cluster, `reuseMachine` reuses the machine
   * and calls its argument when done.
   */
  reinstall(host: SimulatedHost, reuseMachine: (done: () => void) => void): void {
    host.reinstall('power');
    this.#scheduleReplacement(host, reuseMachine);
  }

  #scheduleReplacement(host: SimulatedHost, reuseMachine: (done: () => void) => void): void {
    this.#lost.add(host);
    this.#note(`${host.name} has lost its data`);
    this.#after(NOTICE_MS, () => this.#replace(host, reuseMachine));
  }

  /** Asks `host` to leave. */
  remove(host: SimulatedHost): void {
    this.#hostToAsk()?.command(
      this.#requestId('leave'),
      { type: 'hostLeave', name: host.name },
      TIMEOUT_MS,
      () => undefined,
    );
  }

  /** Lets a new machine join. */
  join(): void {
    this.#tasksInProgress++;
    this.#options.world.join(() => {
      this.#tasksInProgress--;
    });
  }

  /**
   * Installs the newest build on a host that had to stop because of its version. Throws if the host is a voter, unless
   * it was downgraded against the rules. A non-voter may simply have been away.
   */
  #installNewestBuild(host: SimulatedHost, error: N3xError): void {
    const membership = this.#options.state()?.host(host.id)?.membership;
    if (membership === 'voter' && !host.wasDowngraded) {
      throw new Violation(COMMANDS_READABLE, `${host.name} votes and has to stop: ${error.message}`);
    }
    this.#tasksInProgress++;
    this.#after(NOTICE_MS, () => {
      this.#tasksInProgress--;
      host.replaceBuild(this.#options.world.newestFormats);
      host.start();
    });
  }

  /** Removes the lost host, then lets its machine join, by default under a new name and id. */
  #replace(lost: SimulatedHost, reuseMachine: (done: () => void) => void): void {
    const member = this.#options.state()?.host(lost.id);
    if (member === undefined) {
      reuseMachine(() => void this.#lost.delete(lost));
      return;
    }
    const requestId = this.#requestId('remove');
    const command = { type: 'hostRemove', name: lost.name, force: false } as const;
    if (member.membership !== 'leaving' && !member.reachable) {
      this.#hostToAsk()?.command(requestId, command, TIMEOUT_MS, () => undefined);
      // The host's VMs stop permanently at some time from now on. Record that as a write with an unknown result, since
      // clients do not expect it.
      const { history, world } = this.#options;
      for (const object of history.objects.keys()) {
        if (object.startsWith('vm/')) {
          const recorded = history.invoke(CLIENT, { type: 'write', object, command }, requestId, world.timeline.nowMs);
          history.abandon(recorded, world.timeline.nowMs);
        }
      }
    }
    this.#after(POLL_MS, () => this.#replace(lost, reuseMachine));
  }

  /** Returns a running host to send a request to, in rotation. */
  #hostToAsk(): SimulatedHost | undefined {
    const up = this.#options.world.hosts.filter((host) => host.isUp && !host.isRetired);
    return up[this.#sequence % Math.max(1, up.length)];
  }

  #requestId(what: string): string {
    return `operator.${what}.${this.#sequence++}`;
  }

  #note(text: string): void {
    this.#options.trace.record({ type: 'note', text });
  }

  #after(delayMs: number, action: () => void): void {
    this.#options.world.timeline.after(delayMs, action);
  }
}
