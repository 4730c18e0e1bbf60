/** Handlers that plan and apply a collection, and that export objects as declarations. */
import { randomUUID } from 'node:crypto';
import { contentNeeds, itemNeeds, projectOfObject } from '@n3x/core/access/needs';
import type { Declaration } from '@n3x/core/api/collection-routes';
import type { RouteResult } from '@n3x/core/api/routes';
import { type ErrorBody, N3xError } from '@n3x/core/base/errors';
import { addNotes } from '@n3x/core/collection/consequences';
import { exportGaps, presentDeclaration, settingsOf } from '@n3x/core/collection/described';
import { planCollection as makePlan, type Plan, requestDigest } from '@n3x/core/collection/plan';
import { outdatedPlanText } from '@n3x/core/machine/collection/collection';
import { stepsOf } from '@n3x/core/machine/collection/commands';
import { declarables, findDeclarable, referenceText } from '@n3x/core/machine/collection/members';
import { same } from '@n3x/core/machine/state/difference';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isOriginalKind } from '@n3x/core/model/collection/collection';
import { planHarms } from '@n3x/core/model/consent';
import type { Note } from '@n3x/core/model/note';
import type { SubjectKind } from '@n3x/core/model/object-kinds';
import { USER_NETWORKING } from '@n3x/core/model/user/role';
import { checkRepositoryPlace } from '../../backups/repository-place.ts';
import { slicedQueue } from '../../base/sliced-queue.ts';
import type { Call } from '../calls/call.ts';
import { checkCatalogue } from '../calls/catalogue.ts';
import { knownProject } from '../calls/unknown-object.ts';
import { holdsParts, knownFileNotes, openNewTarget } from './backup-keys.ts';
import { checkTimeZone } from './backup-settings.ts';
import { DeviceCheck } from './device-check.ts';
import { assertMtuFits, assertNetworkFits } from './network-fit.ts';
import { checkVmRequest } from './vm-request.ts';
import { replicaNotes } from './volumes.ts';

type PlanCall = Call<'planCollection'> | Call<'applyCollection'>;

/** Computes one plan at a time, in short slices, so that a large plan does not block the event loop. */
const inSlices = slicedQueue();

/** What {@link checkObject} has found, by the `referenceText` of each object. */
interface Findings {
  /** The errors of the objects that failed a check. */
  readonly refusals: Map<string, ErrorBody>;
  /** The notes on the objects that passed. */
  readonly doubts: Map<string, Note[]>;
}

/**
 * Checks one declared object as its own route would before proposing a command. Throws if it is refused, and otherwise
 * returns the notes on it.
 */
async function checkObject(
  call: PlanCall,
  state: ClusterState,
  declared: Declaration,
  devices: DeviceCheck,
): Promise<Note[]> {
  if (declared.kind === 'vm') return await checkVmRequest(call, declared, devices);
  if (declared.kind === 'vmset') return await checkVmRequest(call, { ...declared, spec: declared.template }, devices);
  const before = findDeclarable(state, declared);
  if (declared.kind === 'backupschedule') checkTimeZone(declared.timeZone);
  // The remaining checks are only for new objects.
  if (
    declared.kind === 'network' &&
    before?.kind === 'network' &&
    call.caller.allows({ action: 'network.set', name: declared.name })
  ) {
    const { vxlan, mtu } = declared.spec.link ?? {};
    if (vxlan !== undefined && mtu !== undefined && mtu !== before.spec.link?.mtu)
      await assertMtuFits(call, declared.name, mtu);
  }
  if (before !== undefined) return [];
  if (declared.kind === 'image' && declared.source.type === 'catalogue') checkCatalogue(declared.source.entry);
  if (declared.kind === 'backuptarget' && call.caller.allows({ action: 'backuptarget.add', name: declared.name })) {
    holdsParts(state, declared, {});
    const placeNotes = await checkRepositoryPlace(
      { name: declared.name, settings: declared },
      call.backend.local().name,
    );
    return [...placeNotes, ...knownFileNotes(state, declared)];
  }
  if (declared.kind === 'network' && call.caller.allows({ action: 'network.create', name: declared.name })) {
    await assertNetworkFits(call, declared);
  }
  return [];
}

async function checkAll(call: PlanCall, state: ClusterState): Promise<Findings> {
  const findings: Findings = { refusals: new Map(), doubts: new Map() };
  // The devices whose mappings this request changes. No host knows the new mappings yet, so none is asked about them.
  const remappedDevices = call.body.objects.flatMap((one) =>
    one.kind === 'device' && !same(one.mappings, state.table('device').get(one.name)?.mappings) ? one.name : [],
  );
  const devices = new DeviceCheck(call, remappedDevices);
  for (const declared of call.body.objects) {
    try {
      findings.doubts.set(referenceText(declared), await checkObject(call, state, declared, devices));
    } catch (error) {
      if (!(error instanceof N3xError)) throw error;
      findings.refusals.set(referenceText(declared), error.toBody());
    }
  }
  return findings;
}

/** Throws unless the caller may read every declared object. */
function requireReading(call: PlanCall): void {
  for (const { kind, name } of call.body.objects) {
    const verb = kind === 'backuptarget' || kind === 'backupschedule' ? 'list' : 'get';
    call.caller.require({ action: `${kind}.${verb}`, name, project: projectOfObject(null, kind, name) });
  }
}

/** Computes the plan. Throws if it has a step that the caller may not even plan. */
async function planFor(call: PlanCall, state: ClusterState, { refusals, doubts }: Findings): Promise<Plan> {
  const { caller, params } = call;
  const steps = makePlan(state, params.name, call.body, {
    uid: randomUUID,
    sees: ({ kind, name }) => caller.sees(kind, name),
    refusal: (declared) => refusals.get(referenceText(declared)),
  });
  const plan = await inSlices(steps, call.signal);
  for (const planned of plan.view.objects) {
    if (planned.action === 'create' || planned.action === 'change')
      addNotes(planned, doubts.get(referenceText(planned)) ?? []);
  }
  if (caller.seesAllVms) return plan;
  // The result of a step can reveal volumes, networks and quotas outside the caller's projects.
  const permissions = [
    ...plan.command.items.flatMap((item) => (item.kind === 'project' ? itemNeeds(state, params.name, item) : [])),
    ...stepsOf(plan.command).flatMap((step) => contentNeeds(state, 'vm.plan', step)),
  ];
  for (const need of permissions) if (need.action !== USER_NETWORKING) caller.require(need);
  return plan;
}

/** `POST /v1/collections/:name/plan` */
async function planCollection(call: Call<'planCollection'>): Promise<RouteResult<'planCollection'>> {
  requireReading(call);
  const findings = await checkAll(call, await call.stateFor('linearizable'));
  const { view, after } = await planFor(call, call.stateNow(), findings);
  for (const planned of view.objects) {
    if (planned.action !== 'create' && planned.action !== 'change') continue;
    if (planned.fields.some(({ path }) => /^volumes\b/.test(path)))
      addNotes(planned, replicaNotes(after, after.vm(planned.name)));
  }
  return view;
}

/** `POST /v1/collections/:name/apply` */
async function applyCollection(call: Call<'applyCollection'>): Promise<RouteResult<'applyCollection'>> {
  const { name } = call.params;
  requireReading(call);
  const findings = await checkAll(call, await call.stateFor('linearizable'));
  const state = call.stateNow();
  // The state knows this request id, so this is a retry. It would get a different plan, because its first attempt has
  // changed the state. So propose an empty command with the same request id, which returns the first result.
  if (call.dryRun === undefined && state.request(call.options().requestId) !== undefined) {
    const request = requestDigest(name, call.body);
    return await call.change({ type: 'collectionApply', name, request, base: 0, items: [] });
  }
  const { view, command, writes } = await planFor(call, state, findings);
  // If the request names the plan that the user has reviewed, that plan must still be the current one.
  if ((call.body.plan ?? view.id) !== view.id) throw new N3xError('N3X_CONFLICT', outdatedPlanText(name));
  const refused = view.objects.find(({ action }) => action === 'refuse');
  if (refused !== undefined) {
    const message = `nothing was done, because of ${referenceText(refused)}: ${refused.notes[0]}`;
    throw new N3xError('N3X_REFUSED', message, { details: { errorCode: refused.errorCode, why: refused.notes[0] } });
  }
  if (writes) {
    call.caller.permit(command);
    call.requireConsent(planHarms(view));
  } else {
    if (call.dryRun === undefined) await call.caller.record();
    return { changed: false, index: view.index };
  }
  // Open or create the repository of each new backup target before proposing the command. restic runs as root, so the
  // caller's rights were checked above.
  for (const step of stepsOf(command)) {
    if (step.type !== 'backupTargetAdd' || call.dryRun !== undefined) continue;
    const { draft } = await openNewTarget(call, step, {}, true);
    // The step also carries the public key for the secrets in that repository.
    step.draft = draft;
  }
  return await call.change(command);
}

/** `GET /v1/export` */
async function exportObjects(call: Call<'exportObjects'>): Promise<RouteResult<'exportObjects'>> {
  const { project } = call.query;
  const isExported = (kind: SubjectKind, name: string): boolean =>
    (project === undefined || projectOfObject(call.stateNow(), kind, name) === project) && call.caller.sees(kind, name);
  const all = await call.list(call.query, (state) => {
    if (project !== undefined) knownProject(state, project);
    return declarables(state)
      .filter(({ kind, name }) => isExported(kind, name))
      .map((object) => ({
        collection: object.collection?.name ?? null,
        object: presentDeclaration(object),
        ...(object.kind === 'vm' && { settings: settingsOf(object) }),
      }));
  });
  // The API documents two lists.
  const { items = [], more = [] } = Object.groupBy(all.items, ({ object }) =>
    isOriginalKind(object.kind) ? 'items' : 'more',
  );
  return { ...all, items, more, notes: exportGaps(call.stateNow(), isExported) };
}

/** Handlers for collections, by operation id. */
export const COLLECTION_HANDLERS = { planCollection, applyCollection, exportObjects };
