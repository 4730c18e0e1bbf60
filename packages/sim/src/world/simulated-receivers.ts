/**
 * Simulates the notify driver and the servers that receive its messages. The servers refuse some messages, and some of
 * their answers are lost.
 */
import type { Random } from '@n3x/core/base/random';
import type { LoopInput } from '@n3x/core/loop/input';
import { type NotifyAction, type NotifyPort, SEND_LIMIT_MS } from '@n3x/core/ports/notify';
import type { ObservedHost } from './observer.ts';
import type { Tampering } from './tampering.ts';
import type { World } from './world.ts';

/** The channel whose server never answers. */
export const SILENT_CHANNEL = 'silent';
/** Maximum one-way transit time of a request, in ms. */
const TRANSIT_MS = 1_000;
/** Maximum number of failures in a row of the other channels. More would let the back-off outlast a run. */
const FAILURES_MAX = 2;

/** One run of a daemon. */
export interface Sender {
  readonly host: ObservedHost;
}

/** Callbacks that learn the outcome of each message. */
export interface ReceiverWatch {
  received(sender: Sender, action: NotifyAction): void;
  /** The driver reports a failure, whether the message has arrived or not. */
  failed(action: NotifyAction): void;
}

/** The receivers of all channels. */
export class SimulatedReceivers {
  /** Whether messages fail at random. */
  isFlaky = true;
  readonly #world: () => World;
  readonly #random: Random;
  readonly #watch: ReceiverWatch;
  readonly #failures = new Map<string, number>();

  constructor(world: () => World, random: Random, watch: ReceiverWatch) {
    this.#world = world;
    this.#random = random;
    this.#watch = watch;
  }

  /** Gives each daemon its notify port. The hooks in `planted`, such as a planted bug, then wrap the ports. */
  around(planted: Tampering): Tampering {
    return {
      ...planted,
      ports: (host, ports, deliver) => {
        const withNotify = { ...ports, notify: this.#port({ host }, deliver) };
        return planted.ports?.(host, withNotify, deliver) ?? withNotify;
      },
    };
  }

  /** Draws what happens to a message. With `unanswered`, it arrives but its answer is lost. */
  #drawOutcome(channel: string): 'delivered' | 'refused' | 'unanswered' | 'silent' {
    if (channel === SILENT_CHANNEL) return 'silent';
    const failures = this.#failures.get(channel) ?? 0;
    const fails = this.isFlaky && failures < FAILURES_MAX && this.#random.below(4) === 0;
    this.#failures.set(channel, fails ? failures + 1 : 0);
    return fails ? (this.#random.below(2) === 0 ? 'refused' : 'unanswered') : 'delivered';
  }

  #port(sender: Sender, deliver: (input: LoopInput) => void): NotifyPort {
    return {
      perform: (token, action) => {
        const { timeline } = this.#world();
        const outcome = this.#drawOutcome(action.channel);
        const transitMs = 1 + this.#random.below(TRANSIT_MS);
        if (outcome === 'delivered' || outcome === 'unanswered') {
          timeline.after(transitMs, () => this.#watch.received(sender, action));
        }
        timeline.after(outcome === 'silent' ? SEND_LIMIT_MS : transitMs + 1 + this.#random.below(TRANSIT_MS), () => {
          if (outcome !== 'delivered') this.#watch.failed(action);
          deliver({ type: 'notifyDone', token, failure: outcome === 'delivered' ? undefined : outcome });
        });
      },
    };
  }
}
