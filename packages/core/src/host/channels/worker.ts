/** The worker that sends the notifications which the leader has assigned to this host. */
import type { ClusterState } from '../../machine/state/state.ts';
import { clip } from '../../machine/state/transaction.ts';
import { NOTICE_TEXT_MAX, noticesOf } from '../../model/channel/channel.ts';
import type { DriverInput } from '../../ports/driver-input.ts';
import type { NotifyAction } from '../../ports/notify.ts';
import { type Schedule, type Turn, Worker } from '../worker.ts';

/** Sends each delivery attempt once, and reports the result until the log has it. */
export class ChannelWorker extends Worker<'notify', NotifyAction> {
  /** The attempts that it has begun, by index, with the result once they have ended. */
  readonly #attempts = new Map<number, { readonly failure?: string } | undefined>();
  protected override readonly schedule: Schedule = {
    needs: 'notify',
    revision: (state) => state.table('channel').version,
  };

  override handle(input: DriverInput): void {
    if (input.type !== 'notifyDone') return;
    const action = this.ended(input.token);
    if (action === undefined) return;
    const { failure } = input;
    this.#attempts.set(action.index, failure === undefined ? {} : { failure: clip(failure, NOTICE_TEXT_MAX) });
    if (failure === undefined) return;
    this.host.ports.journal.log('warn', 'notify.failed', { channel: action.channel, message: failure });
  }

  protected override isSettled(state: ClusterState): boolean {
    return state.table('channel').size === 0;
  }

  protected reconcile({ state }: Turn): void {
    const { id: hostId, ports } = this.host;
    const over = new Set(this.#attempts.keys());
    for (const channel of state.table('channel').all()) {
      const { name, settings, sending, dropped } = channel;
      if (sending?.hostId !== hostId || ports.notify === undefined || state.cluster === undefined) continue;
      const { index } = sending;
      const result = this.#attempts.get(index);
      if (result !== undefined) {
        this.host.offer(`channelSent/${index}`, { type: 'channelSent', name, hostId, index, ...result });
      }
      // Skip an attempt that has already begun. What remains in the set is no longer assigned, and is forgotten below.
      if (over.delete(index)) continue;
      this.#attempts.set(index, undefined);
      const cluster = { name: state.cluster.name, id: state.cluster.id };
      const notices = noticesOf(channel, index);
      this.begin(ports.notify, { channel: name, settings, index, cluster, notices, dropped });
    }
    for (const index of over) this.#attempts.delete(index);
  }
}
