/** Commands about channels for notifications. */
import { z } from 'zod';
import {
  channelSettingsSchema,
  NOTICE_TEXT_MAX,
  NOTICES_MAX,
  storedWarningSchema,
} from '../../model/channel/channel.ts';
import { nameSchema as name } from '../../model/names.ts';
import { hostId } from '../command-fields.ts';

export const CHANNEL_COMMANDS = [
  z.strictObject({ type: z.literal('channelCreate'), name, settings: channelSettingsSchema }),
  z.strictObject({ type: z.literal('channelDelete'), name }),
  /** Queues a test message. */
  z.strictObject({ type: z.literal('channelTest'), name }),
  /**
   * The leader reports the warnings that have begun, and the keys of those that have ended. Repeating the command
   * changes nothing.
   */
  z.strictObject({
    type: z.literal('channelNote'),
    name,
    began: z.array(storedWarningSchema).max(NOTICES_MAX),
    ended: z.array(storedWarningSchema.shape.key).max(NOTICES_MAX),
  }),
  /**
   * The leader tells a host to send the channel's queued notices. `after` is the index of the latest attempt that the
   * leader knows, or 0. The command is ignored if there was a later one.
   */
  z.strictObject({ type: z.literal('channelSend'), name, hostId, after: z.int().min(0) }),
  /** The host says how the attempt that began at `index` has ended. */
  z.strictObject({
    type: z.literal('channelSent'),
    name,
    hostId,
    index: z.int().min(1),
    failure: z.string().max(NOTICE_TEXT_MAX).optional(),
  }),
] as const;

/** The command with the given type. */
export type ChannelCommand<T extends string> = Extract<z.infer<(typeof CHANNEL_COMMANDS)[number]>, { type: T }>;
