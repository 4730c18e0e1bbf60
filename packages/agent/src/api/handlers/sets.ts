/** Sets of VMs. */

import { randomUUID } from 'node:crypto';
import type { RouteResult } from '@n3x/core/api/routes';
import type { Command } from '@n3x/core/machine/command';
import { returningKeyNotes } from '@n3x/core/machine/vm/change-notes';
import type { VmSpec } from '@n3x/core/model/vm';
import { memberName, templateRevision } from '@n3x/core/model/vm-set';
import { setView } from '../../views/set-view.ts';
import type { Call } from '../calls/call.ts';
import { knownObject } from '../calls/unknown-object.ts';
import { DeviceCheck } from './device-check.ts';
import { checkVmRequest, notesOn, notesOnChange } from './vm-request.ts';

type RunCall = Call<'startSet'> | Call<'stopSet'> | Call<'restartSet'>;
type ChangeCall = RunCall | Call<'scaleSet'> | Call<'updateSet'> | Call<'rollbackSet'>;

async function change(
  call: ChangeCall | Call<'createSet'>,
  name: string,
  command: Command,
): Promise<RouteResult<'scaleSet'>> {
  const { changed, index } = await call.command(command);
  const state = await call.stateAt(index);
  const set = knownObject(state, 'vmset', name);
  return { set: setView(state, set), changed, index };
}

/** The current template of a set. Undefined when the set does not exist. */
function templateOf({ backend }: ChangeCall | Call<'createSet'>, name: string): VmSpec | undefined {
  const set = backend.state()?.table('vmset').get(name);
  return set === undefined ? undefined : templateRevision(set, set.current)?.template;
}

function condition({ body: { ifGeneration } }: ChangeCall): { ifGeneration?: number } {
  return ifGeneration === undefined ? {} : { ifGeneration };
}

/** `GET /v1/sets` */
function listSets(call: Call<'listSets'>): Promise<RouteResult<'listSets'>> {
  return call.list(call.query, (state) =>
    [...state.table('vmset').all()]
      .filter(({ name }) => call.caller.sees('vmset', name))
      .map((set) => setView(state, set)),
  );
}

/** `GET /v1/sets/:name` */
async function getSet(call: Call<'getSet'>): Promise<RouteResult<'getSet'>> {
  const state = await call.stateFor(call.query.consistency);
  const set = knownObject(state, 'vmset', call.params.name);
  return setView(state, set);
}

/** `POST /v1/sets` */
async function createSet(call: Call<'createSet'>): Promise<RouteResult<'createSet'>> {
  const { power, ...asked } = call.body;
  checkVmRequest({ spec: asked.template }, templateOf(call, asked.name));
  await new DeviceCheck(call).require(asked.name, asked.template, templateOf(call, asked.name));
  const stopped = power === 'stopped' ? { power } : {};
  const answer = await change(call, asked.name, { type: 'vmSetCreate', uid: randomUUID(), ...asked, ...stopped });
  return { ...answer, ...notesOn(call.stateNow(), asked.template) };
}

/** `DELETE /v1/sets/:name` */
async function deleteSet(call: Call<'deleteSet'>): Promise<RouteResult<'deleteSet'>> {
  const { changed, index } = await call.command({
    type: 'vmSetDelete',
    name: call.params.name,
    ...(call.query.keepVolumes === 'true' ? { keepVolumes: true } : {}),
  });
  return { changed, index };
}

function run(call: RunCall, action: 'start' | 'stop' | 'restart'): Promise<RouteResult<'startSet'>> {
  const { name } = call.params;
  return change(call, name, { type: 'vmSetRun', name, action, ...condition(call) });
}

/** `POST /v1/sets/:name/start` */
function startSet(call: Call<'startSet'>): Promise<RouteResult<'startSet'>> {
  return run(call, 'start');
}

/** `POST /v1/sets/:name/stop` */
function stopSet(call: Call<'stopSet'>): Promise<RouteResult<'stopSet'>> {
  return run(call, 'stop');
}

/** `POST /v1/sets/:name/restart` */
function restartSet(call: Call<'restartSet'>): Promise<RouteResult<'restartSet'>> {
  return run(call, 'restart');
}

/** `POST /v1/sets/:name/scale` */
async function scaleSet(call: Call<'scaleSet'>): Promise<RouteResult<'scaleSet'>> {
  const { name } = call.params;
  return await change(call, name, { type: 'vmSetScale', name, replicas: call.body.replicas, ...condition(call) });
}

/** `POST /v1/sets/:name/template` */
async function updateSet(call: Call<'updateSet'>): Promise<RouteResult<'updateSet'>> {
  const { name } = call.params;
  const { template, rebuild, maxUnavailable, onFailure } = call.body;
  const before = templateOf(call, name);
  checkVmRequest({ spec: template }, before);
  await new DeviceCheck(call).require(name, template, before);
  const answer = await change(call, name, {
    type: 'vmSetUpdate',
    name,
    template,
    rebuild,
    ...condition(call),
    ...(maxUnavailable === undefined ? {} : { maxUnavailable }),
    ...(onFailure === undefined ? {} : { onFailure }),
  });
  return { ...answer, ...(answer.changed && notesOnChange(call.stateNow(), memberName(name, 0), before, template)) };
}

/** `POST /v1/sets/:name/rollback` */
async function rollbackSet(call: Call<'rollbackSet'>): Promise<RouteResult<'rollbackSet'>> {
  const { name } = call.params;
  const { to } = call.body;
  const before = templateOf(call, name);
  const answer = await change(call, name, {
    type: 'vmSetRollback',
    name,
    ...condition(call),
    ...(to === undefined ? {} : { to }),
  });
  const notes = returningKeyNotes(name, before, answer.set.template);
  return notes.length === 0 ? answer : { ...answer, notes };
}

/** Handlers for sets, by operation id. */
export const SET_HANDLERS = {
  listSets,
  createSet,
  getSet,
  deleteSet,
  startSet,
  stopSet,
  restartSet,
  scaleSet,
  updateSet,
  rollbackSet,
};
