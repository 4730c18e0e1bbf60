/**
 * Implements the secrets port: manages a host's seal keys, decrypts secrets with them, and keeps the plain values in
 * in-memory folders.
 *
 * Each secret has a data key. A wrap is that key, encrypted for one recipient (public key). A secret's `valueIndex` is
 * the log index at which it got its value.
 */
import { describeError, N3xError } from '@n3x/core/base/errors';
import type { Secret } from '@n3x/core/model/secret/secret';
import { SECRETS_MAX } from '@n3x/core/model/secret/secret-limits';
import { localName } from '@n3x/core/model/vm/vm-name';
import type { JournalPort } from '@n3x/core/ports/journal';
import type {
  FoundSecrets,
  ReadOrder,
  SecretAction,
  SecretInput,
  SecretOutcome,
  SecretPort,
  SourcesRead,
  Wrapped,
} from '@n3x/core/ports/secrets';
import { KeyedQueue } from '../base/keyed-queue.ts';
import { findOwner } from '../base/owner.ts';
import { Watcher } from '../base/watcher.ts';
import { readSources, unpack } from './carried-files.ts';
import { type AgeKey, newKey, unseal, unwrap, wrapAll } from './cipher.ts';
import { secretsDisk } from './disk.ts';
import { type CarriedValue, GuestCopies } from './guest-copies.ts';
import { removeValues, type ValueFolders, valueFolders } from './memory-folder.ts';
import { readSealKeys, writeSealKeys } from './seal-keys.ts';
import { SourceWatch } from './source-watch.ts';

/** Time in ms between two polls for files that somebody else has removed. A host without files has none. */
const POLL_MS = 5_000;

/** The driver's directories, and the callback by which it sends inputs to the loop. */
export interface SecretDriverOptions {
  readonly dataDir: string;
  /** The directory of the socket. */
  readonly runDir: string;
  readonly journal: Pick<JournalPort, 'log'>;
  readonly tell: (input: SecretInput) => void;
}

/** Works on all items, also after a failure. Returns the first failure. */
async function tryEach<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<string | undefined> {
  let failure: string | undefined;
  for (const item of items) {
    await work(item).catch((error: unknown) => {
      failure ??= describeError(error);
    });
  }
  return failure;
}

/** The driver of one member. */
export class SecretDriver implements SecretPort {
  readonly copies: GuestCopies;
  readonly #options: SecretDriverOptions;
  /** The watches of the sources that this host has read, by the uid of their VM. */
  readonly #sourceWatches = new Map<string, SourceWatch>();
  readonly #folders: ValueFolders;
  readonly #queue = new KeyedQueue();
  readonly #watcher: Watcher<FoundSecrets>;
  /** The `valueIndex` of the value in each file that this process has written, by the secret's name. */
  readonly #written = new Map<string, number>();
  /** The files whose last change has failed. */
  readonly #problems = new Map<string, { readonly valueIndex: number | undefined; readonly text: string }>();
  #keys: readonly AgeKey[] | undefined;
  #isWatching = false;
  /** Whether the last look has succeeded, and found nothing. */
  #isEmpty = false;
  /** How many changes of the keys have begun. */
  keyChanges = 0;
  /** The last change of the keys that has failed, with its number. */
  keyFailure: { readonly change: number; readonly error: unknown } | undefined;

  constructor(options: SecretDriverOptions) {
    this.#options = options;
    this.#folders = valueFolders(options.runDir);
    this.copies = new GuestCopies(options.runDir, options.journal);
    this.#watcher = new Watcher({
      pollMs: () => (this.#isEmpty ? Number.POSITIVE_INFINITY : POLL_MS),
      inspect: () =>
        this.#inspect().catch((error: unknown) => {
          // Report what is known even so. Otherwise the reconciler would repeat each action whose effect it does not
          // see, and keep creating keys.
          this.#watcher.report(this.#observation([...this.#written.keys()], []));
          throw error;
        }),
      report: (found) => options.tell({ type: 'secretsObserved', found }),
      onError: (error) => options.journal.log('warn', 'secrets.delayed', { message: describeError(error) }),
    });
  }

  perform(token: number, action: SecretAction): void {
    if (this.#watcher.isStopped) return;
    if (!this.#isWatching) void this.#watcher.start();
    this.#isWatching = true;
    void this.#runAction(action)
      .catch((error: unknown) => ({ failure: describeError(error) }))
      .then(async (outcome) => {
        await this.#watcher.observe();
        if (!this.#watcher.isStopped) this.#options.tell({ type: 'secretDone', token, outcome });
      });
  }

  async #runAction(action: SecretAction): Promise<SecretOutcome> {
    switch (action.type) {
      // Nothing to do, because every action is followed by an observation.
      case 'look':
        return {};
      case 'readKeys':
        await this.#loadKeys();
        return {};
      case 'addKey':
        await this.#changeKeys(async (held) => [await newKey(), ...held]);
        return {};
      case 'dropKeys':
        await this.#changeKeys(async (held) => held.filter(({ recipient }) => !action.recipients.includes(recipient)));
        return {};
      case 'wrap': {
        const wrapped: Wrapped[] = [];
        const failure = await tryEach(action.orders, async ({ secret, missing }) => {
          const wraps = await wrapAll(await this.#dataKey(secret), missing);
          wrapped.push({ name: secret.name, valueIndex: secret.valueIndex, wraps });
        });
        return { failure, wrapped };
      }
      case 'writeFiles':
        return {
          failure: await this.#queue.run('files', () => tryEach(action.secrets, (one) => this.#writeFile(one))),
        };
      case 'removeFiles':
        return { failure: await this.#queue.run('files', () => tryEach(action.names, (one) => this.#removeFile(one))) };
      case 'removeDisks':
        await this.removeDisks(action.names);
        return {};
      case 'readSources':
        return { read: await this.#queue.run('sources', () => this.#readSources(action.order)) };
      case 'renewCopy':
        await this.copies.renew(action.name, await this.openCarried(action.secret));
        return {};
      case 'removeCopies':
        return { failure: await tryEach(action.names, (name) => this.copies.remove(name)) };
    }
  }

  async #readSources(order: ReadOrder): Promise<SourcesRead> {
    const { uid, previous, ownUids } = order;
    for (const [other, watch] of this.#sourceWatches) {
      if (ownUids.includes(other)) continue;
      watch.clear();
      this.#sourceWatches.delete(other);
    }
    const watch =
      this.#sourceWatches.get(uid) ?? new SourceWatch(() => this.#options.tell({ type: 'secretSourcesChanged', uid }));
    this.#sourceWatches.set(uid, watch);
    return await readSources(order, previous && (await this.open(previous)), watch);
  }

  /** The files in the secret of a VM. Rejects like {@link open}. */
  async openCarried(secret: Secret): Promise<CarriedValue> {
    return { valueIndex: secret.valueIndex, files: unpack(await this.open(secret)) };
  }

  /** Tells the loop what the host has now. */
  observe(): Promise<void> {
    return this.#watcher.observe();
  }

  async #inspect(): Promise<FoundSecrets> {
    this.#isEmpty = false;
    const files = await this.#queue.run('files', async () => {
      const names = await this.#folders.files.names();
      const present = new Set(names);
      for (const name of this.#written.keys()) if (!present.has(name)) this.#written.delete(name);
      return names;
    });
    const disks = await this.#queue.run('disks', () => this.#folders.disks.names());
    const copies = await this.copies.carried();
    this.#isEmpty = files.length + disks.length + copies.length === 0;
    return { ...this.#observation(files, disks), ...(copies.length > 0 && { copies }) };
  }

  #observation(names: readonly string[], disks: readonly string[]): FoundSecrets {
    const files = names.map((name) => ({ name, valueIndex: this.#written.get(name) }));
    return { keys: this.#keys?.map(({ recipient }) => recipient), files, disks };
  }

  /** The host's seal keys, read from their file on first use. */
  async #loadKeys(): Promise<readonly AgeKey[]> {
    const keys = this.#keys ?? (await readSealKeys(this.#options.dataDir));
    this.#keys ??= keys;
    return this.#keys;
  }

  #changeKeys(next: (held: readonly AgeKey[]) => Promise<readonly AgeKey[]>): Promise<void> {
    return this.#queue.run('keys', async () => {
      const change = ++this.keyChanges;
      try {
        const keys = await next(await this.#loadKeys());
        await writeSealKeys(this.#options.dataDir, keys);
        this.#keys = keys;
      } catch (error) {
        this.keyFailure = { change, error };
        throw error;
      }
    });
  }

  /** The recipients of its keys, newest first. Rejects with `N3X_STORAGE` or `N3X_CORRUPT`. */
  async recipients(): Promise<string[]> {
    return (await this.#loadKeys()).map(({ recipient }) => recipient);
  }

  async #dataKey(secret: Secret): Promise<Uint8Array> {
    const dataKey = await unwrap(secret, await this.#loadKeys());
    if (dataKey !== undefined) return dataKey;
    const { name } = secret;
    const message = `this host cannot read secret ${name} yet: try again, or ask a host that \`n3xctl secret show ${name}\` lists`;
    throw new N3xError('N3X_REFUSED', message, { details: { name } });
  }

  /** The value of a secret. Rejects with `N3X_REFUSED` when it has no wrap for this host. */
  async open(secret: Secret): Promise<Buffer> {
    return unseal(secret, await this.#dataKey(secret));
  }

  #writeFile(secret: Secret): Promise<void> {
    const { name, valueIndex } = secret;
    return this.#trackProblem(name, valueIndex, async () => {
      await this.#folders.files.write(name, await this.open(secret));
      this.#written.set(name, valueIndex);
    });
  }

  #removeFile(name: string): Promise<void> {
    return this.#trackProblem(name, undefined, async () => {
      await this.#folders.files.keepOnly((other) => other !== name);
      this.#written.delete(name);
    });
  }

  /** Runs `work` on a secret's file, and records or clears the problem that {@link problem} returns. */
  async #trackProblem(name: string, valueIndex: number | undefined, work: () => Promise<void>): Promise<void> {
    try {
      await work();
      this.#problems.delete(name);
    } catch (error) {
      if (this.#problems.size > SECRETS_MAX) this.#problems.clear();
      this.#problems.set(name, { valueIndex, text: describeError(error) });
      throw error;
    }
  }

  /** Why the file did not get this value, or without `valueIndex`, why it was not removed. Empty if nothing failed. */
  problem(name: string, valueIndex?: number): string {
    const problem = this.#problems.get(name);
    return problem !== undefined && problem.valueIndex === valueIndex ? problem.text : '';
  }

  /** Whether the host has a file of this secret, with any value. */
  hasFile(name: string): Promise<boolean> {
    return this.#folders.files.has(name);
  }

  /** Whether the host's file has this value. */
  isWritten({ name, valueIndex }: Secret): boolean {
    return this.#written.get(name) === valueIndex;
  }

  /** Writes the disk of a VM, and returns its path. Rejects like {@link open}, or with an error of the file system. */
  async writeDisk(vm: string, secrets: readonly Secret[]): Promise<string> {
    const path = await this.#queue.run('disks', async () => {
      const files = new Map<string, Buffer>();
      for (const secret of secrets) files.set(localName(secret.name), await this.open(secret));
      return await this.#folders.disks.write(vm, await secretsDisk(files), await findOwner());
    });
    await this.#watcher.observe();
    return path;
  }

  /** Removes the disks of these VMs. */
  async removeDisks(vms: readonly string[]): Promise<void> {
    await this.#queue.run('disks', () => this.#folders.disks.keepOnly((name) => !vms.includes(name)));
  }

  /** Takes no more actions, and waits for its writes. All files stay. */
  async stop(): Promise<void> {
    await this.#watcher.stop();
    await this.#queue.idle();
    for (const watch of this.#sourceWatches.values()) watch.clear();
    await this.copies.stop();
  }

  /** Stops, and removes the host's values and keys. */
  async forget(): Promise<void> {
    await this.stop();
    await this.copies.forget();
    await removeValues(this.#options.runDir);
    await writeSealKeys(this.#options.dataDir, []);
  }
}
