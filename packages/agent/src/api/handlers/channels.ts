/** Handlers for situations and warnings, and for the channels that send them. */
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { situationsOf } from '@n3x/core/situation/situations';
import { whyCannotSend } from '../../drivers/notify/readiness.ts';
import { channelView, warningViews } from '../../views/warning-view.ts';
import type { Call } from '../calls/call.ts';
import { standpointOf } from '../calls/standpoint.ts';

/** `GET /v1/warnings` */
function listWarnings(call: Call<'listWarnings'>): Promise<RouteResult<'listWarnings'>> {
  return call.list(call.query, (state) => warningViews(state, ({ kind, name }) => call.caller.sees(kind, name)));
}

/** `GET /v1/situations` */
function listSituations(call: Call<'listSituations'>): Promise<RouteResult<'listSituations'>> {
  return call.list(call.query, (state) =>
    situationsOf(state, standpointOf(call), (kind, name) => call.caller.sees(kind, name)),
  );
}

/** `GET /v1/channels` */
function listChannels(call: Call<'listChannels'>): Promise<RouteResult<'listChannels'>> {
  return call.list(call.query, (state) => [...state.table('channel').all()].map(channelView));
}

/** `PUT /v1/channels/:name` */
async function createChannel(call: Call<'createChannel'>): Promise<RouteResult<'createChannel'>> {
  const { name } = call.params;
  const { settings } = call.body;
  // For a name that exists already, the state machine decides, so the settings are not checked here.
  const isKnown = (await call.stateFor('linearizable')).table('channel').get(name) !== undefined;
  const problem = isKnown ? undefined : await whyCannotSend(settings);
  if (problem !== undefined) throw new N3xError('N3X_REFUSED', `on host ${call.backend.local().name}, ${problem}`);
  return await call.change({ type: 'channelCreate', name, settings });
}

/** `DELETE /v1/channels/:name` */
function deleteChannel(call: Call<'deleteChannel'>): Promise<RouteResult<'deleteChannel'>> {
  return call.change({ type: 'channelDelete', ...call.params });
}

/** `POST /v1/channels/:name/test` */
function testChannel(call: Call<'testChannel'>): Promise<RouteResult<'testChannel'>> {
  return call.change({ type: 'channelTest', ...call.params });
}

/** Handlers for warnings and channels, by operation id. */
export const CHANNEL_HANDLERS = {
  listWarnings,
  listSituations,
  listChannels,
  createChannel,
  deleteChannel,
  testChannel,
};
