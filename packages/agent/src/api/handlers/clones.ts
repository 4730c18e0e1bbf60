/** Handlers that clone and rename VMs. */

import { randomUUID } from 'node:crypto';
import type { RouteResult } from '@n3x/core/api/routes';
import type { VmCommand } from '@n3x/core/machine/vm/commands';
import type { Call } from '../calls/call.ts';
import { changedVm, condition } from '../calls/change.ts';
import { snapshotIdOf } from './snapshots.ts';

type Answer = RouteResult<'cloneVm'>;

/** Proposes a clone or a rename, and answers with the VM under its new name and the command's notes. */
async function proposeAndAnswer(
  call: Call<'cloneVm'> | Call<'renameVm'>,
  command: VmCommand<'vmClone' | 'vmRename'>,
): Promise<Answer> {
  const result = await call.command(command);
  const notes = String(result.values?.['notes'] ?? '');
  return { ...(await changedVm(call, command.to, result)), ...(notes !== '' && { notes: notes.split('\n') }) };
}

/** `POST /v1/vms/:name/clone` */
async function cloneVm(call: Call<'cloneVm'>): Promise<Answer> {
  const { name } = call.params;
  const { to, snapshot, host, start, quiesce, interfaces } = call.body;
  return await proposeAndAnswer(call, {
    type: 'vmClone',
    name,
    to,
    uid: randomUUID(),
    power: start ? 'running' : 'stopped',
    ...(snapshot && { snapshot: await snapshotIdOf(call, name, snapshot) }),
    ...(host && { host }),
    ...(quiesce !== undefined && { quiesce }),
    ...(interfaces && { interfaces }),
  });
}

/** `POST /v1/vms/:name/rename` */
function renameVm(call: Call<'renameVm'>): Promise<Answer> {
  const { to, force } = call.body;
  return proposeAndAnswer(call, { type: 'vmRename', ...call.params, to, ...(force && { force }), ...condition(call) });
}

/** Handlers for clones and renames, by operation id. */
export const CLONE_HANDLERS = { cloneVm, renameVm };
