/** API handlers that list, create, delete, start, stop, restart and protect VMs. */

import { randomUUID } from 'node:crypto';
import type { BriefResult, RouteResult } from '@n3x/core/api/routes';
import type { Command } from '@n3x/core/machine/command';
import { findProject } from '@n3x/core/machine/project/find';
import { vmsOfProject } from '@n3x/core/machine/state/project-use';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type Note, noteFields } from '@n3x/core/model/note';
import type { Vm } from '@n3x/core/model/vm/vm';
import { firstStartNotes, sharingAtStart, yieldingCopyNotes } from '@n3x/core/notes/collisions';
import { leftDataNotes } from '@n3x/core/notes/data-places';
import { liveMigrationObstacle, newVmNotes } from '@n3x/core/notes/new-vm';
import { notesToRepeat } from '@n3x/core/notes/once';
import { pendingNotes } from '@n3x/core/notes/pending';
import { specNotes } from '@n3x/core/notes/spec';
import { deletionNotes } from '@n3x/core/notes/successors';
import { situationOfVm } from '@n3x/core/situation/situations';
import { liveTargets } from '../../views/live-targets.ts';
import { vmDataSafety } from '../../views/snapshot-view.ts';
import { vmBrief, vmView } from '../../views/views.ts';
import { copiesFields } from '../../views/warning-view.ts';
import type { Call } from '../calls/call.ts';
import { changedVm, condition } from '../calls/change.ts';
import { isPast } from '../calls/past-state.ts';
import { standpointOf } from '../calls/standpoint.ts';
import { knownVm, unknownObject } from '../calls/unknown-object.ts';
import { checkVmRequest } from './vm-request.ts';

/** `GET /v1/vms` */
function listVms(call: Call<'listVms'>): Promise<RouteResult<'listVms'> | BriefResult<'listVms'>> {
  const { project, view } = call.query;
  const visibleVms = (state: ClusterState): Vm[] => {
    if (project !== undefined && (findProject(state, project) ?? findProject(call.stateNow(), project)) === undefined)
      throw unknownObject(call.stateNow(), 'project', project);
    const vms = project === undefined ? state.vms() : vmsOfProject(state, project);
    return [...vms].filter(({ name }) => call.caller.sees('vm', name));
  };
  if (view === 'brief') return call.list(call.query, (state) => visibleVms(state).map((vm) => vmBrief(state, vm)));
  // These fields describe the VM's replicas and backups. A query for a past state omits them: measured against the
  // current time, every copy would look overdue.
  const copies = (state: ClusterState, vm: Vm) => (isPast(call.query) ? {} : copiesFields(state, vm, Date.now()));
  return call.list(call.query, (state) =>
    visibleVms(state).map((vm) => Object.assign(vmView(state, vm), copies(state, vm))),
  );
}

/** `GET /v1/vms/:name` */
async function getVm(call: Call<'getVm'>): Promise<RouteResult<'getVm'>> {
  const state = await call.stateFor(call.query.consistency);
  const vm = knownVm(state, call.params.name);
  const situation = situationOfVm(state, vm, standpointOf(call));
  return {
    ...vmView(state, vm),
    ...vmDataSafety(state, vm),
    ...liveTargets(state, vm),
    ...(situation && { situation }),
  };
}

/** `POST /v1/vms` */
async function createVm(call: Call<'createVm'>): Promise<RouteResult<'createVm'>> {
  const { name, spec, power } = call.body;
  const requestNotes = await checkVmRequest(call, { kind: 'vm', name, spec, power });
  const result = await call.command({ type: 'vmCreate', name, uid: randomUUID(), spec, power });
  const answer = await changedVm(call, name, result);
  const state = call.stateNow();
  // A repeated request gets only the warnings again.
  if (!result.changed) return { ...answer, ...noteFields(notesToRepeat(specNotes(state, spec))) };
  // The reason why this VM can never migrate live, if there is one.
  const neverLive = liveMigrationObstacle(state, spec);
  return {
    ...answer,
    ...noteFields([...newVmNotes(state, name, spec, power), ...requestNotes]),
    ...(neverLive && { neverLive }),
  };
}

/** `DELETE /v1/vms/:name` */
async function deleteVm(call: Call<'deleteVm'>): Promise<RouteResult<'deleteVm'>> {
  const keepVolumes = call.query.keepVolumes === 'true' ? { keepVolumes: true } : {};
  const name = call.params.name;
  const state = call.stateNow();
  const notes = noteFields([
    ...deletionNotes(state, state.vm(name), keepVolumes.keepVolumes),
    ...leftDataNotes(state, state.vm(name)),
  ]);
  return { ...(await call.change({ type: 'vmDelete', name, ...keepVolumes, ...condition(call) })), ...notes };
}

/** `POST /v1/vms/:name/start` */
async function startVm(call: Call<'startVm'>): Promise<RouteResult<'startVm'>> {
  const { name } = call.params;
  const state = call.stateNow();
  const vm = state.vm(name);
  // If this state is old, the state machine refuses what was not accepted.
  const sharing = vm && sharingAtStart(state, vm);
  if (sharing !== undefined) call.requireConsent([sharing.note]);
  const shares = sharing && { shares: sharing.shares };
  const command = { type: 'vmSetPower', name, power: 'running', ...shares, ...condition(call) } as const;
  return await runVmCommand(call, command, vm && [...firstStartNotes(state, vm), ...yieldingCopyNotes(state, vm)]);
}

/** `POST /v1/vms/:name/stop` */
async function stopVm(call: Call<'stopVm'>): Promise<RouteResult<'stopVm'>> {
  return await runVmCommand(call, {
    type: 'vmSetPower',
    name: call.params.name,
    power: 'stopped',
    ...forceOf(call),
    ...condition(call),
  });
}

/** `POST /v1/vms/:name/restart` */
async function restartVm(call: Call<'restartVm'>): Promise<RouteResult<'restartVm'>> {
  return await runVmCommand(call, { type: 'vmRestart', name: call.params.name, ...forceOf(call), ...condition(call) });
}

/** `POST /v1/vms/:name/protect` */
async function protectVm(call: Call<'protectVm'>): Promise<RouteResult<'protectVm'>> {
  return await runVmCommand(call, { type: 'vmProtect', name: call.params.name, isOn: true, ...condition(call) });
}

/** `POST /v1/vms/:name/unprotect` */
async function unprotectVm(call: Call<'unprotectVm'>): Promise<RouteResult<'unprotectVm'>> {
  return await runVmCommand(call, { type: 'vmProtect', name: call.params.name, isOn: false, ...condition(call) });
}

function forceOf({ query }: Call<'stopVm'> | Call<'restartVm'>): { force?: true } {
  return query.force === 'true' ? { force: true } : {};
}

type ChangeCall = Call<'startVm'> | Call<'stopVm'> | Call<'restartVm'> | Call<'protectVm'> | Call<'unprotectVm'>;

/**
 * Runs a command on a VM and returns the changed VM. After a power command, the answer also has notes about the VM's
 * pending changes.
 */
async function runVmCommand(
  call: ChangeCall,
  command: Command,
  notes: readonly Note[] = [],
): Promise<RouteResult<'startVm'>> {
  const { name } = call.params;
  const before = call.backend.state()?.vm(name);
  const answer = await changedVm(call, name, await call.command(command));
  const after = before?.pending && call.backend.state()?.vm(name);
  const isAboutPower = command.type === 'vmSetPower' || command.type === 'vmRestart';
  const pending = before && after && isAboutPower ? pendingNotes(call.stateNow(), before, after) : [];
  return { ...answer, ...noteFields([...notes, ...pending]) };
}

/** Handlers for VMs, by operation id. */
export const VM_HANDLERS = { listVms, createVm, getVm, deleteVm, startVm, stopVm, restartVm, protectVm, unprotectVm };
