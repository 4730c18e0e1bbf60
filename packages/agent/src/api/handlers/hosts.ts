/** Handlers for hosts, and for the event history of the cluster. */

import { projectOfObject } from '@n3x/core/access/needs';
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { findProject } from '@n3x/core/machine/project/find';
import { type ClusterEvent, givesName, inOrderOfTime } from '@n3x/core/model/event';
import { noteFields } from '@n3x/core/model/note';
import { departureNotes } from '@n3x/core/notes/host';
import { situationsOfHost } from '@n3x/core/situation/situations';
import { exposedSecretsField } from '../../views/secret-view.ts';
import { hostData } from '../../views/snapshot-view.ts';
import { hostView } from '../../views/views.ts';
import type { Call } from '../calls/call.ts';
import { isPast } from '../calls/past-state.ts';
import { ProjectBirths } from '../calls/project-births.ts';
import { standpointOf } from '../calls/standpoint.ts';
import { knownHost, unknownObject } from '../calls/unknown-object.ts';

/** `GET /v1/hosts` */
function listHosts(call: Call<'listHosts'>): Promise<RouteResult<'listHosts'>> {
  return call.list(call.query, (state) => {
    // The state does not record who was the leader, so a query about the past shows none (id 0).
    const leaderId = isPast(call.query) ? 0 : call.backend.local().leaderId;
    return [...state.hosts()].map((host) => hostView(state, host, leaderId));
  });
}

/** `GET /v1/hosts/:name` */
async function getHost(call: Call<'getHost'>): Promise<RouteResult<'getHost'>> {
  const state = await call.stateFor(call.query.consistency);
  const host = knownHost(state, call.params.name);
  const data = hostData(state, host, (vm) => call.caller.sees('vm', vm));
  const situations = situationsOfHost(state, host, standpointOf(call), (kind, name) => call.caller.sees(kind, name));
  return {
    ...hostView(state, host, call.backend.local().leaderId),
    ...data,
    ...(situations.length > 0 && { situations }),
  };
}

/** `POST /v1/hosts/:name/settings` */
async function setHost(call: Call<'setHost'>): Promise<RouteResult<'setHost'>> {
  const { role, labels, cordoned } = call.body;
  return await call.change({
    type: 'hostSet',
    name: call.params.name,
    ...(role === undefined ? {} : { role }),
    ...(labels === undefined ? {} : { labels }),
    ...(cordoned === undefined ? {} : { cordoned }),
  });
}

/** Time in ms between two checks whether a host has left. */
const POLL_MS = 50;
/** Part of the request's time limit, in ms, that is reserved for sending the answer. */
const ANSWER_MS = 250;

/**
 * Maximum wait in ms for a compromised host to leave. It is short so that the answer arrives in time: the removal may
 * have revoked the caller's key, and then it cannot ask again.
 */
const COMPROMISED_WAIT_MS = 3_000;

/**
 * Removes a host that an attacker may control, which also revokes keys and join tokens. Answers with what was revoked.
 */
async function removeCompromised(call: Call<'removeHost'>): Promise<RouteResult<'removeHost'>> {
  const { name } = call.params;
  if (name === call.backend.local().name) {
    throw new N3xError('N3X_REFUSED', `this request went to host ${name} itself: run it on another server`);
  }
  const deadline = performance.now() + Math.min(COMPROMISED_WAIT_MS, call.timeoutMs / 2);
  const {
    changed,
    index,
    values = {},
  } = await call.command({ type: 'hostRemove', name, force: true, compromised: true });
  const numberValue = (what: string): number => Number(values[what] ?? 0);
  const isLeaving = (): boolean => call.stateNow().host(numberValue('hostId')) !== undefined;
  while (isLeaving() && performance.now() < deadline) await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  // The value `named` lists revoked keys, one on each line: `ID TYPE PRINCIPAL`.
  const lines = String(values['named'] ?? '').matchAll(/^(\S+) (\S+) (.+)$/gm);
  const named = [...lines].map(([, id = '', type = '', principal = '']) => ({ id, type, principal }));
  const revoked = { keys: numberValue('keys'), tokens: numberValue('tokens'), named };
  return { changed, index, vms: numberValue('vms'), revoked, leaving: isLeaving() };
}

/** `POST /v1/hosts/:name/rekey` */
async function rekeyHost(call: Call<'rekeyHost'>): Promise<RouteResult<'rekeyHost'>> {
  const { changed, index, values } = await call.command({ type: 'hostRekeyAsk', name: call.params.name });
  return { changed, index, formerPeerId: String(values?.['peerId']) };
}

/** `POST /v1/hosts/:name/resync` */
async function resyncHost(call: Call<'resyncHost'>): Promise<RouteResult<'resyncHost'>> {
  const { changed, index, values } = await call.command({ type: 'hostResync', name: call.params.name, ...call.body });
  return { changed, index, differs: values?.['differs'] === 1 };
}

/** `DELETE /v1/hosts/:name`: answers once the host has left the cluster. */
async function removeHost(call: Call<'removeHost'>): Promise<RouteResult<'removeHost'>> {
  const notes = noteFields(departureNotes(call.stateNow(), call.params.name));
  if (call.query.compromised)
    return { ...(await removeCompromised(call)), ...exposedSecretsField(call.stateNow(), call.params.name), ...notes };
  const { name } = call.params;
  if (name === call.backend.local().name) {
    throw new N3xError('N3X_REFUSED', `a host cannot remove itself: use \`n3xctl cluster leave\` on ${name}`);
  }
  const deadline = performance.now() + call.timeoutMs - ANSWER_MS;
  const { changed, index, values } = await call.command({ type: 'hostRemove', name, force: call.query.force });
  const hostId = Number(values?.['hostId']);
  while (call.stateNow().host(hostId) !== undefined || call.stateNow().index < index) {
    if (call.signal.aborted || performance.now() > deadline) {
      const message = `host ${name} is being removed, but has not left the cluster yet: this needs a majority of the voters; repeat the request to keep waiting`;
      throw new N3xError('N3X_TIMEOUT', message, { details: { outcome: 'unknown' } });
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
  return { changed, index, vms: Number(values?.['vms'] ?? 0), ...exposedSecretsField(call.stateNow(), name), ...notes };
}

/** `GET /v1/events`: the newest `limit` matching events, oldest first. */
async function listEvents(call: Call<'listEvents'>): Promise<RouteResult<'listEvents'>> {
  const { consistency, kind, name, current, limit, project } = call.query;
  const state = await call.stateFor(consistency);
  const items: ClusterEvent[] = [];
  // Only a cluster-wide role may see the events of an earlier project with the same name, so note when each project was
  // created.
  const projectCreations = new ProjectBirths();
  for (const event of state.events()) projectCreations.note(event);
  for (const event of state.events()) {
    if (kind !== undefined && event.about.kind !== kind) continue;
    if (name !== undefined && event.about.name !== name) continue;
    if (current && kind !== undefined && name !== undefined && givesName(event.reason)) items.length = 0;
    const eventProject = projectOfObject(state, event.about.kind, event.about.name);
    if (project !== undefined && eventProject !== project) continue;
    if (projectCreations.shows(call.caller, event.about.kind, eventProject, event.index)) items.push(event);
  }
  // A deleted project may still have events.
  if (project !== undefined && items.length === 0 && findProject(state, project) === undefined)
    throw unknownObject(state, 'project', project);
  return { items: inOrderOfTime(items).slice(-limit), index: state.index, stale: consistency === 'stale' };
}

/** Handlers for hosts and events, by operation id. */
export const HOST_HANDLERS = { listHosts, getHost, setHost, removeHost, rekeyHost, resyncHost, listEvents };
