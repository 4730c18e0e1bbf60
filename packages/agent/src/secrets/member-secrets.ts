/** The entry to a member's secrets. It loads the rest of this folder only when the cluster uses secrets. */
import type { Keeper } from './keeper.ts';
import type { Limits, SecretsHost } from './secrets-host.ts';

/** Kinds whose changes can change the readers of a secret. */
const KINDS: ReadonlySet<string> = new Set(['secret', 'vm', 'host', 'cluster']);

/** The secrets of one member. */
export class MemberSecrets {
  readonly #host: SecretsHost;
  #keeper: Promise<Keeper> | undefined;
  #unsubscribe: (() => void) | undefined;

  constructor(host: SecretsHost) {
    this.#host = host;
  }

  /** Starts to follow the state. */
  start(): void {
    const look = (): void => {
      if (this.#hasKey || this.#host.shell.state.table('secret').size > 0)
        void this.keeper().then((keeper) => keeper.wake());
    };
    this.#unsubscribe = this.#host.shell.subscribe({
      changed: (changes) => {
        if (changes.some(({ kind }) => KINDS.has(kind))) look();
      },
      reset: look,
    });
    look();
  }

  get #hasKey(): boolean {
    return this.#host.shell.state.host(this.#host.hostId)?.sealKeys !== undefined;
  }

  /** The keeper, loaded on first use. */
  keeper(): Promise<Keeper> {
    this.#keeper ??= import('./keeper.ts').then(({ Keeper }) => new Keeper(this.#host));
    return this.#keeper;
  }

  /** Replaces the host's seal key, with overlap. Returns false if the host has none. Rejects with `N3xError`. */
  async rotate(limits: Limits): Promise<boolean> {
    if (!this.#hasKey) return false;
    await (await this.keeper()).keyring.rotate(limits);
    return true;
  }

  /** Stops. Keys and values stay on the host. */
  async stop(): Promise<void> {
    this.#unsubscribe?.();
    await (await this.#keeper)?.stop();
  }

  /** Stops, and removes keys and values, for a host that leaves its cluster. */
  async leave(): Promise<void> {
    await this.stop();
    await (await this.#keeper)?.forget();
  }
}
