/** Brings a VM to a given state with one command, whether or not it exists. */
import { randomUUID } from 'node:crypto';
import type { Access } from '@n3x/core/api/route';
import { ROUTES, type RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { digestOf } from '@n3x/core/machine/command-digest';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { noteFields } from '@n3x/core/model/note';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { notesOn } from '@n3x/core/notes/notes';
import { notesToRepeat } from '@n3x/core/notes/once';
import { specNotes } from '@n3x/core/notes/spec';
import type { Caller } from '../../access/caller.ts';
import { vmView } from '../../views/views.ts';
import type { ApiBackend } from '../calls/backend.ts';
import type { Call } from '../calls/call.ts';
import { knownVm } from '../calls/unknown-object.ts';
import { checkVmRequest } from './vm-request.ts';

/**
 * Returns the permission that admits a `PUT`: that for creating if the VM does not exist and the caller may create it,
 * else that for updating. So a caller with neither gets the same refusal whether or not the VM exists.
 */
export function accessOfPut(backend: ApiBackend, caller: Caller, name: string): Access {
  const creates =
    backend.state()?.vm(name) === undefined && caller.allows({ action: 'vm.create', name, project: projectOf(name) });
  return (creates ? ROUTES.createVm : ROUTES.putVm).access;
}

/** Returns the command that creates or updates the VM, depending on whether it exists. */
function commandFor(call: Call<'putVm'>, state: ClusterState) {
  const { name } = call.params;
  const { spec, power } = call.body;
  const create = { type: 'vmCreate', name, uid: randomUUID(), spec, power: power ?? 'running' } as const;
  const update = { type: 'vmUpdate', name, spec, rebuild: false } as const;
  const updateWithPower = power === undefined ? update : { ...update, power };
  // A retry must repeat the command of its first attempt, which has changed the state since.
  const firstAttempt = state.request(call.options().requestId);
  const repeated =
    firstAttempt && [create, update, updateWithPower].find((one) => digestOf(one) === firstAttempt.digest);
  if (repeated !== undefined) return repeated;
  const vm = state.vm(name);
  if (vm === undefined) return create;
  return vm.power === power ? update : updateWithPower;
}

/** `PUT /v1/vms/:name` */
export async function putVm(call: Call<'putVm'>): Promise<RouteResult<'putVm'>> {
  const { name } = call.params;
  const { caller, body } = call;
  if ((body.name ?? name) !== name) {
    throw new N3xError(
      'N3X_INVALID',
      `name: the body says ${body.name}, but the path says ${name}: a VM cannot be renamed`,
    );
  }
  const before = await call.stateFor('linearizable');
  const command = commandFor(call, before);
  const creates = command.type === 'vmCreate';
  caller.admit(creates ? ROUTES.createVm : ROUTES.putVm, call);
  if (!creates && 'power' in command) {
    caller.require({ action: command.power === 'running' ? 'vm.start' : 'vm.stop', name, project: projectOf(name) });
  }
  const existing = before.vm(name);
  const requestNotes = await checkVmRequest(call, { ...body, kind: 'vm', name });
  const { changed, index } = await call.command(command);
  const state = await call.stateAt(index);
  const vm = knownVm(state, name);
  return {
    vm: vmView(state, vm),
    changed,
    created: creates && changed,
    index,
    ...noteFields(
      changed ? [...notesOn(state, existing, vm), ...requestNotes] : notesToRepeat(specNotes(state, vm.spec)),
    ),
  };
}
