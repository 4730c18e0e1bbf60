/**
 * When a host is lost, records how the forecast for that loss compares with what really happened to its VMs. The
 * forecast is a simulated failover, computed from the state before the loss. Every voter tracks the loss, and whichever
 * is the leader at the end records it, so a change of leader does not matter.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { describeError } from '@n3x/core/base/errors';
import { forecastHost } from '@n3x/core/forecast/forecast';
import { compareWithForecast, type Loss, lossesIn, snapshotBefore } from '@n3x/core/forecast/hindsight';
import type { StateSnapshot } from '@n3x/core/forecast/sandbox';
import type { ObjectChange } from '@n3x/core/model/object';
import type { SecretsHost } from '../../secrets/secrets-host.ts';
import { inSlices } from './reader.ts';

/** Maximum number of losses that are followed at the same time. */
const LOSSES_MAX = 8;
/** A loss that is older than this, in ms, comes from a replay of the log. */
const LOSS_AGE_MAX_MS = 60_000;
/** In ms: the time until the first poll, within which a host often returns, and the time between two polls. */
const FIRST_POLL_MS = 5_000;
const POLL_MS = 1_000;
/** Time in ms, after the longest grace period, at which the VMs are recorded even if they have not settled. */
const SETTLE_MS = 600_000;
/** Time limit in ms for the record. */
const RECORD_TIMEOUT_MS = 60_000;

type Member = Pick<SecretsHost, 'hostId' | 'shell' | 'journal'>;

/** The recorder of one member. */
export class LossRecorder {
  readonly #member: Member;
  readonly #abort = new AbortController();
  /** Ids of the hosts whose loss is being followed. */
  readonly #recording = new Set<number>();

  constructor(member: Member) {
    this.#member = member;
    const unsubscribe = member.shell.subscribe({
      changed: (changes) => this.#changed(changes),
      reset: () => undefined,
    });
    this.#abort.signal.addEventListener('abort', unsubscribe);
  }

  /** Stops tracking all losses. The other voters continue. */
  stop(): void {
    this.#abort.abort();
  }

  #changed(changes: readonly ObjectChange[]): void {
    const { shell, hostId, journal } = this.#member;
    const { state } = shell;
    for (const loss of lossesIn(state, changes)) {
      const { id, name } = loss.host;
      // Only voters track the loss of another host.
      if (id === hostId || state.host(hostId)?.membership !== 'voter') continue;
      if (this.#recording.has(id) || this.#recording.size >= LOSSES_MAX) continue;
      if (Date.now() - loss.event.atMs > LOSS_AGE_MAX_MS) continue;
      this.#recording.add(id);
      void this.#record(loss, snapshotBefore(state, changes, loss))
        .catch((error: unknown) => {
          if (this.#abort.signal.aborted) return;
          journal.log('warn', 'forecast.unrecorded', { host: name, message: describeError(error) });
        })
        .finally(() => this.#recording.delete(id));
    }
  }

  /** Waits until the lost host's VMs have settled, and records the comparison if this host is then the leader. */
  async #record(loss: Loss, before: StateSnapshot): Promise<void> {
    const { shell, hostId } = this.#member;
    const { signal } = this.#abort;
    await sleep(FIRST_POLL_MS, undefined, { signal });
    const forecast = await inSlices(forecastHost(before, loss.host, 'dies'), signal);
    const graceSeconds = forecast.vms.reduce(
      (longest, { name }) => Math.max(longest, shell.state.vm(name)?.spec.hostLossGraceSeconds ?? 0),
      0,
    );
    const dueMs = performance.now() + graceSeconds * 1000 + SETTLE_MS;
    // All voters use the same id, so the loss is recorded once.
    const requestId = `forecast.${loss.event.index}`;
    while (shell.state.request(requestId) === undefined && performance.now() < dueMs + RECORD_TIMEOUT_MS) {
      const comparison = compareWithForecast(shell.state, loss, forecast);
      if (comparison === undefined) return;
      const isOver = comparison.isFinal && shell.state.host(loss.host.id)?.restarting === undefined;
      if ((isOver || performance.now() >= dueMs) && shell.status.leaderId === hostId) {
        await shell.command(comparison.note, { requestId, timeoutMs: RECORD_TIMEOUT_MS, signal });
      }
      await sleep(POLL_MS, undefined, { signal });
    }
  }
}
