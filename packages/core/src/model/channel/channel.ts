/** Channels for notifications. A URL may contain a token, so the log has only the name of its file. */
import { z } from 'zod';
import { nameSchema } from '../names.ts';
import { warningSchema } from '../warning/warning.ts';

/** Maximum number of channels of a cluster. */
export const CHANNELS_MAX = 8;
/** Maximum number of open warnings of a channel, and of notices in its queue. */
export const NOTICES_MAX = 256;
/** Maximum length of a stored message. */
export const NOTICE_TEXT_MAX = 300;

const fileSchema = z
  .string()
  .max(512, 'a path has at most 512 characters')
  .regex(/^\/[\w./@+-]+$/, 'a file on the hosts is an absolute path from A-Z a-z 0-9 . _ - + @ /');

/**
 * A mail address. The pattern keeps it from being read as an option of sendmail, a file, a program or a second header.
 */
const addressSchema = z
  .string()
  .max(254, 'an address has at most 254 characters')
  .regex(/^\w[\w.+=-]*(?:@[A-Za-z0-9][A-Za-z0-9.-]*)?$/, 'an address is like ops@example.org or root');

/** How long a warning must last before it is sent, in seconds. It is also the minimum time between two messages. */
const afterSeconds = z.int().min(1).max(3600, 'the longest time is 1h').default(60);

/** The settings that an admin gives a channel. Each file must exist on every server. */
export const channelSettingsSchema = z.discriminatedUnion('type', [
  z.strictObject({
    type: z.enum(['webhook', 'ntfy']),
    urlFile: fileSchema,
    /** A bearer token. */
    tokenFile: fileSchema.optional(),
    /** Certificates of the authorities that the server's certificate may come from. */
    caFile: fileSchema.optional(),
    afterSeconds,
  }),
  z.strictObject({
    type: z.literal('mail'),
    to: z.array(addressSchema).min(1).max(16, 'a channel has at most 16 addresses'),
    from: addressSchema.optional(),
    afterSeconds,
  }),
]);
/** The settings that an admin gives a channel. */
export type ChannelSettings = z.infer<typeof channelSettingsSchema>;

/** A warning as a channel stores it. */
export const storedWarningSchema = warningSchema.extend({ message: z.string().max(NOTICE_TEXT_MAX) });

/** One item in a channel's queue: a warning began, a warning ended, or a test. `index` is its entry in the log. */
const noticeSchema = z.strictObject({
  index: z.int().min(1),
  atMs: z.number(),
  event: z.enum(['began', 'ended', 'test']),
  /** Absent in a test. */
  warning: storedWarningSchema.optional(),
});
/** One item in a channel's queue: a warning began, a warning ended, or a test. */
export type Notice = z.infer<typeof noticeSchema>;

export const channelSchema = z.strictObject({
  kind: z.literal('channel'),
  name: nameSchema,
  settings: channelSettingsSchema,
  /** The warnings that are in progress: their notice `began` has been queued, but not yet their notice `ended`. */
  open: z.array(storedWarningSchema).max(NOTICES_MAX),
  /** The notices that have not been delivered, oldest first. */
  queue: z.array(noticeSchema).max(NOTICES_MAX),
  /** Notices that a full queue has lost since the last delivery. */
  dropped: z.int().min(0),
  /** The attempt in progress. Its message has the notices from before `index`. */
  sending: z.strictObject({ index: z.int().min(1), hostId: z.int().min(1) }).optional(),
  /** The last attempt that has ended. */
  last: z
    .strictObject({
      index: z.int().min(1),
      host: nameSchema,
      atMs: z.number(),
      failure: z.string().max(NOTICE_TEXT_MAX).optional(),
      /** Failed attempts in a row. Tests do not count. */
      failures: z.int().min(0),
    })
    .optional(),
  createdAtMs: z.number(),
  createdIndex: z.int(),
  modifiedIndex: z.int(),
});
export type Channel = z.infer<typeof channelSchema>;

/** The notices in the message of the attempt that began at `index`. */
export function noticesOf({ queue }: Channel, index: number): Notice[] {
  return queue.filter((notice) => notice.index < index);
}

/** Whether the notices include a test, whose result a user is waiting for. */
export function hasTest(notices: readonly Notice[]): boolean {
  return notices.some(({ event }) => event === 'test');
}
