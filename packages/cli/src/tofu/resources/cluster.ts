/** The cluster as the resources of one run share it. tofu asks about each object alone, so lists are read only once. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import type { WaitStatus } from '../../wait/early-end.ts';
import { poll } from '../../wait/poll.ts';
import type { Values } from '../values/paths.ts';

/** Settings of the provider. */
export interface ClusterOptions {
  /** Whether a change waits until its guests are ready. */
  readonly wait: boolean;
  readonly waitSeconds: number;
  /** The state may also come from the cluster with this id. */
  readonly formerClusterId?: string | undefined;
}

/** Time in ms between two checks. Ten waits together stay below the rate limit of a key. */
const PAUSE_MS = 500;

/** One cluster. All its reads are linearizable. */
export class Cluster {
  readonly context: Context;
  readonly options: ClusterOptions;
  readonly exported = this.#shared(() => this.context.call('exportObjects'));
  readonly vms = this.#shared(() => this.context.call('listVms'));
  readonly sets = this.#shared(() => this.context.call('listSets'));
  readonly images = this.#shared(() => this.context.call('listImages'));
  readonly volumes = this.#shared(() => this.context.call('listVolumes'));
  readonly secrets = this.#shared(() => this.context.call('listSecrets'));
  /** The states that tofu has loaded and not yet destroyed, by kind and name. */
  readonly states = new Map<string, Values>();
  /** The objects that this run has planned to create, by the same keys. */
  readonly coming = new Set<string>();
  #changes = 0;
  #forgottenAtMs = performance.now();
  #id: Promise<string> | undefined;

  constructor(context: Context, options: ClusterOptions) {
    this.context = context;
    this.options = options;
  }

  #shared<T>(read: () => Promise<T>): () => Promise<T> {
    let last: { readonly changes: number; readonly answer: Promise<T> } | undefined;
    return () => {
      if (last?.changes !== this.#changes) last = { changes: this.#changes, answer: read() };
      return last.answer;
    };
  }

  /** Drops the lists, because they may be out of date. */
  forget(): void {
    this.#changes += 1;
    this.#forgottenAtMs = performance.now();
  }

  /** Drops the lists unless they are recent. So calls at the same time still share them. */
  forgetOld(): void {
    if (performance.now() - this.#forgottenAtMs >= PAUSE_MS) this.forget();
  }

  /** Its id. Rejects if the state has another one: there, objects would seem gone, or namesakes would be deleted. */
  async identify(stored: unknown): Promise<string> {
    this.#id ??= this.context.call('whoami').then(({ cluster }) => cluster.id);
    const id = await this.#id;
    if (stored === undefined || stored === id || stored === this.options.formerClusterId) return id;
    const wayOut = `choose the right context, or after a recovery give the provider former_cluster_id = "${stored}"`;
    throw new N3xError(ERROR_CODES.conflict, `the state belongs to another cluster than ${id}: ${wayOut}`);
  }

  /** Rejects unless lists show this kind to the caller. Only then is a missing object gone. */
  async requireSight(kind: string, project: string): Promise<void> {
    const { allowed, message } = await this.context.call('can', { query: { action: `${kind}.list`, project } });
    if (!allowed) throw new N3xError(ERROR_CODES.forbidden, message);
  }

  /** The deadline of a wait that begins now. */
  deadline(): Deadline {
    return new Deadline(this.options.waitSeconds * 1000);
  }

  /** Waits for a condition. Rejects as {@link poll} does. */
  async until(waitStatus: WaitStatus, holds: () => Promise<boolean>): Promise<void> {
    await poll(this.context, {
      deadline: this.deadline(),
      check: async () => (await holds()) || undefined,
      onRetry: (text) => this.context.note(text),
      waitStatus: () => waitStatus,
      pauseMs: PAUSE_MS,
    });
  }
}
