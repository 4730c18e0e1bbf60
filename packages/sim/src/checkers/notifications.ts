/**
 * Checks notifications: every lasting warning and its end reach each receiver that works. A *notice* is one such
 * message. It arrives twice only if the receiver's answer was lost, or if its sender was lost before the log had the
 * result.
 */
import { TAKE_OVER_MS } from '@n3x/core/control/channels';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { warningsOf } from '@n3x/core/machine/warning/warnings';
import type { Channel, Notice } from '@n3x/core/model/channel/channel';
import type { ObjectChange } from '@n3x/core/model/object';
import type { NotifyAction } from '@n3x/core/ports/notify';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import { type ReceiverWatch, type Sender, SILENT_CHANNEL } from '../world/simulated-receivers.ts';

export const NOTIFIED_ONCE = rule('notified-once', {
  summary: 'every lasting warning and its end arrive, and twice only after a lost answer or sender',
  promise: 'Every lasting warning and its end arrive. A notice arrives twice only after a lost answer or sender.',
  broken: "A notice was lost or repeated. Look at the leader's orders to send, and at the results of the hosts.",
  shows: ['entries', 'applies'],
});

function idOf({ index, event, warning }: Notice): string {
  return `${index}/${warning?.key ?? event}`;
}

/** The rules about notifications. */
export class NotificationChecker implements ReceiverWatch {
  readonly counts = { warningsSent: 0, endsSent: 0, warningsFolded: 0, noticesRepeated: 0, sendsTakenOver: 0 };
  readonly #nowMs: () => number;
  /** The deliveries of each notice, with the index of their attempt. */
  readonly #deliveries = new Map<string, { readonly sender: Sender; readonly index: number }[]>();
  /** Attempts whose driver has reported a failure, or that the leader has given up. */
  readonly #unconfirmed = new Set<number>();
  /** By channel, the warnings that its receiver believes to be open. */
  readonly #openWarnings = new Map<string, Set<string>>();
  /** By channel, the time of its last order to send. */
  readonly #orderedMs = new Map<string, number>();

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  failed({ index }: NotifyAction): void {
    this.#unconfirmed.add(index);
  }

  /** Called when a receiver gets notices. Checks that none is repeated without need. */
  received(sender: Sender, { channel, index, notices }: NotifyAction): void {
    for (const notice of notices) {
      const id = idOf(notice);
      const earlier = this.#deliveries.get(id) ?? [];
      // The same attempt may arrive again only from a restarted daemon of the same host. Another attempt may arrive
      // only if the earlier of the two was not confirmed.
      const needless = earlier.some((one) =>
        one.index === index
          ? one.sender === sender || one.sender.host !== sender.host
          : !this.#unconfirmed.has(Math.min(one.index, index)),
      );
      if (needless) throw new Violation(NOTIFIED_ONCE, `${sender.host.name} repeats ${id} to ${channel} without need`);
      this.#deliveries.set(id, [...earlier, { sender, index }]);
      if (earlier.length === 0) this.#trackWarning(channel, notice);
      else this.counts.noticesRepeated += 1;
    }
  }

  /** Tracks which warnings a receiver believes to be open. */
  #trackWarning(channel: string, { event, warning }: Notice): void {
    if (warning === undefined) return;
    const shown = this.#openWarnings.get(channel) ?? new Set<string>();
    this.#openWarnings.set(channel, shown);
    // A warning must not begin while it is open, nor end while it is not.
    if (shown.delete(warning.key) === (event === 'began')) {
      throw new Violation(NOTIFIED_ONCE, `${channel} hears out of turn that ${warning.key} ${event}`);
    }
    if (event === 'began') shown.add(warning.key);
    this.counts[event === 'began' ? 'warningsSent' : 'endsSent'] += 1;
    if (warning.count !== undefined) this.counts.warningsFolded += 1;
  }

  /** An entry was applied. */
  applied(changes: readonly ObjectChange[]): void {
    for (const { object, before } of changes) {
      if (object?.kind === 'channel' && before?.kind === 'channel') this.#checkChannel(before, object);
    }
  }

  /**
   * Checks that no notice leaves the queue without having arrived or being counted as dropped, and that no attempt is
   * given up too early.
   */
  #checkChannel(before: Channel, { name, queue, dropped, sending }: Channel): void {
    const kept = new Set(queue.map(idOf));
    const lost = before.queue.find(
      (one) => one.event !== 'test' && !kept.has(idOf(one)) && !this.#deliveries.has(idOf(one)),
    );
    if (lost !== undefined && dropped <= before.dropped) {
      throw new Violation(NOTIFIED_ONCE, `${idOf(lost)} has left the queue of ${name}, but never arrived`);
    }
    if (sending === undefined || sending.index === before.sending?.index) return;
    const waitedMs = this.#nowMs() - (this.#orderedMs.get(name) ?? 0);
    this.#orderedMs.set(name, this.#nowMs());
    if (before.sending === undefined) return;
    // The clock of the leader may be fast.
    if (waitedMs < TAKE_OVER_MS / 2) {
      throw new Violation(NOTIFIED_ONCE, `an attempt of ${name} is given up after ${Math.round(waitedMs)} ms`);
    }
    this.#unconfirmed.add(before.sending.index);
    this.counts.sendsTakenOver += 1;
  }

  /**
   * Describes the first thing that a working receiver has not been sent yet. Returns undefined when all know exactly
   * the warnings at `wallMs`, the time of the leader.
   */
  whyNotSettled(state: ClusterState, wallMs: number): string | undefined {
    for (const { name, queue } of state.table('channel').all()) {
      if (name === SILENT_CHANNEL) continue;
      if (queue.length > 0) return `${queue.length} notices wait for channel ${name}`;
      const shown = this.#openWarnings.get(name) ?? new Set<string>();
      const present = warningsOf(state, wallMs).filter((one) => one.kind !== 'channel' || one.name !== name);
      // A warning that was not sent on its own must be covered by the summary `more/CODE`.
      const wanted = new Set(present.map(({ key, code }) => (shown.has(key) ? key : `more/${code}`)));
      const unheard = [...wanted].find((key) => !shown.has(key));
      if (unheard !== undefined) return `channel ${name} has not heard of all warnings: it lacks some like ${unheard}`;
      const endedKey = [...shown].find((key) => !wanted.has(key));
      if (endedKey !== undefined) return `channel ${name} has not heard that ${endedKey} has ended`;
    }
    return undefined;
  }
}
