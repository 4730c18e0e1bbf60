/** Handlers for sets: several VMs from one template. */

import { randomUUID } from 'node:crypto';
import type { RouteResult } from '@n3x/core/api/routes';
import type { Command } from '@n3x/core/machine/command';
import { noteFields } from '@n3x/core/model/note';
import { newMemberNotes, newVmNotes } from '@n3x/core/notes/new-vm';
import { notesToRepeat } from '@n3x/core/notes/once';
import { specNotes } from '@n3x/core/notes/spec';
import { emptyMemberNotes } from '@n3x/core/notes/successors';
import { rollbackNotes, specOf } from '@n3x/core/notes/vm-change';
import { setView } from '../../views/set-view.ts';
import type { Call } from '../calls/call.ts';
import { stateBefore, updateReport } from '../calls/change.ts';
import { knownObject } from '../calls/unknown-object.ts';
import { checkVmRequest } from './vm-request.ts';

type RunCall = Call<'startSet'> | Call<'stopSet'> | Call<'restartSet'>;
type ChangeCall = RunCall | Call<'scaleSet'> | Call<'updateSet'> | Call<'rollbackSet'>;

/** Proposes a command, and answers with the set after it. */
async function changeSet(
  call: ChangeCall | Call<'createSet'>,
  name: string,
  command: Command,
): Promise<RouteResult<'scaleSet'>> {
  const { changed, index } = await call.command(command);
  const state = await call.stateAt(index);
  const set = knownObject(state, 'vmset', name);
  return { set: setView(state, set), changed, index };
}

function generationCondition({ body: { ifGeneration } }: ChangeCall): { ifGeneration?: number } {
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
  const requestNotes = await checkVmRequest(call, { kind: 'vmset', name: asked.name, spec: asked.template });
  const stopped = power === 'stopped' ? { power } : {};
  const answer = await changeSet(call, asked.name, { type: 'vmSetCreate', uid: randomUUID(), ...asked, ...stopped });
  const state = call.stateNow();
  // If nothing has changed, the request is a repetition, which gets only the warnings again.
  const notes = answer.changed
    ? [...newVmNotes(state, asked.name, asked.template), ...newMemberNotes(state, asked)]
    : notesToRepeat(specNotes(state, asked.template));
  return { ...answer, ...noteFields([...notes, ...requestNotes]) };
}

/** `DELETE /v1/sets/:name` */
function deleteSet(call: Call<'deleteSet'>): Promise<RouteResult<'deleteSet'>> {
  return call.change({
    type: 'vmSetDelete',
    name: call.params.name,
    ...(call.query.keepVolumes === 'true' ? { keepVolumes: true } : {}),
  });
}

function changePower(call: RunCall, action: 'start' | 'stop' | 'restart'): Promise<RouteResult<'startSet'>> {
  const { name } = call.params;
  return changeSet(call, name, { type: 'vmSetRun', name, action, ...generationCondition(call) });
}

/** `POST /v1/sets/:name/start` */
function startSet(call: Call<'startSet'>): Promise<RouteResult<'startSet'>> {
  return changePower(call, 'start');
}

/** `POST /v1/sets/:name/stop` */
function stopSet(call: Call<'stopSet'>): Promise<RouteResult<'stopSet'>> {
  return changePower(call, 'stop');
}

/** `POST /v1/sets/:name/restart` */
function restartSet(call: Call<'restartSet'>): Promise<RouteResult<'restartSet'>> {
  return changePower(call, 'restart');
}

/** `POST /v1/sets/:name/scale` */
async function scaleSet(call: Call<'scaleSet'>): Promise<RouteResult<'scaleSet'>> {
  const { name } = call.params;
  const { replicas } = call.body;
  const set = call.stateNow().table('vmset').get(name);
  const answer = await changeSet(call, name, { type: 'vmSetScale', name, replicas, ...generationCondition(call) });
  const notes = set ? emptyMemberNotes(call.stateNow(), { name, replicas, template: specOf(set) }, set.replicas) : [];
  return { ...answer, ...noteFields(notes) };
}

/** `POST /v1/sets/:name/template` */
async function updateSet(call: Call<'updateSet'>): Promise<RouteResult<'updateSet'>> {
  const { name } = call.params;
  const { template, rebuild, maxUnavailable, onFailure } = call.body;
  const before = (await stateBefore(call)).table('vmset').get(name);
  const requestNotes = await checkVmRequest(call, { kind: 'vmset', name, spec: template });
  const answer = await changeSet(call, name, {
    type: 'vmSetUpdate',
    name,
    template,
    rebuild,
    ...generationCondition(call),
    ...(maxUnavailable === undefined ? {} : { maxUnavailable }),
    ...(onFailure === undefined ? {} : { onFailure }),
  });
  return { ...answer, ...(answer.changed && updateReport(call, before, rebuild, requestNotes)) };
}

/** `POST /v1/sets/:name/rollback` */
async function rollbackSet(call: Call<'rollbackSet'>): Promise<RouteResult<'rollbackSet'>> {
  const { name } = call.params;
  const { to } = call.body;
  const before = call.stateNow().table('vmset').get(name);
  const answer = await changeSet(call, name, {
    type: 'vmSetRollback',
    name,
    ...generationCondition(call),
    ...(to === undefined ? {} : { to }),
  });
  return { ...answer, ...noteFields(rollbackNotes(call.stateNow(), before)) };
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
