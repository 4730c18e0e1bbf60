/**
 * Simulates the follow port, through which a daemon fetches a branch, plans a commit and requests its deployment. Like
 * n3xd, it plans with the core's code, and sends each request through its host with a permit (the rights attached to a
 * command) that names the commit and the version of the follow. Some requests arrive late or twice, even when their
 * host no longer leads.
 */
import { ERROR_CODES, type ErrorBody, N3xError } from '@n3x/core/base/errors';
import type { Random } from '@n3x/core/base/random';
import { runToEnd } from '@n3x/core/base/steps';
import { planCommit } from '@n3x/core/collection/commit-plan';
import { applyRequest, rolloutRequest } from '@n3x/core/collection/follow-requests';
import { planCollection } from '@n3x/core/collection/plan';
import type { LoopInput } from '@n3x/core/loop/input';
import { rolloutCommand } from '@n3x/core/machine/rollout/request';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type DeployingFollow, type Follow, nextStepOf } from '@n3x/core/model/follow/follow';
import type { FollowAction, FollowOutcome, FollowPort } from '@n3x/core/ports/follow';
import type { SystemChange, SystemPort } from '@n3x/core/ports/system';
import type { CommandDone } from '../world/host-clients.ts';
import type { ObservedHost } from '../world/observer.ts';
import { hasInHistory, type SimulatedBranch } from '../world/simulated-branch.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { admit, type RoutedCommand } from './admission.ts';
import { SimulatedPrebuilds } from './follow-builds.ts';
import { declarationsOf } from './follow-commits.ts';

/** The collection that the commits declare. */
const COLLECTION = 'home';
/** Maximum time in ms for each half of a fetch or an evaluation. */
const GIT_MS = 600;
/** Maximum time in ms for each stage of a request. */
const STAGE_MS = 30;
/** Maximum time in ms for a stage that is delayed on purpose. */
const LATE_MS = 10_000;
/** Time limit for the log's answer, in ms. */
const ANSWER_MS = 5_000;
/** Time in ms until a stalled process is tried again. */
const STALL_POLL_MS = 100;

const GIT_SERVER_DOWN: FollowOutcome = { type: 'failed', message: 'the Git server is away', retriable: true };
const NO_ANSWER = refused({ code: ERROR_CODES.timeout, message: 'the log has not answered' });

function refused(error: ErrorBody): FollowOutcome {
  return { type: 'refused', error };
}

/**
 * Converts a request to a command as the API would, using the state at the time of handling. Returns undefined when
 * there is nothing to do.
 */
type Handler = (state: ClusterState) => RoutedCommand | undefined;

/** One action in one run of a daemon. */
interface Job {
  readonly host: SimulatedHost;
  /**
   * Runs `work` after a delay, unless the daemon has stopped. If `work` throws an `N3xError`, the action ends as
   * refused.
   */
  later(delayMs: number, work: (state: ClusterState) => void): void;
  end(outcome: FollowOutcome): void;
}

/** The follow ports of all daemons. It also makes their hosts build the systems of commits. */
export class FollowPorts {
  /** Whether requests are late or repeated at random. */
  isFlaky = true;
  readonly builds: SimulatedPrebuilds;
  readonly #world: () => World;
  readonly #random: Random;
  readonly #branch: SimulatedBranch;
  readonly #onActivation: (host: ObservedHost, change: SystemChange) => void;
  #serial = 0;

  /** `onActivation` is called when a machine begins to change its system. */
  constructor(
    world: () => World,
    random: Random,
    branch: SimulatedBranch,
    onActivation: (host: ObservedHost, change: SystemChange) => void,
  ) {
    this.#world = world;
    this.#random = random;
    this.#branch = branch;
    this.#onActivation = onActivation;
    this.builds = new SimulatedPrebuilds(world, random.fork('builds'), branch);
  }

  /** Gives each daemon its ports. The hooks in `planted`, such as a planted bug, then wrap these ports. */
  around(planted: Tampering): Tampering {
    return {
      ...planted,
      ports: (host, ports, deliver) => {
        const system = ports.system && this.#wrapSystemPort(host, ports.system);
        const standby = this.builds.port(host, deliver);
        const simulatedPorts = { ...ports, ...(system && { system }), standby, follow: this.#port(host, deliver) };
        return planted.ports?.(host, simulatedPorts, deliver) ?? simulatedPorts;
      },
    };
  }

  /** Wraps a host's system port, so that it builds the system that the commit declares for that host. */
  #wrapSystemPort(host: ObservedHost, machine: SystemPort): SystemPort {
    return {
      cancel: (token) => machine.cancel(token),
      perform: (token, action) => {
        const { system } = this.#world().hostById(host.id) ?? {};
        if (system) Object.assign(system, { collectsGarbage: true, canFetch: () => this.#branch.serves(host.name) });
        if (action.type === 'activate') this.#onActivation(host, action.change);
        if (action.type !== 'build') return machine.perform(token, action);
        const flake = `sim:${this.#branch.commit(action.spec.flake ?? '').systems.get(host.name)}`;
        machine.perform(token, { ...action, spec: { ...action.spec, flake } });
      },
    };
  }

  #port({ id }: ObservedHost, deliver: (input: LoopInput) => void): FollowPort {
    const openTokens = new Set<number>();
    return {
      cancel: (token) => void openTokens.delete(token),
      perform: (token, action) => {
        const host = this.#world().hostById(id);
        if (host === undefined) return;
        openTokens.add(token);
        const job = this.#job(host, (outcome) => {
          if (openTokens.delete(token)) deliver({ type: 'followDone', token, outcome });
        });
        this.#perform(job, action);
      },
    };
  }

  #job(host: SimulatedHost, end: (outcome: FollowOutcome) => void): Job {
    const { loop } = host;
    const { timeline } = this.#world();
    const later: Job['later'] = (delayMs, work) => {
      timeline.after(delayMs, () => {
        if (loop === undefined || host.loop !== loop) return;
        if (host.isStalled) return later(STALL_POLL_MS, work);
        try {
          work(loop.state);
        } catch (error) {
          if (!(error instanceof N3xError)) throw error;
          end(refused(error.toBody()));
        }
      });
    };
    return { host, later, end: (outcome) => later(1, () => end(outcome)) };
  }

  #perform(job: Job, action: FollowAction): void {
    if (action.type === 'rollout' || action.type === 'apply') {
      job.later(0, (state) => {
        const handler = this.#handlerOf(state, action.type, action.follow);
        this.#request(job, action.follow, handler);
        // Sometimes the request arrives a second time, late, and its answer is ignored.
        if (this.#isUnlucky()) this.#request({ ...job, end: () => undefined }, action.follow, handler, LATE_MS);
      });
      return;
    }
    job.later(this.#random.below(GIT_MS), (state) => {
      const fetchOrPlan = () =>
        action.type === 'plan' ? this.#plan(state, action.follow, action.commit) : this.#fetch(action.follow);
      const outcome = this.#branch.isAway ? GIT_SERVER_DOWN : fetchOrPlan();
      job.later(this.#random.below(this.#isUnlucky() ? LATE_MS / 4 : GIT_MS), () => job.end(outcome));
    });
  }

  #isUnlucky(): boolean {
    return this.isFlaky && this.#random.below(6) === 0;
  }

  #nextUid(): string {
    return `f${++this.#serial}`;
  }

  /**
   * Returns the head of the branch, and whether it descends from `base`, the last commit whose deployment has begun.
   */
  #fetch({ base }: Follow): FollowOutcome {
    const { head } = this.#branch;
    if (head === undefined) return { type: 'failed', message: 'the branch does not exist', retriable: true };
    const descends = base === undefined || hasInHistory(head, base);
    return { type: 'fetched', head: { commit: head.id, subject: 'a change', descends, isSigned: head.isSigned } };
  }

  #plan(state: ClusterState, follow: Follow, id: string): FollowOutcome {
    const commit = this.#branch.commit(id);
    if (!commit.evaluates) return { type: 'failed', message: 'undefined variable', retriable: false };
    const content = {
      collections: [{ name: COLLECTION, objects: declarationsOf(commit) }],
      hosts: [...commit.systems.keys()],
    };
    return { type: 'planned', plan: runToEnd(planCommit(state, follow, content, () => this.#nextUid())) };
  }

  /**
   * Returns the handler of the follow's next request: the apply of its next step if there is one, or else the rollout.
   */
  #handlerOf(state: ClusterState, type: 'rollout' | 'apply', follow: DeployingFollow): Handler {
    const step = type === 'apply' ? nextStepOf(follow.change) : undefined;
    if (step === undefined) {
      const body = rolloutRequest(state, follow);
      return (currentState) => rolloutCommand(currentState, body);
    }
    const body = applyRequest(state, follow, [step], follow.change.phase === 'stepsBack');
    const context = { uid: () => this.#nextUid(), sees: () => true, refusal: () => undefined };
    return (currentState) => {
      const { view, command, writes } = runToEnd(planCollection(currentState, step.collection, body, context));
      const refusal = view.objects.find(({ action }) => action === 'refuse');
      if (refusal === undefined) return writes ? command : undefined;
      const details = { errorCode: refusal.errorCode };
      throw new N3xError(ERROR_CODES.refused, `${refusal.name}: ${refusal.notes[0]}`, { details });
    };
  }

  /**
   * Handles a request as the API does: a linearizable read first, then the command. Cancelling the action does not stop
   * the request.
   */
  #request(job: Job, follow: DeployingFollow, handler: Handler, withinMs = STAGE_MS): void {
    job.later(this.#random.below(withinMs), () => {
      job.host.read(ANSWER_MS, (read) => {
        if (read?.type !== 'ready') return job.end(NO_ANSWER);
        job.later(0, (state) => {
          const command = handler(state);
          if (command === undefined) job.end({ type: 'requested', changed: false });
          else this.#propose(job, state, follow, command);
        });
      });
    });
  }

  /** Proposes the command with the rights of the follow's key, after a random delay. */
  #propose(job: Job, state: ClusterState, follow: DeployingFollow, command: RoutedCommand): void {
    const { host, later, end } = job;
    const admitted = admit(state, host.clock.wallMs, { key: follow.key.id }, command);
    if (admitted === undefined) throw new N3xError(ERROR_CODES.forbidden, `its key may not ask for ${command.type}`);
    const followFields = { commit: follow.change.commit, follow: { name: follow.name, seen: follow.modifiedIndex } };
    const requester = { ...admitted, permit: { ...admitted.permit, ...followFields } };
    later(this.#random.below(this.#isUnlucky() ? LATE_MS : STAGE_MS), () => {
      const done: CommandDone = (outcome) => {
        if (outcome?.type !== 'result') return end(NO_ANSWER);
        const { result } = outcome;
        end(result.ok ? { type: 'requested', changed: result.changed } : refused(result.error));
      };
      host.command(`follow.${++this.#serial}`, command, ANSWER_MS, done, requester);
    });
  }
}
