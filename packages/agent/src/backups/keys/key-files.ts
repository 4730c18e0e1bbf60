/**
 * Gives restic the key and the login that the cluster holds for a target. restic and ssh read them from files, which are
 * in memory and exist only for a while after their last use.
 */
import { createHmac, randomBytes } from 'node:crypto';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { canOpen, hostsAtWork, isLocked } from '@n3x/core/machine/secret/readers';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { TARGET_PARTS, type TargetPart } from '@n3x/core/model/backup/backup-target';
import type { Secret } from '@n3x/core/model/secret/secret';
import type { JournalPort } from '@n3x/core/ports/journal';
import { KeyedQueue } from '../../base/keyed-queue.ts';
import { pause } from '../../base/waiting.ts';
import { type MemoryFolder, valueFolders } from '../../secrets/memory-folder.ts';
import { decodeKeys, type TargetValues } from './stored-keys.ts';
import type { Target } from './target.ts';

/** Time in ms for which a file stays after its last use. The programs read it when they start. */
const KEPT_MS = 120_000;
/** Time limit in ms for a server to give this host a target's secret, and the time between two looks at the state. */
const WRAP_WAIT_MS = 60_000;
const POLL_MS = 100;

export interface KeyFilesOptions {
  readonly hostId: number;
  /** The directory of the socket. */
  readonly runDir: string;
  readonly journal: Pick<JournalPort, 'log'>;
  state(): ClusterState;
  open(secret: Secret): Promise<Buffer>;
}

/** The parts that a host takes from the cluster, and not from a file. An agent gets no file with a private part. */
export function heldParts({ settings, keys }: Target, isAgent: boolean): TargetPart[] {
  const own = keys?.own.filter((part) => settings[`${part}File`] === undefined) ?? [];
  return isAgent ? [...own, ...(keys?.copied.map(({ part }) => part) ?? [])] : own;
}

/** The error for a target whose secret no server can open. */
export function lockedKeysError(name: string): N3xError {
  const wayOut = `give the recovery key to \`n3xctl secret unlock\`, or the key and the login to \`n3xctl backup target set ${name}\``;
  return new N3xError('N3X_REFUSED', `no server can read the keys of backup target ${name}: ${wayOut}`);
}

/** The files of one member. */
export class KeyFiles {
  readonly #options: KeyFilesOptions;
  readonly #folder: MemoryFolder;
  readonly #queue = new KeyedQueue();
  /** Makes the names of the files, which say nothing about their content. */
  readonly #salt = randomBytes(16);
  /** The timer that removes each file, by its name. */
  readonly #timers = new Map<string, NodeJS.Timeout>();

  constructor(options: KeyFilesOptions) {
    this.#options = options;
    this.#folder = valueFolders(options.runDir).targets;
  }

  /** The target as the cluster has it now. A long job may have begun before a rotation. */
  current(target: Target): Target {
    const known = this.#options.state().table('backuptarget').get(target.name);
    return target.values === undefined && known?.settings.repository === target.settings.repository ? known : target;
  }

  /** Writes the values, and returns the target with their files. Rejects with `N3xError`, or with the signal's reason. */
  async withFiles(target: Target, signal: AbortSignal): Promise<Target> {
    const values = target.values ?? (await this.#heldValues(target, signal));
    const settings = { ...target.settings };
    for (const part of TARGET_PARTS) {
      const value = values[part];
      if (value !== undefined) settings[`${part}File`] = await this.fileWith(value);
    }
    return { name: target.name, settings };
  }

  /** Returns the path of a file with this content. */
  fileWith(value: Buffer): Promise<string> {
    const name = createHmac('sha256', this.#salt).update(value).digest('hex').slice(0, 32);
    clearTimeout(this.#timers.get(name));
    const remove = (): void => {
      this.#timers.delete(name);
      void this.sweep();
    };
    this.#timers.set(name, setTimeout(remove, KEPT_MS).unref());
    return this.#queue.run('files', () => this.#folder.write(name, value));
  }

  /** Removes the files that are not in use, also those of an earlier n3xd. Failures are only logged. */
  async sweep(): Promise<void> {
    await this.#queue
      .run('files', () => this.#folder.keepOnly((name) => this.#timers.has(name)))
      .catch((error: unknown) =>
        this.#options.journal.log('warn', 'backup.sweepFailed', { error: describeError(error) }),
      );
  }

  /** Removes all files. */
  async stop(): Promise<void> {
    for (const timer of this.#timers.values()) clearTimeout(timer);
    this.#timers.clear();
    await this.sweep();
  }

  async #heldValues(asked: Target, signal: AbortSignal): Promise<TargetValues> {
    const { hostId, open } = this.#options;
    const dueMs = performance.now() + WRAP_WAIT_MS;
    for (let target = asked; ; target = this.current(target)) {
      const state = this.#options.state();
      const host = state.host(hostId);
      const isAgent = host?.settings.role === 'agent';
      const parts = heldParts(target, isAgent);
      if (host === undefined || parts.length === 0) return {};
      const secret = state.table('secret').get(isAgent ? target.keys?.forAgents : target.keys?.secret);
      if (secret !== undefined && canOpen(host, secret)) {
        const { values } = decodeKeys(await open(secret));
        return Object.fromEntries(parts.map((part) => [part, values[part]]));
      }
      if (secret !== undefined && isLocked(state, secret)) throw lockedKeysError(target.name);
      if (isAgent && !hostsAtWork(state, target.name).includes(hostId)) {
        const message = `agent host ${host.name} opens backup target ${target.name} only for its own jobs: run this on a server`;
        throw new N3xError('N3X_FORBIDDEN', message);
      }
      if (performance.now() > dueMs) {
        const message = `no server has given host ${host.name} the login for backup target ${target.name}: see \`n3xctl cluster status\``;
        throw new N3xError('N3X_REFUSED', message);
      }
      await pause(POLL_MS, signal);
      signal.throwIfAborted();
    }
  }
}
