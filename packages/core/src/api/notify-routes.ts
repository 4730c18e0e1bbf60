/** Routes of warnings, and of the channels that send them; `routes.ts` joins them with all others. */
import { z } from 'zod';
import { channelSchema, channelSettingsSchema } from '../model/channel/channel.ts';
import { nameSchema } from '../model/names.ts';
import { warningSchema } from '../model/warning/warning.ts';
import { routeTable } from './route.ts';
import { CHANGE, READ } from './route-errors.ts';
import { changeResponseSchema, listSchema, readQuerySchema } from './schemas.ts';
import { situationSchema } from './situation-schemas.ts';

/**
 * A channel as clients see it. Its notices (queued messages about a warning's beginning or end, or a test) may name any
 * VM, so they are only counted.
 */
export const channelViewSchema = channelSchema.omit({ open: true, queue: true, sending: true }).extend({
  /** Number of warnings whose end the channel has yet to send. */
  open: z.int(),
  /** Notices that wait for their delivery. */
  waiting: z.int(),
  /** Why its last message did not arrive; null if it did. */
  problem: z.string().nullable(),
});
/** A channel as clients see it. */
export type ChannelView = z.infer<typeof channelViewSchema>;

const params = z.strictObject({ name: nameSchema });
const changeAnswer = { type: 'json', schema: changeResponseSchema } as const;
const EDIT_ERRORS = [...CHANGE, 'N3X_NOT_FOUND', 'N3X_VERSION'] as const;

/** Routes of warnings and channels, by operation id. */
export const NOTIFY_ROUTES = routeTable('notifications', {
  listWarnings: {
    method: 'GET',
    path: '/v1/warnings',
    summary: 'List the warnings that need attention',
    description: 'It names ten warnings of each code. One more, with `count`, stands for the rest.',
    access: { action: 'read', resource: 'vm', verb: 'list', anywhere: true },
    query: readQuerySchema,
    answer: { type: 'json', schema: listSchema(warningSchema) },
    errors: READ,
  },
  listSituations: {
    method: 'GET',
    path: '/v1/situations',
    summary: 'Say what an outage means for the cluster, its hosts and their VMs, and what comes next',
    description: 'It is empty without an outage, and names at most 20 hosts and 100 VMs. A stale read needs no quorum.',
    access: { action: 'read', resource: 'vm', verb: 'list', anywhere: true },
    query: readQuerySchema,
    answer: { type: 'json', schema: listSchema(situationSchema) },
    errors: READ,
  },
  listChannels: {
    method: 'GET',
    path: '/v1/channels',
    summary: 'List the channels for notifications',
    access: { action: 'read', resource: 'channel', verb: 'list' },
    query: readQuerySchema,
    answer: { type: 'json', schema: listSchema(channelViewSchema) },
    errors: READ,
  },
  createChannel: {
    method: 'PUT',
    path: '/v1/channels/:name',
    summary: 'Create a channel that notifies when a warning begins and ends',
    description: 'The host that answers checks the files of the channel.',
    access: { action: 'govern', resource: 'channel', verb: 'create' },
    params,
    body: z.strictObject({ settings: channelSettingsSchema }),
    privateBody:
      'the body must be {"settings": ...}, with the "type" webhook or ntfy and a "urlFile", or with the "type" mail and "to"',
    answer: changeAnswer,
    errors: EDIT_ERRORS,
  },
  deleteChannel: {
    method: 'DELETE',
    path: '/v1/channels/:name',
    summary: 'Delete a channel, with the notices that it has not sent',
    access: { action: 'govern', resource: 'channel', verb: 'delete' },
    params,
    answer: changeAnswer,
    errors: EDIT_ERRORS,
  },
  testChannel: {
    method: 'POST',
    path: '/v1/channels/:name/test',
    summary: 'Queue a test message',
    description: 'The result is in `last` of the channel, once `last.index` is above the `index` of the answer.',
    access: { action: 'govern', resource: 'channel', verb: 'test' },
    params,
    answer: changeAnswer,
    errors: EDIT_ERRORS,
  },
});
