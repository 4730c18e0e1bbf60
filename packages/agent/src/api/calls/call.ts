/** One request inside a handler: its validated input, and access to the daemon. */

import type {
  BriefResult,
  OperationId,
  RouteBody,
  RouteParams,
  RouteQuery,
  RouteResult,
  RouteSlowWork,
  SlowOperation,
} from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import type { Command } from '@n3x/core/machine/command';
import type { CommandResult } from '@n3x/core/machine/command-result';
import { isOutdated } from '@n3x/core/machine/permit';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Cluster } from '@n3x/core/model/cluster/cluster';
import { type Consequence, consentRefusal, isHarm, unaccepted } from '@n3x/core/model/consent';
import { harmsOf, mayHarm } from '@n3x/core/notes/harms';
import { callerOf } from '../../access/authenticator.ts';
import type { Caller } from '../../access/caller.ts';
import { abortWhenClosed, abortWhenGone, requestIdOf, timeoutOf } from '../../http/request-options.ts';
import type { NixCallContext } from '../../nix/nix-calls.ts';
import type { ApiBackend, RequestOptions } from './backend.ts';
import { type DryRun, inSlices } from './dry-run.ts';
import type { ApiRequest, Reply } from './exchange.ts';
import { hideFormerProjects, isPast, type Moment, pastState } from './past-state.ts';
import { ProgressLines, wantsProgress } from './progress-lines.ts';
import { stateAsSeen } from './sight.ts';
import { withSuggestion } from './unknown-object.ts';

/** Maximum number of attempts of a change whose permissions keep changing. */
const ATTEMPTS_MAX = 4;

/** Gives a handler the request's input and caller, and reads or changes the state on the caller's behalf. */
export class Call<Id extends OperationId = OperationId> {
  readonly backend: ApiBackend;
  readonly caller: Caller;
  readonly request: ApiRequest;
  readonly reply: Reply;
  readonly params: RouteParams<Id>;
  readonly query: RouteQuery<Id>;
  readonly body: RouteBody<Id>;
  readonly slow: RouteSlowWork<Id>;
  /** Time limit for the answer, in ms. */
  readonly timeoutMs: number;
  /** Set if the request must change nothing. */
  readonly dryRun: DryRun | undefined;
  /** The codes in the parameter `accept`. */
  readonly #accepted: readonly string[];
  #signal: AbortSignal | undefined;
  /**
   * Whether the authenticator has just passed a read barrier, so that the first linearizable read of this request can
   * skip its own.
   */
  #maySkipBarrier: boolean;
  /** Whether this host has had all that was committed before the request arrived. */
  #hasReadNewest = false;

  constructor(
    backend: ApiBackend,
    request: ApiRequest,
    reply: Reply,
    input: {
      params: RouteParams<Id>;
      query: RouteQuery<Id>;
      body: RouteBody<Id>;
      slow: RouteSlowWork<Id>;
      accepted: readonly string[];
    },
    dryRun?: DryRun,
  ) {
    this.dryRun = dryRun;
    this.backend = backend;
    this.caller = callerOf(request.raw);
    this.#maySkipBarrier = this.caller.arrival.isCurrent === true;
    this.request = request;
    this.reply = reply;
    this.params = input.params;
    this.query = input.query;
    this.body = input.body;
    this.#accepted = input.accepted;
    this.slow = input.slow;
    this.timeoutMs = timeoutOf(request.raw.headers, input.slow);
  }

  /** Aborts when the client disconnects before its answer. */
  get signal(): AbortSignal {
    this.#signal ??= abortWhenGone(this.reply.raw);
    return this.#signal;
  }

  /** Options for a changing request. The client receives the request id, which it needs for a retry. */
  options(command?: Command, signal = this.signal): RequestOptions {
    const requestId = requestIdOf(this.request.raw.headers);
    this.reply.header('n3x-request-id', requestId);
    const { caller, timeoutMs } = this;
    const logRequestId = caller.requestId(requestId);
    this.backend.spans?.setRequestId(this.reply.raw, logRequestId);
    return {
      requestId: logRequestId,
      principal: caller.name,
      permit: caller.permit(command),
      timeoutMs,
      signal,
    };
  }

  /** The current applied state of this host. Throws `N3X_NOT_INITIALISED` when there is none. */
  stateNow(): ClusterState & { readonly cluster: Cluster } {
    const state = this.dryRun?.state ?? this.backend.state();
    if (state !== null && hasCluster(state)) return state;
    throw new N3xError(
      'N3X_NOT_INITIALISED',
      this.backend.local().joining ??
        'this host belongs to no cluster yet: create one with `n3xctl cluster init`, or join one with `n3xctl cluster join`',
    );
  }

  /**
   * Returns the state with everything committed so far. A `stale` read gets the current state without waiting. If there
   * is no leader, that state is adjusted to what this host sees itself.
   */
  async stateFor(consistency: 'linearizable' | 'stale'): Promise<ClusterState & { readonly cluster: Cluster }> {
    const now = this.stateNow();
    if (consistency === 'stale') {
      const sight = this.backend.sight();
      const seen = sight === null ? now : stateAsSeen(now, sight);
      return hasCluster(seen) ? seen : now;
    }
    if (this.#maySkipBarrier) {
      this.#maySkipBarrier = false;
      this.#hasReadNewest = true;
      return now;
    }
    await this.backend.readBarrier({ timeoutMs: this.timeoutMs, signal: abortWhenClosed(this.request.raw.socket) });
    this.#hasReadNewest = true;
    this.caller.recheck();
    // While waiting for the barrier, the host may have left its cluster, or its state may have been replaced.
    return this.stateNow();
  }

  /** A list at one index: `items` of a state that is as fresh as the request demands, or of a past one. */
  async list<T>(
    {
      consistency,
      project,
      ...moment
    }: Moment & { consistency: 'linearizable' | 'stale'; project?: string | undefined },
    items: (state: ClusterState) => T[],
  ): Promise<{ items: T[]; index: number; stale: boolean }> {
    let state: ClusterState = await this.stateFor(consistency);
    if (isPast(moment)) {
      state = await pastState(this.backend, () => this.stateNow(), moment, this.signal);
      this.caller.recheck();
      hideFormerProjects(this.caller, state, this.stateNow(), project);
    }
    return { items: items(state), index: state.index, stale: consistency === 'stale' };
  }

  /**
   * Throws if the notes have a harm that the request does not accept. A dry run only records it. Call it after the
   * checks of permissions, and before anything is changed.
   */
  requireConsent(notes: readonly Consequence[]): void {
    const lacking = unaccepted(notes, this.#accepted).filter(({ code }) => isHarm(code));
    if (lacking.length === 0) return;
    if (this.dryRun !== undefined) this.dryRun.consequences.push(...lacking);
    else if (!this.#isRetry()) throw consentRefusal(lacking, this.backend.local().version);
  }

  /** Whether the log has this request already. It then gets its first result, and changes nothing. */
  #isRetry(): boolean {
    return this.stateNow().request(this.caller.requestId(requestIdOf(this.request.raw.headers))) !== undefined;
  }

  /** Finds the harms of a command in the newest state, and requires consent to them. */
  async #judge(command: Command): Promise<void> {
    const state = this.#hasReadNewest ? this.stateNow() : await this.stateFor('linearizable');
    const trial = harmsOf(state, command, this.backend.local().term, Date.now());
    if (trial !== undefined) this.requireConsent(await inSlices(trial, this.signal));
  }

  /**
   * Makes a command take effect, unless it has a harm that the request does not accept. For an unknown name, the error
   * suggests the nearest existing one.
   */
  async command(command: Command): Promise<CommandResult & { ok: true }> {
    if (this.dryRun !== undefined) {
      const state = await this.stateFor('linearizable');
      this.caller.permit(command);
      if (mayHarm(command)) await this.#judge(command);
      return await this.withNameSuggestion(this.dryRun.command(state, command, this.backend.local().term, this.signal));
    }
    this.stateNow();
    let options = this.options(command, abortWhenClosed(this.request.raw.socket));
    for (let attempt = 1; ; attempt++) {
      if (mayHarm(command)) await this.#judge(command);
      try {
        return await this.backend.command(command, options);
      } catch (error) {
        // Retry only if the permit was outdated when the command was applied, because permissions had changed
        // meanwhile.
        const isFinal = attempt === ATTEMPTS_MAX || !(error instanceof N3xError) || !isOutdated(error);
        if (isFinal) throw withSuggestion(this.backend.state(), error);
      }
      options = { ...options, permit: this.caller.permit(command) };
    }
  }

  /** Like {@link command}, for a route that answers only whether something has changed, and at which index. */
  async change(command: Command): Promise<{ changed: boolean; index: number }> {
    const { changed, index } = await this.command(command);
    return { changed, index };
  }

  /**
   * The state including the change at `index`, which another member may have made before this host has seen it. If
   * waiting for it fails, the error says that the change may have taken effect.
   */
  async stateAt(index: number): Promise<ClusterState & { readonly cluster: Cluster }> {
    const now = this.stateNow();
    if (now.index >= index) return now;
    try {
      await this.backend.readBarrier({ timeoutMs: this.timeoutMs, signal: this.signal });
    } catch (cause) {
      if (!(cause instanceof N3xError)) throw cause;
      const message = `the change took effect at index ${index}, but this host could not catch up: ${cause.message}`;
      throw new N3xError(cause.code, message, { details: { outcome: 'unknown', index } });
    }
    return this.stateNow();
  }

  /** Runs `work`. If it rejects because a VM or host does not exist, the error suggests the nearest existing name. */
  async withNameSuggestion<T>(work: Promise<T>): Promise<T> {
    try {
      return await work;
    } catch (error) {
      throw withSuggestion(this.backend.state(), error);
    }
  }
}

/** The request of any slow route, without its input. Work that may take long asks for this, so its route must say so. */
export type SlowCall = Pick<
  Call<SlowOperation>,
  'slow' | 'backend' | 'caller' | 'reply' | 'stateNow' | 'stateFor' | 'timeoutMs' | 'signal'
>;

/** For the Nix that a request starts: it ends when the client leaves, and the client can see its output. */
export function nixContextOf({ signal, reply }: SlowCall): NixCallContext {
  return wantsProgress(reply.raw) ? { signal, log: new ProgressLines(reply.raw) } : { signal };
}

/** Handler of a route that returns one JSON document. */
export type JsonHandler<Id extends OperationId> = (
  call: Call<Id>,
) => RouteResult<Id> | Promise<RouteResult<Id> | BriefResult<Id>>;
/** Handler of a route that writes the response itself. */
export type StreamHandler<Id extends OperationId> = (call: Call<Id>) => Promise<void>;

function hasCluster(state: ClusterState): state is ClusterState & { readonly cluster: Cluster } {
  return state.cluster !== undefined;
}
