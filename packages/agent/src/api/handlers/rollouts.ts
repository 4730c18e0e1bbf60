/** Handlers for rollouts, which take hosts to new NixOS configurations. */

import type { RouteResult } from '@n3x/core/api/routes';
import type { Command } from '@n3x/core/machine/command';
import { rolloutCommand } from '@n3x/core/machine/rollout/request';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { rolloutDetail, rolloutView } from '../../views/rollout-view.ts';
import type { Call } from '../calls/call.ts';
import { knownObject } from '../calls/unknown-object.ts';

type SetCall = Call<'startRollout'> | Call<'pauseRollout'> | Call<'resumeRollout'> | Call<'abortRollout'>;
type SetCommand = Extract<Command, { type: 'rolloutSet' }>;

function detail(call: Call<'getRollout'> | Call<'createRollout'> | SetCall, state: ClusterState, name: string) {
  const rollout = knownObject(state, 'rollout', name);
  return rolloutDetail(state, rollout, call.backend.local().leaderId, Date.now(), (vm) => call.caller.sees('vm', vm));
}

/** `GET /v1/rollouts` */
function listRollouts(call: Call<'listRollouts'>): Promise<RouteResult<'listRollouts'>> {
  return call.list(call.query, (state) =>
    [...state.table('rollout').all()]
      .sort((a, b) => a.createdIndex - b.createdIndex)
      .map((rollout) => rolloutView(state, rollout, Date.now())),
  );
}

/** `GET /v1/rollouts/:name` */
async function getRollout(call: Call<'getRollout'>): Promise<RouteResult<'getRollout'>> {
  const { consistency } = call.query;
  const state = await call.stateFor(consistency);
  return { ...detail(call, state, call.params.name), index: state.index, stale: consistency === 'stale' };
}

/** `POST /v1/rollouts` */
async function createRollout(call: Call<'createRollout'>): Promise<RouteResult<'createRollout'>> {
  const { changed, index, values } = await call.command(rolloutCommand(call.stateNow(), call.body));
  return { rollout: detail(call, await call.stateAt(index), String(values?.['name'])), changed, index };
}

/** Proposes an action on a rollout, and answers with the rollout. `back` makes an abort also roll the hosts back. */
async function applyAction(
  call: SetCall,
  action: SetCommand['action'],
  more: Pick<SetCommand, 'back'> = {},
): Promise<RouteResult<'startRollout'>> {
  const { name } = call.params;
  const { changed, index } = await call.command({ type: 'rolloutSet', name, action, ...more });
  return { rollout: detail(call, await call.stateAt(index), name), changed, index };
}

/** Handlers for rollouts, by operation id. */
export const ROLLOUT_HANDLERS = {
  listRollouts,
  createRollout,
  getRollout,
  /** `POST /v1/rollouts/:name/start` */
  startRollout: (call: Call<'startRollout'>) => applyAction(call, 'start'),
  /** `POST /v1/rollouts/:name/pause` */
  pauseRollout: (call: Call<'pauseRollout'>) => applyAction(call, 'pause'),
  /** `POST /v1/rollouts/:name/resume` */
  resumeRollout: (call: Call<'resumeRollout'>) => applyAction(call, 'resume'),
  /** `POST /v1/rollouts/:name/abort` */
  abortRollout: (call: Call<'abortRollout'>) => applyAction(call, 'abort', call.body.rollback ? { back: true } : {}),
};
