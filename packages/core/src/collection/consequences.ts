/** What the steps of a plan mean for guests and their data. */
import type { Planned } from '../api/collection-routes.ts';
import type { Steps } from '../base/steps.ts';
import { type Declarable, declarationOf, findDeclarable } from '../machine/collection/members.ts';
import { keepsFewerBackups } from '../machine/deletion/risks.ts';
import { setQuotaExcess } from '../machine/project/quota.ts';
import { same } from '../machine/state/difference.ts';
import { waitsForHost } from '../machine/state/indexes.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { changeNotes } from '../machine/vm/change-notes.ts';
import { buildCauses } from '../machine/vm/spec-changes.ts';
import { draftVm } from '../machine/vm/vm.ts';
import { volumeSpecs } from '../machine/volume/volumes.ts';
import { DECLARED_MAX } from '../model/collection.ts';
import { type Vm, type VmSpec, vmPriority } from '../model/vm.ts';
import { isMember, memberName, memberSpec, type VmSet } from '../model/vm-set.ts';
import { placeTogether } from '../scheduler/set-placement.ts';

function specOf(object: Declarable): VmSpec | undefined {
  const declared = declarationOf(object);
  if (declared.kind === 'vm') return declared.spec;
  return declared.kind === 'vmset' ? declared.template : undefined;
}

function failedBefore(object: Vm | VmSet, spec: VmSpec): string[] {
  const past = [...(object.revisions ?? [])].findLast((one) => same('spec' in one ? one.spec : one.template, spec));
  return past?.outcome === 'failed' ? [`this spec has failed before: ${past.message ?? 'it did not get ready'}`] : [];
}

/** The consequences of a change. */
export function ofChange(
  state: ClusterState,
  before: Declarable,
  after: Declarable,
): Pick<Planned, 'restarts' | 'notes'> {
  if (before.kind === 'network' && after.kind === 'network') {
    const told = ({ spec }: typeof before) => [spec.dns, spec.ipv4?.gateway, spec.ipv6?.gateway];
    const notes = same(told(before), told(after))
      ? []
      : ['existing VMs keep the gateway and name servers that they were given'];
    return { restarts: false, notes };
  }
  if (before.kind === 'backupschedule' && after.kind === 'backupschedule') {
    const notes = keepsFewerBackups(before, after.settings) ? ['deletes its existing backups sooner'] : [];
    return { restarts: false, notes };
  }
  const old = specOf(before);
  const next = specOf(after);
  if (!('uid' in before && 'uid' in after) || old === undefined || next === undefined || same(old, next)) {
    return { restarts: false, notes: [] };
  }
  const causes = buildCauses(old, next);
  const inGuest = changeNotes(state, after.kind === 'vm' ? after.name : memberName(after.name, 0), old, next);
  if (causes.length === 0)
    return { restarts: false, notes: inGuest.length > 0 ? inGuest : ['takes effect without a restart'] };
  const hasGuests = before.kind === 'vm' ? before.assignment !== null : before.replicas > 0;
  const restarts = hasGuests && before.power !== 'stopped' && after.power !== 'stopped';
  const pace = after.kind === 'vmset' ? ` its VMs, ${after.maxUnavailable} at a time` : '';
  const effect = restarts
    ? `rebuilds and restarts${pace}, because of ${causes.join(' and ')}`
    : 'takes effect at the next start';
  return { restarts, notes: [effect, ...inGuest, ...failedBefore(before, next)] };
}

/** Warns if a new VM gets an empty volume although the data of its predecessor is still there. */
export function ofCreation(state: ClusterState, object: Declarable): string[] {
  if (object.kind !== 'vm' || volumeSpecs(object.spec).length === 0) return [];
  const fresh = volumeSpecs(object.spec).flatMap(({ name, from }) => (from === undefined ? name : []));
  return [...state.table('volume').all()]
    .filter(({ formerVm, name, deleting }) => formerVm === object.name && fresh.includes(name) && deleting !== true)
    .map(
      ({ name, uid }) => `volume ${name} starts empty: for the data of the former ${object.name}, add "from: ${uid}"`,
    );
}

/** The consequences of pruning. */
export function ofDeletion(object: Declarable): string[] {
  if (object.kind === 'backuptarget' || object.kind === 'backupschedule') return ['its backups are kept'];
  if (object.kind === 'project') return ['users and keys lose their roles in it'];
  const spec = specOf(object);
  return spec !== undefined && volumeSpecs(spec).length > 0 ? ['its volumes are kept'] : [];
}

/** The members of a set that need a host. Notes why the others cannot be created. */
function comingMembers(state: ClusterState, set: VmSet, planned: Planned, earlier: number): Vm[] {
  const { cluster } = state;
  const template = specOf(set);
  if (cluster === undefined || template === undefined || set.power === 'stopped') return [];
  const spec = memberSpec(set.name, template);
  const names = Array.from({ length: set.replicas }, (_, ordinal) => memberName(set.name, ordinal));
  const missing = names.filter((name) => !isMember(set, state.vm(name)));
  const over = setQuotaExcess(state, set.name, template, missing.length);
  const drafts = missing.flatMap((name, at): Vm[] => {
    const counters = { ...cluster, nextVmOrdinal: cluster.nextVmOrdinal + earlier + at };
    const draft = draftVm(
      state,
      counters,
      { name, uid: name, spec, power: 'running', set: set.name },
      { index: state.index, atMs: 0 },
    );
    const refusal = draft.type === 'refused' && !draft.verdict.ok ? draft.verdict.error.message : undefined;
    const summary = over !== undefined && at >= over.allowed ? over.message : refusal;
    if (summary !== undefined) planned.placements.push({ name, host: null, summary });
    return summary === undefined && draft.type === 'new' ? [draft.vm] : [];
  });
  return [
    ...names.flatMap((name) => state.vm(name) ?? []).filter((vm) => isMember(set, vm) && waitsForHost(vm)),
    ...drafts,
  ];
}

/** Adds the likely hosts of about the first {@link DECLARED_MAX} VMs. `state` is the state after the plan. */
export function* addPlacements(state: ClusterState, plan: readonly Planned[]): Steps<void> {
  let unplaced = 0;
  const waiting: { vm: Vm; planned: Planned }[] = [];
  for (const planned of plan) {
    if (!['create', 'change'].includes(planned.action) || waiting.length + unplaced >= DECLARED_MAX) continue;
    const object = findDeclarable(state, planned);
    if (object?.kind === 'vm' && waitsForHost(object)) waiting.push({ vm: object, planned });
    if (object?.kind !== 'vmset') continue;
    for (const vm of comingMembers(state, object, planned, waiting.length)) waiting.push({ vm, planned });
    unplaced += planned.placements.length;
    yield;
  }
  waiting.sort((a, b) => vmPriority(b.vm) - vmPriority(a.vm));
  const placed = placeTogether(
    state,
    waiting.map(({ vm }) => vm),
    0,
  );
  for (const [at, { name, choice, summary }] of placed.entries()) {
    waiting[at]?.planned.placements.push({ name, host: choice, summary });
  }
}
