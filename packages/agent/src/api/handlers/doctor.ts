/** Checks of a host. */
import type { Examination } from '@n3x/core/api/doctor-routes';
import { votersNote } from '@n3x/core/control/voters-note';
import type { Call } from '../call.ts';
import { unknownObject } from '../unknown-object.ts';

/** `GET /v1/hosts/:name/doctor` */
async function examineHost(call: Call<'examineHost'>): Promise<Examination> {
  const { name } = call.params;
  const state = await call.stateFor('stale');
  if (state.hostByName(name) === undefined) throw unknownObject(state, 'host', name);
  const note = votersNote(state);
  const finding =
    note === undefined
      ? { status: 'ok' as const, message: 'all voters are reachable', remedy: '' }
      : { status: 'warn' as const, message: note, remedy: 'n3xctl token create' };
  return { host: name, atMs: Date.now(), findings: [{ id: 'quorum', ...finding }] };
}

/** Handlers that examine hosts, by operation id. */
export const DOCTOR_HANDLERS = { examineHost };
