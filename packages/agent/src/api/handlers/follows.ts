/** Handlers for follows. A follow keeps hosts and collections at the newest commit of a Git branch. */
import { randomBytes } from 'node:crypto';
import type { RouteResult } from '@n3x/core/api/routes';
import { followDetail, followView } from '../../views/follow-view.ts';
import type { Call } from '../calls/call.ts';
import { knownObject } from '../calls/unknown-object.ts';
import { checkTimeZone } from './backup-settings.ts';
import { checkSigners } from './signers.ts';

/** `GET /v1/follows` */
function listFollows(call: Call<'listFollows'>): Promise<RouteResult<'listFollows'>> {
  return call.list(call.query, (state) =>
    [...state.table('follow').all()].map((one) => followView(state, one, Date.now())),
  );
}

/** `GET /v1/follows/:name` */
async function getFollow(call: Call<'getFollow'>): Promise<RouteResult<'getFollow'>> {
  const { consistency } = call.query;
  const state = await call.stateFor(consistency);
  const follow = knownObject(state, 'follow', call.params.name);
  const detail = followDetail(state, follow, Date.now(), ({ kind, name }) => call.caller.sees(kind, name));
  return { ...detail, index: state.index, stale: consistency === 'stale' };
}

function checkSettings({ body: { window, signers } }: Call<'createFollow'> | Call<'setFollow'>): void {
  if (window) checkTimeZone(window.timeZone);
  if (signers) checkSigners(signers);
}

/** `PUT /v1/follows/:name` */
function createFollow(call: Call<'createFollow'>): Promise<RouteResult<'createFollow'>> {
  checkSettings(call);
  const { key, ...settings } = call.body;
  // The follow's key gets a random hash, so that nobody knows a secret for it.
  const draft = { secretHash: randomBytes(32).toString('hex') };
  return call.change({ type: 'followCreate', ...call.params, settings, key, draft });
}

/** `POST /v1/follows/:name/settings` */
function setFollow(call: Call<'setFollow'>): Promise<RouteResult<'setFollow'>> {
  checkSettings(call);
  const { key, ...changes } = call.body;
  return call.change({ type: 'followSet', ...call.params, changes, key });
}

/** Handlers for follows, by operation id. */
export const FOLLOW_HANDLERS = {
  listFollows,
  getFollow,
  createFollow,
  setFollow,
  /** `DELETE /v1/follows/:name` */
  deleteFollow: (call: Call<'deleteFollow'>) => call.change({ type: 'followDelete', ...call.params }),
  /** `POST /v1/follows/:name/pause` */
  pauseFollow: (call: Call<'pauseFollow'>) => call.change({ type: 'followPause', ...call.params }),
  /** `POST /v1/follows/:name/resume` */
  resumeFollow: (call: Call<'resumeFollow'>) => call.change({ type: 'followResume', ...call.params }),
  /** `POST /v1/follows/:name/approve` */
  approveFollow: (call: Call<'approveFollow'>) => call.change({ type: 'followApprove', ...call.params, ...call.body }),
};
