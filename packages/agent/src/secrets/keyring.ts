/**
 * Gives API requests and VM starts access to a member's secrets. Plain values and recovery keys never enter the loop. A
 * wrap is a secret's data key, encrypted for one reader.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { N3xError } from '@n3x/core/base/errors';
import { firstReaders, isAnnounced } from '@n3x/core/host/secrets/reconcile';
import { lockedText } from '@n3x/core/host/vm/secret-blocker';
import { carriedSecret } from '@n3x/core/machine/secret/carried';
import { SECRETS_PER_COMMAND } from '@n3x/core/machine/secret/commands';
import { isLocked, type Reader } from '@n3x/core/machine/secret/readers';
import { secretsOf } from '@n3x/core/machine/secret/uses';
import type { SecretSource } from '@n3x/core/model/secret/carried';
import { SEAL_KEYS_MAX, type Secret, type Wrap } from '@n3x/core/model/secret/secret';
import type { DriverVm } from '@n3x/core/ports/driver';
import type { WrapOrder, Wrapped } from '@n3x/core/ports/secrets';
import type { CarriedFile } from './carried-files.ts';
import { type AgeKey, unwrap, wrapAll } from './cipher.ts';
import { isEmpty } from './file-tree.ts';
import { type GuestCopy, hasSource } from './guest-copies.ts';
import { SecretDriver } from './secret-driver.ts';
import type { Limits, SecretsHost } from './secrets-host.ts';

/** Time in ms between two polls of a key that a request waits for. */
const POLL_MS = 20;
/** Part of a request's time limit for which it waits for a key. Its answer must arrive before its client gives up. */
const KEY_WAIT_SHARE = 0.8;

/** The keys of one member. Methods reject with `N3xError`. */
export class Keyring {
  readonly driver: SecretDriver;
  readonly #host: SecretsHost;

  constructor(host: SecretsHost) {
    this.#host = host;
    this.driver = new SecretDriver({ ...host, tell: (input) => host.shell.handle(input) });
  }

  /** Waits until the host has a key, and the cluster knows it. */
  async announce(limits: Limits): Promise<void> {
    await this.#awaitSealKey(undefined, limits);
  }

  /** Waits until the cluster knows a new key. The old one stays until all its wraps are replaced. */
  async rotate(limits: Limits): Promise<void> {
    await this.#awaitSealKey((await this.driver.recipients())[0], limits);
  }

  /** Asks the loop for a seal key other than `replaces`, and waits until the cluster knows it. */
  async #awaitSealKey(replaces: string | undefined, { timeoutMs, signal }: Limits): Promise<void> {
    const { shell, hostId } = this.#host;
    const deadline = performance.now() + timeoutMs * KEY_WAIT_SHARE;
    const { keyChanges } = this.driver;
    shell.handle({ type: 'sealKeyWanted', replaces });
    for (;;) {
      const keys = await this.driver.recipients();
      if (keys[0] !== replaces && isAnnounced(shell.state.host(hostId), keys)) return;
      const { keyFailure } = this.driver;
      // Fail only for a change of the keys that began after this request.
      if (keyFailure !== undefined && keyFailure.change > keyChanges) throw keyFailure.error;
      const leftMs = deadline - performance.now();
      if (leftMs <= 0) throw sealKeyTimeout(keys[0] === replaces && keys.length >= SEAL_KEYS_MAX);
      // This rejects without a quorum, when the client has gone, and when n3xd stops.
      await shell.readBarrier({
        timeoutMs: leftMs + timeoutMs * (1 - KEY_WAIT_SHARE),
        signal: AbortSignal.any([signal]),
      });
      await sleep(POLL_MS);
    }
  }

  /** The value of a secret. Rejects with `N3X_REFUSED` when it has no wrap for this host. */
  async open(secret: Secret): Promise<Buffer> {
    try {
      return await this.driver.open(secret);
    } catch (error) {
      const hasNoWrap = error instanceof N3xError && error.code === 'N3X_REFUSED';
      if (!hasNoWrap || !isLocked(this.#host.shell.state, secret)) throw error;
      throw new N3xError('N3X_REFUSED', lockedText(secret.name), { details: { name: secret.name } });
    }
  }

  /** Wraps a data key for as many readers as fit into a command. */
  wrapFor(dataKey: Uint8Array, readers: readonly Reader[]): Promise<Wrap[]> {
    return wrapAll(dataKey, firstReaders(this.#host.hostId, readers));
  }

  /**
   * Unwraps the data keys of secrets with a user's keys, wraps them for the readers that lack a wrap, and commits the
   * new wraps.
   */
  async share(orders: readonly WrapOrder[], { timeoutMs, signal }: Limits, keys: readonly AgeKey[]): Promise<void> {
    for (let at = 0; at < orders.length; at += SECRETS_PER_COMMAND) {
      const secrets: Wrapped[] = [];
      for (const { secret, missing } of orders.slice(at, at + SECRETS_PER_COMMAND)) {
        const dataKey = await unwrap(secret, keys);
        if (dataKey === undefined) continue;
        secrets.push({ name: secret.name, valueIndex: secret.valueIndex, wraps: await this.wrapFor(dataKey, missing) });
      }
      const options = { timeoutMs, signal, requestId: `seal.${randomUUID()}` };
      if (secrets.length > 0) await this.#host.shell.command({ type: 'secretWrap', secrets }, options);
    }
  }

  /** Writes the disk of a VM with the newest values, and returns its path. */
  async writeDisk(vm: Pick<DriverVm, 'name' | 'spec'>): Promise<string> {
    const secrets = secretsOf(vm.name, vm.spec).map((name) => {
      const secret = this.#host.shell.state.table('secret').get(name);
      if (secret === undefined) throw new N3xError('N3X_NOT_FOUND', `secret ${name} does not exist any more`);
      return secret;
    });
    return await this.driver.writeDisk(vm.name, secrets);
  }

  /**
   * Writes the copies that a guest gets in place of these sources, and returns them. The host that has read the carried
   * files uses its own, as long as it has them.
   */
  async writeCopies(
    { name, uid }: Pick<DriverVm, 'name' | 'uid'>,
    sources: readonly SecretSource[],
  ): Promise<GuestCopy[]> {
    const { shell, hostId } = this.#host;
    const secret = carriedSecret(shell.state, { uid });
    const { carried } = shell.state.vm(name) ?? {};
    const wanted = new Set<string>();
    for (const source of sources.filter(({ path }) => carried?.paths.includes(path)))
      if (carried?.hostId !== hostId || !(await hasSource(source))) wanted.add(source.path);
    const all = secret === undefined || wanted.size === 0 ? undefined : await this.driver.openCarried(secret);
    // An empty share of its own host stays that one, so that the guest's first writes last.
    const isUsed = ({ path, tree }: CarriedFile) => wanted.has(path) && (carried?.hostId !== hostId || !isEmpty(tree));
    const copies = await this.driver.copies.write(name, sources, all && { ...all, files: all.files.filter(isUsed) });
    if (all !== undefined) await this.driver.observe();
    return copies;
  }

  /** Removes the copies of a guest. */
  removeCopies(vm: string): Promise<void> {
    return this.driver.copies.remove(vm);
  }

  /** Removes the disk of a VM. */
  removeDisk(vm: string): Promise<void> {
    return this.driver.removeDisks([vm]);
  }
}

/** The error for a seal key that did not arrive in time. `isFull`: the host already has the maximum number of keys. */
function sealKeyTimeout(isFull: boolean): N3xError {
  if (isFull) {
    const message = 'secrets still need the earlier seal keys of this host: try again when all servers are up';
    return new N3xError('N3X_REFUSED', message);
  }
  const message = 'timed out before the cluster knew the seal key of this host; the request had no effect';
  return new N3xError('N3X_TIMEOUT', message, { details: { outcome: 'none' } });
}
