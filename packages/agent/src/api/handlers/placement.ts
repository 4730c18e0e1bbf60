/** Handlers that explain where a VM is or would be placed, and that place one by hand. */

import { specNeeds } from '@n3x/core/access/needs';
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { draftVm } from '@n3x/core/machine/vm/vm';
import { noteFields } from '@n3x/core/model/note';
import { newVmNotes } from '@n3x/core/notes/new-vm';
import { explainPlacement } from '@n3x/core/scheduler/explain';
import { type DecisionExplanation, explainDecision } from '@n3x/core/scheduler/explain-decision';
import { doubtedPeerOf } from '@n3x/core/scheduler/held';
import { vmDataSafety } from '../../views/snapshot-view.ts';
import type { Call } from '../calls/call.ts';
import { changedVm, condition } from '../calls/change.ts';
import { knownVm } from '../calls/unknown-object.ts';
import { doubtedPeerNotes } from './doubted-peer.ts';
import { checkVmRequest } from './vm-request.ts';

type View = RouteResult<'explainVm'>;
type Explained = ReturnType<typeof explainPlacement> & Partial<Pick<DecisionExplanation, 'decision'>>;

/** Converts an explanation into the API's answer. The answer shares no array with the state. */
function explanationView(explanation: Explained, asOf: View['asOf'], index: number, stale: boolean): View {
  const { displaces, hosts, decision, ...rest } = explanation;
  const hostViews = hosts.map(({ rules, parts, ...host }) => ({ ...host, rules: [...rules], parts: [...parts] }));
  const decisionView =
    decision === undefined || decision === null ? null : { ...decision, excluded: [...decision.excluded] };
  return { ...rest, asOf, displaces: [...displaces], hosts: hostViews, decision: decisionView, index, stale };
}

/** `GET /v1/vms/:name/placement` */
async function explainVm(call: Call<'explainVm'>): Promise<View> {
  const { asOf, consistency } = call.query;
  const state = await call.stateFor(consistency);
  const vm = knownVm(state, call.params.name);
  const explanation = asOf === 'decision' ? explainDecision(state, vm) : explainPlacement(state, vm);
  return { ...explanationView(explanation, asOf, state.index, consistency === 'stale'), ...vmDataSafety(state, vm) };
}

/** `POST /v1/vms/plan` */
async function planVm(call: Call<'planVm'>): Promise<View> {
  const state = await call.stateFor('linearizable');
  const { name, spec, power } = call.body;
  for (const need of specNeeds(state, name, spec)) call.caller.require(need);
  const requestNotes = await checkVmRequest(call, { kind: 'vm', name, spec, power });
  const at = { index: state.index, atMs: Date.now() };
  const draft = draftVm(state, state.cluster, { name, uid: 'plan', spec, power }, at);
  if (draft.type !== 'refused') {
    const notes = [...newVmNotes(state, name, spec, power), ...requestNotes];
    return { ...explanationView(explainPlacement(state, draft.vm), 'now', state.index, false), ...noteFields(notes) };
  }
  const { verdict } = draft;
  if (verdict.ok) throw new N3xError('N3X_INTERNAL', `VM ${name} was refused without a reason`);
  const { code, message, details } = verdict.error;
  throw new N3xError(code, message, { details: { ...details } });
}

/** `POST /v1/vms/:name/place` */
async function placeVm(call: Call<'placeVm'>): Promise<RouteResult<'placeVm'>> {
  const { name } = call.params;
  const state = await call.stateFor('linearizable');
  const vm = state.vm(name);
  call.requireConsent(doubtedPeerNotes(state, vm && doubtedPeerOf(state, vm), call.body.host));
  const result = await call.command({ type: 'vmPlace', name, host: call.body.host, ...condition(call) });
  return await changedVm(call, name, result);
}

/** Handlers for the placement of VMs, by operation id. */
export const PLACEMENT_HANDLERS = { explainVm, planVm, placeVm };
