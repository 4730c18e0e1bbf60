/** A member's seal keys at work: it opens secrets, wraps them for others, and changes its keys. */
import { randomUUID } from 'node:crypto';
import { N3xError } from '@n3x/core/base/errors';
import { lockedText } from '@n3x/core/host/vm/secret-gate';
import { SECRETS_PER_COMMAND, type SecretCommand, WRAPS_PER_COMMAND } from '@n3x/core/machine/secret/commands';
import { isLocked, neededKeys, type Reader } from '@n3x/core/machine/secret/readers';
import { SEAL_KEYS_MAX, type Secret, type Wrap } from '@n3x/core/model/secret';
import { KeyedQueue } from '../base/keyed-queue.ts';
import { type AgeKey, newKey, unseal, unwrap, wrap } from './cipher.ts';
import { readSealKeys, writeSealKeys } from './seal-keys.ts';
import type { Limits, SecretsHost } from './secrets-host.ts';

/** The keys of one member. Methods reject with `N3xError`. */
export class Keyring {
  readonly #host: SecretsHost;
  readonly #queue = new KeyedQueue();
  #keys: readonly AgeKey[] | undefined;
  /** The last invalid recipient of each host, so that the journal names it once. */
  readonly #invalid = new Map<number, string>();

  constructor(host: SecretsHost) {
    this.#host = host;
  }

  async #held(): Promise<readonly AgeKey[]> {
    const keys = this.#keys ?? (await readSealKeys(this.#host.dataDir));
    this.#keys ??= keys;
    return this.#keys;
  }

  /** A key is on the disk before the cluster hears of it. Each change adds or drops keys. */
  #change(next: (held: readonly AgeKey[]) => Promise<readonly AgeKey[]>): Promise<void> {
    return this.#queue.run('keys', async () => {
      const held = await this.#held();
      const keys = await next(held);
      if (keys.length !== held.length) await writeSealKeys(this.#host.dataDir, keys);
      this.#keys = keys;
    });
  }

  async #propose(command: SecretCommand, { timeoutMs, signal }: Limits): Promise<void> {
    await this.#host.shell.command(command, { timeoutMs, signal, requestId: `seal.${randomUUID()}` });
  }

  /** Makes the first key, drops keys that open nothing any more, and tells the cluster about the rest. */
  async announce(limits: Limits): Promise<void> {
    const { shell, hostId } = this.#host;
    await this.#change(async (held) => {
      if (held.length === 0) return [await newKey()];
      const needed = neededKeys(
        shell.state,
        hostId,
        held.map(({ recipient }) => recipient),
      );
      return held.filter(({ recipient }) => needed.includes(recipient));
    });
    const sealKeys = (await this.#held()).map(({ recipient }) => recipient);
    if (shell.state.host(hostId)?.sealKeys?.join() === sealKeys.join()) return;
    await this.#propose({ type: 'hostSealKeys', hostId, sealKeys }, limits);
  }

  /** Adds a new key. The old one stays until all its wraps are replaced. */
  async rotate(limits: Limits): Promise<void> {
    await this.announce(limits);
    await this.#change(async (held) => {
      if (held.length < SEAL_KEYS_MAX) return [await newKey(), ...held];
      throw new N3xError(
        'N3X_REFUSED',
        'secrets still need the earlier seal keys of this host: try again when all servers are up',
      );
    });
    await this.announce(limits);
  }

  /** The value of a secret. Rejects with `N3X_REFUSED` when it has no wrap for this host. */
  async open(secret: Secret): Promise<Buffer> {
    const dataKey = await unwrap(secret, await this.#held());
    if (dataKey !== undefined) return unseal(secret, dataKey);
    const { name } = secret;
    const waits = `this host cannot read secret ${name} yet: try again, or ask a host that \`n3xctl secret show ${name}\` lists`;
    throw new N3xError('N3X_REFUSED', isLocked(this.#host.shell.state, secret) ? lockedText(name) : waits, {
      details: { name },
    });
  }

  /** Wraps a data key for as many readers as fit into a command, this host first. */
  async wrapFor(dataKey: Uint8Array, readers: readonly Reader[]): Promise<Wrap[]> {
    const own = ({ hostId }: Reader): number => Number(hostId === this.#host.hostId);
    const wraps: Wrap[] = [];
    for (const reader of readers.toSorted((a, b) => own(b) - own(a)).slice(0, WRAPS_PER_COMMAND)) {
      const key = await wrap(dataKey, reader.recipient);
      if (key !== undefined) wraps.push({ ...reader, key });
      else {
        this.#invalid.set(reader.hostId, reader.recipient);
        this.#host.journal.log('warn', 'secrets.invalidRecipient', reader);
      }
    }
    return wraps;
  }

  /** Whether a wrap for this reader can be made, as far as this host knows. */
  isValid({ hostId, recipient }: Reader): boolean {
    return this.#invalid.get(hostId) !== recipient;
  }

  /** Makes and proposes wraps. It opens the secrets with `keys`, or else with this host's own. */
  async share(
    work: readonly { secret: Secret; missing: readonly Reader[] }[],
    limits: Limits,
    keys?: readonly AgeKey[],
  ): Promise<void> {
    for (let at = 0; at < work.length; at += SECRETS_PER_COMMAND) {
      const secrets: SecretCommand<'secretWrap'>['secrets'] = [];
      for (const { secret, missing } of work.slice(at, at + SECRETS_PER_COMMAND)) {
        const dataKey = await unwrap(secret, keys ?? (await this.#held()));
        if (dataKey === undefined) continue;
        secrets.push({ name: secret.name, valueIndex: secret.valueIndex, wraps: await this.wrapFor(dataKey, missing) });
      }
      if (secrets.length > 0) await this.#propose({ type: 'secretWrap', secrets }, limits);
    }
  }
}
