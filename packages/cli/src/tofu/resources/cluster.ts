/**
 * The connection and the cached lists that all resources of one tofu run share. tofu asks about each object separately,
 * so each list is read once and cached.
 */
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

/**
 * Time in ms between two checks of a wait. Ten waits together stay below the rate limit of a key. `clearCacheIfOld` also
 * keeps lists that are younger than this.
 */
const PAUSE_MS = 500;

/** One cluster. All its reads are linearizable. */
export class Cluster {
  readonly context: Context;
  readonly options: ClusterOptions;
  readonly exported = this.#cached(() => this.context.call('exportObjects'));
  readonly vms = this.#cached(() => this.context.call('listVms'));
  readonly sets = this.#cached(() => this.context.call('listSets'));
  readonly images = this.#cached(() => this.context.call('listImages'));
  readonly volumes = this.#cached(() => this.context.call('listVolumes'));
  readonly secrets = this.#cached(() => this.context.call('listSecrets'));
  readonly targets = this.#cached(() => this.context.call('listBackupTargets'));
  /** The states that tofu has loaded and not yet destroyed, by kind and name. */
  readonly states = new Map<string, Values>();
  /** The objects that this run has planned to create, by the same keys. */
  readonly coming = new Set<string>();
  #cacheVersion = 0;
  #clearedAtMs = performance.now();
  #id: Promise<string> | undefined;

  constructor(context: Context, options: ClusterOptions) {
    this.context = context;
    this.options = options;
  }

  /** Wraps `read` so that its answer is cached until the next `clearCache`. */
  #cached<T>(read: () => Promise<T>): () => Promise<T> {
    let last: { readonly changes: number; readonly answer: Promise<T> } | undefined;
    return () => {
      if (last?.changes !== this.#cacheVersion) last = { changes: this.#cacheVersion, answer: read() };
      return last.answer;
    };
  }

  /** Drops the cached lists, because they may be out of date. */
  clearCache(): void {
    this.#cacheVersion += 1;
    this.#clearedAtMs = performance.now();
  }

  /** Drops the cached lists unless they are recent, so that concurrent calls still share them. */
  clearCacheIfOld(): void {
    if (performance.now() - this.#clearedAtMs >= PAUSE_MS) this.clearCache();
  }

  /**
   * Returns the cluster's id. Rejects if `stored`, the id in the state, is that of a different cluster. In the wrong
   * cluster, objects would seem gone, or unrelated objects with the same names would be deleted.
   */
  async checkedClusterId(stored: unknown): Promise<string> {
    this.#id ??= this.context.call('whoami').then(({ cluster }) => cluster.id);
    const id = await this.#id;
    if (stored === undefined || stored === id || stored === this.options.formerClusterId) return id;
    const hint = `choose the right context, or after a recovery give the provider former_cluster_id = "${stored}"`;
    throw new N3xError(ERROR_CODES.conflict, `the state belongs to another cluster than ${id}: ${hint}`);
  }

  /**
   * Rejects unless the caller may list this kind in the project. Only then does absence from a list mean that an object
   * is gone.
   */
  async assertMayList(kind: string, project: string): Promise<void> {
    const { allowed, message } = await this.context.call('can', { query: { action: `${kind}.list`, project } });
    if (!allowed) throw new N3xError(ERROR_CODES.forbidden, message);
  }

  /** The deadline of a wait that begins now. */
  deadline(): Deadline {
    return new Deadline(this.options.waitSeconds * 1000);
  }

  /** Waits for a condition. Rejects as {@link poll} does. */
  async until(waitStatus: WaitStatus, condition: () => Promise<boolean>): Promise<void> {
    await poll(this.context, {
      deadline: this.deadline(),
      check: async () => (await condition()) || undefined,
      onRetry: (text) => this.context.note(text),
      waitStatus: () => waitStatus,
      pauseMs: PAUSE_MS,
    });
  }
}
