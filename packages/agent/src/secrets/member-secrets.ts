/** The entry to a member's secrets. It loads the rest of this folder only when the cluster uses secrets. */
import { describeError } from '@n3x/core/base/errors';
import type { SecretAction, SecretPort } from '@n3x/core/ports/secrets';
import { namesIn } from '../base/files.ts';
import type { Keyring } from './keyring.ts';
import { guestCopiesFolder } from './memory-folder.ts';
import type { Limits, SecretsHost } from './secrets-host.ts';

export class MemberSecrets implements SecretPort {
  readonly #host: SecretsHost;
  #keyring: Promise<Keyring> | undefined;
  readonly #resumed: Promise<unknown>;

  constructor(host: SecretsHost) {
    this.#host = host;
    // The copies of running guests must follow this host's shares, also in a cluster without secrets.
    this.#resumed = namesIn(guestCopiesFolder(host.runDir))
      .then((vms) => (vms.length > 0 ? this.keyring() : undefined))
      .catch((error: unknown) => host.journal.log('warn', 'secrets.delayed', { message: describeError(error) }));
  }

  perform(token: number, action: SecretAction): void {
    void this.keyring().then(({ driver }) => driver.perform(token, action));
  }

  /** The keyring with its driver, loaded on first use. */
  keyring(): Promise<Keyring> {
    this.#keyring ??= import('./keyring.ts').then(({ Keyring }) => new Keyring(this.#host));
    return this.#keyring;
  }

  /**
   * Replaces the host's seal key, if it has one. The old key stays for as long as secrets need it. Rejects with
   * `N3xError`.
   */
  async rotate(limits: Limits): Promise<void> {
    const { shell, hostId } = this.#host;
    if (shell.state.host(hostId)?.sealKeys !== undefined) await (await this.keyring()).rotate(limits);
  }

  /** Stops. Keys and values stay on the host. */
  async stop(): Promise<void> {
    await this.#resumed;
    await (await this.#keyring)?.driver.stop();
  }

  /** Stops, and removes keys and values, for a host that leaves its cluster. */
  async leave(): Promise<void> {
    await this.#resumed;
    await (await this.#keyring)?.driver.forget();
  }
}
