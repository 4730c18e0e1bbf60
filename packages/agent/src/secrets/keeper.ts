/** Keeps a member's keys, wraps and files in step with the state. Each round starts from the state alone. */
import { setTimeout as sleep } from 'node:timers/promises';
import { describeError } from '@n3x/core/base/errors';
import { wrapWork } from '@n3x/core/machine/secret/readers';
import { secretUses } from '@n3x/core/machine/secret/uses';
import { Delivery } from './delivery.ts';
import { Keyring } from './keyring.ts';
import { writeSealKeys } from './seal-keys.ts';
import type { SecretsHost } from './secrets-host.ts';

/** Least time in ms between two rounds. */
const PAUSE_MS = 100;
/** Time in ms after a failed round, and for which a follower leaves the wraps to the leader. */
const RETRY_MS = 1_000;
/** Time limit in ms of a proposal. */
const PROPOSAL_MS = 5_000;

/** The keeper of one member. */
export class Keeper {
  readonly keyring: Keyring;
  readonly delivery: Delivery;
  readonly #host: SecretsHost;
  readonly #end = new AbortController();
  #running: Promise<void> | undefined;
  #isDue = false;
  #hasCaughtUp = false;
  /** Since when wraps have been waiting, on the monotonic clock. */
  #workSinceMs: number | undefined;
  #lastProblem = '';

  constructor(host: SecretsHost) {
    this.#host = host;
    this.keyring = new Keyring(host);
    this.delivery = new Delivery(host, this.keyring);
  }

  /** Asks for a round. */
  wake(): void {
    if (this.#end.signal.aborted) return;
    this.#isDue = true;
    this.#running ??= this.#run();
  }

  async #run(): Promise<void> {
    const { signal } = this.#end;
    while (this.#isDue && !signal.aborted) {
      this.#isDue = false;
      // The files need no quorum: the host may need one of them to reach its cluster.
      const results = await Promise.allSettled([this.delivery.updateFiles(), this.#withCluster()]);
      const message = results.flatMap((one) => (one.status === 'rejected' ? describeError(one.reason) : [])).join('; ');
      if (message !== '') {
        this.#isDue = true;
        if (message !== this.#lastProblem && !signal.aborted)
          this.#host.journal.log('warn', 'secrets.delayed', { message });
      }
      this.#lastProblem = message;
      // The wait only rejects when the keeper stops.
      await sleep(message === '' ? PAUSE_MS : RETRY_MS, undefined, { signal }).catch(() => undefined);
    }
    this.#running = undefined;
  }

  async #withCluster(): Promise<void> {
    const { shell, hostId } = this.#host;
    const limits = { timeoutMs: PROPOSAL_MS, signal: this.#end.signal };
    if (!this.#hasCaughtUp) await shell.readBarrier(limits);
    this.#hasCaughtUp = true;
    await this.delivery.sweepDisks();
    if (shell.state.table('secret').size === 0) return;
    await this.keyring.announce(limits);
    const work = wrapWork(shell.state, hostId, secretUses(shell.state), (reader) => this.keyring.isValid(reader));
    this.#workSinceMs = work.length === 0 ? undefined : (this.#workSinceMs ?? performance.now());
    if (this.#workSinceMs === undefined) return;
    // Followers step in, because a new leader may be unable to read a secret.
    if (shell.status.leaderId !== hostId && performance.now() - this.#workSinceMs < RETRY_MS) this.#isDue = true;
    else await this.keyring.share(work, limits);
  }

  /** Ends the rounds. All files stay. */
  async stop(): Promise<void> {
    this.#end.abort();
    await this.#running;
  }

  /** Ends the rounds, and removes the host's values and keys. */
  async forget(): Promise<void> {
    await this.stop();
    await this.delivery.removeAll();
    await writeSealKeys(this.#host.dataDir, []);
  }
}
