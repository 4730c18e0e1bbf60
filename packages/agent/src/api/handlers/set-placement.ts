/** Handlers that explain where the VMs of a set are placed, or would be placed if the set were created. */

import { specNeeds } from '@n3x/core/access/needs';
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { NONE } from '@n3x/core/base/none';
import { vmSetQuotaExcess } from '@n3x/core/machine/project/quota';
import { setProgress } from '@n3x/core/machine/set/progress';
import { templateRefusal } from '@n3x/core/machine/set/set';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { draftVm } from '@n3x/core/machine/vm/vm';
import type { Cluster } from '@n3x/core/model/cluster/cluster';
import { noteFields } from '@n3x/core/model/note';
import { memberName, memberSpec } from '@n3x/core/model/set/vm-set';
import type { Vm } from '@n3x/core/model/vm/vm';
import { newMemberNotes, newVmNotes } from '@n3x/core/notes/new-vm';
import { type MemberPlacement, placeTogether } from '@n3x/core/scheduler/set-placement';
import type { Call } from '../calls/call.ts';
import { knownObject } from '../calls/unknown-object.ts';
import { checkVmRequest } from './vm-request.ts';

type View = RouteResult<'explainSet'>;

function memberViews(members: readonly MemberPlacement[]): View['members'] {
  return members.map(({ displaces, ...member }) => ({ ...member, displaces: [...displaces] }));
}

/** `GET /v1/sets/:name/placement` */
async function explainSet(call: Call<'explainSet'>): Promise<View> {
  const { consistency } = call.query;
  const { name } = call.params;
  const state = await call.stateFor(consistency);
  const set = knownObject(state, 'vmset', name);
  // `places` are the wanted members, and `excess` those that exist but are no longer wanted.
  const { places, excess } = setProgress(state, set);
  const vms = [...places, ...excess].flatMap(({ vm }) => vm ?? []);
  const members = memberViews(placeTogether(state, vms, call.backend.local().hostId ?? NONE));
  return { name, replicas: set.replicas, members, index: state.index, stale: consistency === 'stale' };
}

type Body = Call<'planSet'>['body'];

/** The members of a set that does not exist yet. Throws the same errors as its creation. */
function draftMembers(state: ClusterState, cluster: Cluster, { name, template, replicas, power }: Body): Vm[] {
  const refusal = templateRefusal(state, name, template);
  if (refusal?.ok === false)
    throw new N3xError(refusal.error.code, refusal.error.message, { details: { ...refusal.error.details } });
  const at = { index: state.index, atMs: Date.now() };
  return Array.from({ length: replicas }, (_, ordinal): Vm => {
    const spec = memberSpec(name, template);
    const member = { name: memberName(name, ordinal), uid: `plan.${ordinal}`, spec, power, set: name };
    if (state.vm(member.name) !== undefined) {
      const message = `a VM ${member.name} already exists outside the set ${name}: choose another name`;
      throw new N3xError('N3X_CONFLICT', message, { details: { name: member.name } });
    }
    const draft = draftVm(state, { ...cluster, nextVmOrdinal: cluster.nextVmOrdinal + ordinal }, member, at);
    if (draft.type !== 'refused') return draft.vm;
    const { verdict } = draft;
    if (verdict.ok) throw new N3xError('N3X_INTERNAL', `VM ${member.name} was refused without a reason`);
    const { code, message, details } = verdict.error;
    throw new N3xError(code, message, { details: { ...details } });
  });
}

/** `POST /v1/sets/plan` */
async function planSet(call: Call<'planSet'>): Promise<View> {
  const { body } = call;
  const { name, replicas, template } = body;
  const requestNotes = await checkVmRequest(call, { kind: 'vmset', name, spec: template });
  const state = await call.stateFor('linearizable');
  if (state.table('vmset').get(name) !== undefined || state.vm(name) !== undefined) {
    const what = state.vm(name) === undefined ? 'set' : 'VM';
    const message = `a ${what} ${name} already exists: \`n3xctl vm explain ${name}\` shows where it runs`;
    throw new N3xError('N3X_CONFLICT', message, { details: { name } });
  }
  for (const need of specNeeds(state, name, template)) call.caller.require(need);
  const vms = draftMembers(state, state.cluster, body);
  const quotaExcess = vmSetQuotaExcess(state, name, template, replicas);
  const allowedCount = quotaExcess?.allowed ?? replicas;
  const members = memberViews(placeTogether(state, vms.slice(0, allowedCount), call.backend.local().hostId ?? NONE));
  const overQuota = vms.slice(allowedCount).map((vm) => ({
    name: vm.name,
    host: null,
    choice: null,
    displaces: [],
    summary: quotaExcess?.message ?? '',
  }));
  const notes = noteFields([
    ...newVmNotes(state, name, template),
    ...newMemberNotes(state, { name, template, replicas }),
    ...requestNotes,
  ]);
  return { name, replicas, members: [...members, ...overQuota], ...notes, index: state.index, stale: false };
}

/** Handlers for the placement of sets, by operation id. */
export const SET_PLACEMENT_HANDLERS = { explainSet, planSet };
