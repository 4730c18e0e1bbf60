/**
 * The port that sends notifications. Unlike other actions, a send is not idempotent: if it is repeated, the receiver
 * gets the message twice.
 */
import type { ChannelSettings, Notice } from '../model/channel/channel.ts';

/** Time in ms after which the driver gives an attempt up. */
export const SEND_LIMIT_MS = 15_000;

/**
 * One message. Each channel has at most one in progress on a host, unless the leader has abandoned the earlier attempt.
 */
export interface NotifyAction {
  readonly channel: string;
  readonly settings: ChannelSettings;
  /** The log entry that ordered this attempt. */
  readonly index: number;
  readonly cluster: { readonly name: string; readonly id: string };
  /** Oldest first. */
  readonly notices: readonly Notice[];
  /** Older notices that a full queue has lost. */
  readonly dropped: number;
}

/** What the host must implement to send. */
export interface NotifyPort {
  /** The `notifyDone` input repeats `token`. Its `failure` is one line without secrets, or absent after a delivery. */
  perform(token: number, action: NotifyAction): void;
}
