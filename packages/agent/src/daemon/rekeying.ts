/**
 * Replaces this host's keys when the cluster asks for it. The peer key, which identifies the host to the others, is
 * replaced last. Each step follows from the host's record and from its data directory, so n3xd may end at any moment,
 * and the next one continues.
 */

import { createHash, randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { type BackoffLimits, backoffDelay } from '@n3x/core/base/backoff';
import { describeError } from '@n3x/core/base/errors';
import type { Host } from '@n3x/core/model/host/host';
import type { JournalPort } from '@n3x/core/ports/journal';
import { readFile } from '../base/disk.ts';
import { hasCode } from '../base/files.ts';
import type { DataDirectory } from '../store/data-directory.ts';
import { identityToBytes } from '../transport/identity.ts';
import type { PeerNode } from '../transport/node.ts';
import { createSuccessor } from '../transport/succession.ts';
import type { LoopShell } from './loop-shell.ts';

/** Time limit in ms for each answer of the cluster. */
const CLUSTER_TIMEOUT_MS = 10_000;
/** First and longest pause in ms after a failure. */
const RETRY_BACKOFF: BackoffLimits = [500, 30_000];

interface Limits {
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** The parts of a member that hold or use its keys. */
export interface RekeyingParts {
  readonly hostId: number;
  readonly shell: Pick<LoopShell, 'state' | 'subscribe' | 'readBarrier' | 'command'>;
  readonly data: Pick<DataDirectory, 'path' | 'identity' | 'privateKey' | 'changeKey'>;
  readonly node: Pick<PeerNode, 'rekey'>;
  readonly journal: JournalPort;
  rotateTls(): Promise<unknown>;
  /** Replaces all other keys, and prepares for the loss of all connections. It may be repeated. */
  beforePeerKey(limits: Limits): Promise<void>;
}

/** Handles the cluster's requests for new keys. */
export class Rekeying {
  readonly #parts: RekeyingParts;
  readonly #shutdown = new AbortController();
  #running: Promise<void> | undefined;
  #retryTimer: NodeJS.Timeout | undefined;
  #failures = 0;

  constructor(parts: RekeyingParts) {
    this.#parts = parts;
  }

  start(): void {
    this.#parts.shell.subscribe({ changed: () => this.#startStepIfDue(), reset: () => this.#startStepIfDue() });
    this.#startStepIfDue();
  }

  /** Waits for the current step. */
  async stop(): Promise<void> {
    this.#shutdown.abort();
    clearTimeout(this.#retryTimer);
    await this.#running;
  }

  /** Returns the host's record if it asks for new keys, or still has the previous peer key. */
  #hostIfRekeyDue(): Host | undefined {
    const { shell, hostId, data } = this.#parts;
    const host = shell.state.host(hostId);
    if (host === undefined || host.removed !== undefined) return undefined;
    return host.rekeyIndex !== undefined || host.peerId !== data.identity.peerId ? host : undefined;
  }

  /** Starts the next step if one is due, unless a step is running or waits for its retry. */
  #startStepIfDue(): void {
    const isBusy = this.#running !== undefined || this.#retryTimer !== undefined;
    if (isBusy || this.#shutdown.signal.aborted || this.#hostIfRekeyDue() === undefined) return;
    this.#running = this.#step({ timeoutMs: CLUSTER_TIMEOUT_MS, signal: AbortSignal.any([this.#shutdown.signal]) })
      .catch((error: unknown) => this.#scheduleRetry(error))
      .finally(() => {
        this.#running = undefined;
        this.#startStepIfDue();
      });
  }

  #scheduleRetry(error: unknown): void {
    if (this.#shutdown.signal.aborted) return;
    this.#parts.journal.log('warn', 'rekey.delayed', { message: describeError(error) });
    const delayMs = backoffDelay(++this.#failures, RETRY_BACKOFF);
    this.#retryTimer = setTimeout(() => {
      this.#retryTimer = undefined;
      this.#startStepIfDue();
    }, delayMs);
  }

  /** Replaces the keys on this host. If that is done already, it reports the new peer key to the cluster. */
  async #step(limits: Limits): Promise<void> {
    const { shell, hostId, data, journal } = this.#parts;
    // After a start, the state may be older than the last change of keys.
    await shell.readBarrier(limits);
    const from = this.#hostIfRekeyDue()?.peerId;
    if (from === undefined) return;
    if (from === data.identity.peerId) {
      await this.#replaceTlsKey();
      await this.#parts.beforePeerKey(limits);
      await this.#replacePeerKey();
      // Report the new key in a later step. A proposal would be lost until the leader knows that key.
      return;
    }
    const to = data.identity.peerId;
    await shell.command({ type: 'hostRekey', hostId, from, to }, { ...limits, requestId: `rekey.${randomUUID()}` });
    this.#failures = 0;
    journal.log('info', 'rekey.done', { from, to });
  }

  /**
   * Rotates the TLS key once per request. It first stores the hash of the key file, and rotates only while the file
   * still has that hash. Clients know only one key in advance, so a second rotation would lock them out.
   */
  async #replaceTlsKey(): Promise<void> {
    const { data } = this.#parts;
    const { TLS_KEYS_FILE } = await import('../http/tls-keys.ts');
    const keys = await readFile(join(data.path, TLS_KEYS_FILE)).catch((error: unknown) => {
      if (hasCode(error, 'ENOENT')) return undefined;
      throw error;
    });
    if (keys === undefined) return;
    const hash = createHash('sha256').update(keys).digest('hex');
    if (data.identity.formerTls === undefined) await data.changeKey({ formerTls: hash });
    if (data.identity.formerTls === hash) await this.#parts.rotateTls();
  }

  /**
   * Replaces the peer key. The new key, and the old key's signature for it, are on the disk before anybody sees them.
   */
  async #replacePeerKey(): Promise<void> {
    const { data, node, journal } = this.#parts;
    const { peerId, formerKeys, firstPeerId = peerId } = data.identity;
    const next = await createSuccessor({ peerId, privateKey: data.privateKey, formerKeys });
    const privateKey = Buffer.from(identityToBytes(next)).toString('base64');
    await data.changeKey({ ...next, privateKey, firstPeerId, formerTls: undefined });
    await node.rekey(next).catch((error: unknown) => journal.fatal('rekey.failed', { message: describeError(error) }));
  }
}
