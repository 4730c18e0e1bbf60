/**
 * Plans a commit of a follow. It splits the applies of the commit's collections into steps. A guest (here: a VM or a
 * set) that restarts has a step of its own, and deletions come last, because they cannot be undone.
 */
import type { Declaration, Planned } from '../api/collection-routes.ts';
import { ERROR_CODES, N3xError } from '../base/errors.ts';
import type { Steps } from '../base/steps.ts';
import type { Item } from '../machine/collection/commands.ts';
import { effectsOf } from '../machine/collection/effects.ts';
import { declarables, findDeclarable, membersOf, referenceText } from '../machine/collection/members.ts';
import { blockedSpec, selects } from '../machine/follow/behind.ts';
import { hasDrift, isGuest as isGuestObject, rolledBackBuild } from '../machine/follow/guests.ts';
import { same } from '../machine/state/difference.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { withKeptFields } from '../machine/vm/rollback.ts';
import { needsBuild } from '../machine/vm/spec-changes.ts';
import { codesOf, harmsIn } from '../model/consent.ts';
import {
  CHANGE_LENGTH_MAX,
  type CommitPlan,
  FOLLOWED_COLLECTIONS_MAX,
  FOLLOWED_OBJECTS_MAX,
  type Follow,
  type FollowItem,
  type FollowNote,
  type FollowStep,
  ITEM_HARMS_MAX,
  isAmong,
} from '../model/follow/follow.ts';
import { hostLabels, NIXOS } from '../model/host/host.ts';
import { CLASS_LABEL } from '../model/netboot/boot-image.ts';
import { configurationsOf } from '../model/netboot/install.ts';
import type { VmSpec } from '../model/vm/vm.ts';
import { specOf } from '../notes/vm-change.ts';
import { buildsOf } from './commit-builds.ts';
import { limitedNotes, notesOf, renameNotes } from './commit-notes.ts';
import { presentDeclaration, specToStore } from './described.ts';
import { type PlanContext, planCollection } from './plan.ts';

/** What a commit declares. `hosts` are the names of its NixOS configurations. */
export interface CommitContent {
  readonly collections: readonly { readonly name: string; readonly objects: readonly Declaration[] }[];
  readonly hosts: readonly string[];
}

/** What planning a commit's collections yields in addition to the steps. */
interface Findings {
  /** The builds that hosts can run in advance. */
  readonly builds: NonNullable<CommitPlan['builds']>;
  readonly notes: FollowNote[];
  /** The guests that stay rolled back, because the commit still has the build that they were rolled back from. */
  readonly held: NonNullable<CommitPlan['held']>;
}

/**
 * Limit on the length of a commit's changed declarations in characters, multiplied by the number of hosts. The servers
 * can relay this much in time; see `loop/relay/entry-size.ts`.
 */
const FLEET_LENGTH_MAX = 80 * 1024 * 1024;

function refused(message: string, errorCode: string = ERROR_CODES.refused): N3xError {
  return new N3xError(ERROR_CODES.refused, message, { details: { errorCode } });
}

function isGuest({ kind }: Pick<Item, 'kind'>): boolean {
  return kind === 'vm' || kind === 'vmset';
}

/**
 * Returns the names of the NixOS hosts that the follow selects and that the commit has a configuration for. Hosts that
 * are leaving the cluster, or that it was recovered without, are skipped.
 */
function hostsFor(state: ClusterState, follow: Follow, configured: readonly string[]): string[] {
  const names = new Set(configured);
  return [...state.hosts()]
    .filter(
      ({ membership, facts }) => membership !== 'leaving' && membership !== 'lost' && facts?.features.includes(NIXOS),
    )
    .filter((host) => selects(follow, host))
    .filter((host) => configurationsOf(host.name, hostLabels(host)[CLASS_LABEL]).some((name) => names.has(name)))
    .map(({ name }) => name);
}

/** Throws if another follow manages one of these hosts or collections. Two follows would undo each other's work. */
function assertNotShared(
  state: ClusterState,
  thisFollow: Follow,
  hosts: readonly string[],
  collections: readonly string[],
): void {
  for (const other of state.table('follow').all()) {
    if (other.name === thisFollow.name) continue;
    const otherCollections = [...other.collections, ...(other.change?.collections ?? []).map(({ name }) => name)];
    const collection = collections.find((name) => otherCollections.includes(name));
    if (collection !== undefined)
      throw refused(`follow ${other.name} has the collection ${collection}: rename it, or delete that follow`);
    const otherHosts = new Set([
      ...other.hosts.map(({ hostId }) => state.host(hostId)?.name),
      ...(other.change?.hosts ?? []),
    ]);
    const host = hosts.find((name) => otherHosts.has(name) && selects(other, state.hostByName(name)));
    if (host !== undefined)
      throw refused(`follow ${other.name} updates host ${host}: give one of the follows --select or --no-hosts`);
  }
}

/**
 * Defaults `power` to `running` for a guest that a failed commit created and then stopped. A file without `power` would
 * otherwise leave it stopped. `strays` are the objects that still have their declaration from a failed or replaced
 * commit.
 */
function withDefaultPower({ strays }: Follow, declared: Declaration): Declaration {
  const wasStopped = strays.some((one) => one.isStopped && referenceText(one) === referenceText(declared));
  if (!wasStopped || (declared.kind !== 'vm' && declared.kind !== 'vmset')) return declared;
  return { ...declared, power: declared.power ?? 'running' };
}

/**
 * Returns the declarations of the existing VMs and sets, to compare a commit with. A rolled-back guest is listed with
 * the build that it was rolled back from, so that a commit with the same system declares exactly that build.
 */
export function guestsBefore(state: ClusterState, follow: Follow): Declaration[] {
  return declarables(state).flatMap((one) => {
    // Only VMs and sets have a uid.
    if (!('uid' in one)) return [];
    const present = presentDeclaration(one);
    const rolledBackFrom = blockedSpec(follow, one);
    if (rolledBackFrom !== undefined && present.kind === 'vm') return { ...present, spec: rolledBackFrom };
    return rolledBackFrom !== undefined && present.kind === 'vmset'
      ? { ...present, template: rolledBackFrom }
      : present;
  });
}

/**
 * Preserves a rollback. If `declared` still has the build that the guest was rolled back from, returns the declaration
 * with the guest's current build instead. Otherwise returns undefined.
 */
function keepingRollback(state: ClusterState, follow: Follow, declared: Declaration): Declaration | undefined {
  const guest = findDeclarable(state, declared);
  const rolledBackFrom = guest !== undefined && 'uid' in guest ? blockedSpec(follow, guest) : undefined;
  if (rolledBackFrom === undefined || !isGuestObject(guest)) return undefined;
  // After a failure, any changed setting counts, because it may be the fix, such as a longer ready timeout.
  const isDifferentBuild = (spec: VmSpec) =>
    rolledBackBuild(guest)?.hasFailed ? !same(rolledBackFrom, spec) : needsBuild(rolledBackFrom, spec);
  if (guest.kind === 'vmset' && declared.kind === 'vmset')
    return isDifferentBuild(declared.template) ? undefined : { ...declared, template: specOf(guest) };
  if (guest.kind !== 'vm' || declared.kind !== 'vm') return undefined;
  if (isDifferentBuild(specToStore(state, { ...guest, spec: rolledBackFrom }, declared.spec))) return undefined;
  return { ...declared, spec: withKeptFields(guest.spec, declared.spec) };
}

/** Converts a planned object to an item of a follow's step. Returns undefined if there is nothing to apply. */
function itemOf(
  state: ClusterState,
  collection: string,
  planned: Planned,
  declared: Declaration,
): FollowItem | undefined {
  const { kind, name, action } = planned;
  const fields = planned.fields.slice(0, 4).map(({ path }) => path.slice(0, 128));
  const text = JSON.stringify(declared);
  const getsEmptyVolume = planned.noteCodes?.includes('VolumeStartsEmpty') === true;
  const harms = codesOf(harmsIn(planned))
    .filter((code) => code !== 'VolumeStartsEmpty')
    .slice(0, ITEM_HARMS_MAX);
  if (action === 'create' || action === 'change' || action === 'take')
    return {
      kind,
      name,
      action,
      fields,
      text,
      ...(getsEmptyVolume && { startsEmpty: true }),
      ...(harms.length > 0 && { harms }),
    };
  // The object already matches the commit. If it has drifted from its last apply, somebody has made the same change by
  // hand. Only an apply ends that drift, so plan a `take`, which changes no setting.
  const object = findDeclarable(state, planned);
  const hasDrifted = object?.collection?.name === collection && hasDrift(object);
  return hasDrifted ? { kind, name, action: 'take', fields, text } : undefined;
}

/**
 * Plans the steps that create, change or take over the objects of one collection. They keep the plan's order, which has
 * each guest after the guests that it refers to.
 */
function* planDeclareSteps(
  state: ClusterState,
  follow: Follow,
  { name: collection, objects }: CommitContent['collections'][number],
  context: PlanContext,
  found: Findings,
): Steps<FollowStep[]> {
  const rollbackDeclarations = objects.map((one) => keepingRollback(state, follow, one));
  found.held.push(
    ...rollbackDeclarations.flatMap((one) => (one === undefined ? [] : { kind: one.kind, name: one.name })),
  );
  const request = {
    objects: objects.map((one, at) => withDefaultPower(follow, rollbackDeclarations[at] ?? one)),
    prune: false,
    take: follow.settings.take === true,
  };
  const { view, command, after } = yield* planCollection(state, collection, request, context);
  const refusal = view.objects.find(({ action }) => action === 'refuse');
  const refusedObject = refusal && findDeclarable(state, refusal);
  // Suggest `--take` if the refused object exists outside this collection. Index 0 means the project `default`, which
  // exists before anybody has made it.
  if (
    refusedObject !== undefined &&
    refusedObject.modifiedIndex > 0 &&
    refusedObject.collection?.name !== collection &&
    !request.take
  ) {
    const remedy = `take it over with \`n3xctl follow set ${follow.name} --take\``;
    throw refused(`${referenceText(refusedObject)} is not in collection ${collection}: ${remedy}`);
  }
  if (refusal !== undefined) throw refused(`${referenceText(refusal)}: ${refusal.notes[0]}`, refusal.errorCode);
  const declared = new Map(request.objects.map((one) => [referenceText(one), one]));
  const plans = new Map(view.objects.map((one) => [referenceText(one), one]));
  const steps: FollowStep[] = [];
  for (const one of command.items) {
    const planned = plans.get(referenceText(one));
    const declaration = declared.get(referenceText(one));
    const item = planned && declaration && itemOf(state, collection, planned, declaration);
    if (planned === undefined || item === undefined || (item.action === 'take' && isAmong(found.held, item))) continue;
    const { interrupts, deletes, isRebuilt } = effectsOf(state, one);
    if (isRebuilt || item.action === 'create') found.builds.push(...buildsOf(after, planned));
    found.notes.push(...notesOf(state, planned, isRebuilt));
    const last = steps.at(-1);
    // An item gets a step of its own if it interrupts a guest, deletes something, or has failed before. Consecutive
    // other items share a step.
    const needsOwnStep = interrupts || deletes || failureRank(follow, item) > 0;
    const joinsLastStep =
      last !== undefined &&
      !needsOwnStep &&
      !(last.interrupts || last.deletes || failureRank(follow, last.items[0]) > 0);
    if (joinsLastStep) last.items.push(item);
    else steps.push({ collection, items: [item], interrupts, deletes });
    yield;
  }
  return steps;
}

/**
 * Plans the steps that delete the members of a collection which the commit no longer declares. Guests are deleted
 * before the other objects, which they may use. Whatever `--prune` would keep stays.
 */
function* planDeleteSteps(
  state: ClusterState,
  { name: collection, objects }: CommitContent['collections'][number],
  declaredAnywhere: ReadonlySet<string>,
  context: PlanContext,
  found: Findings,
): Steps<FollowStep[]> {
  const undeclared = membersOf(state, collection).filter((one) => !declaredAnywhere.has(referenceText(one)));
  if (undeclared.length === 0) return [];
  const remove = undeclared.map(({ kind, name }) => ({ kind, name }));
  const { view } = yield* planCollection(
    state,
    collection,
    { objects: [...objects], prune: false, take: true, remove },
    context,
  );
  const deleted = new Set(view.objects.filter(({ action }) => action === 'delete').map(referenceText));
  const removed = view.objects.filter((one) => isAmong(remove, one));
  // Skip the notes of other objects that cannot be deleted yet, because deleting the guests may free them.
  const hasFinalPlan = (one: Planned) => one.action === 'delete' || isGuest(one) || !remove.some(isGuest);
  found.notes.push(...removed.filter(hasFinalPlan).flatMap((one) => notesOf(state, one, false)));
  const guests = remove.filter((one) => isGuest(one) && deleted.has(referenceText(one)));
  // If guests are deleted, include all other objects, even those that are still in use now.
  const others = remove.filter((one) => !isGuest(one) && (guests.length > 0 || deleted.has(referenceText(one))));
  return [guests, others]
    .filter((group) => group.length > 0)
    .map((group) => ({
      collection,
      items: group.map((one) => ({ ...one, action: 'delete', fields: [] })),
      interrupts: false,
      deletes: true,
    }));
}

/**
 * Throws if the plan exceeds a follow's size limits. Otherwise returns the number of characters left under the limit.
 */
function checkSizeLimits(state: ClusterState, { collections, steps }: CommitPlan): number {
  const items = steps.flatMap((step) => step.items);
  const declared = collections.reduce((sum, { objects }) => sum + objects.length, 0);
  if (collections.length > FOLLOWED_COLLECTIONS_MAX || Math.max(declared, items.length) > FOLLOWED_OBJECTS_MAX) {
    throw refused(
      `a follow has at most ${FOLLOWED_COLLECTIONS_MAX} collections and ${FOLLOWED_OBJECTS_MAX} objects: split the flake`,
    );
  }
  const limit = Math.min(CHANGE_LENGTH_MAX, FLEET_LENGTH_MAX / state.hostCount);
  const length = items.reduce((sum, { text = '' }) => sum + text.length, 0);
  if (length <= limit) return limit - length;
  const kib = (characters: number) => `${Math.ceil(characters / 1024)} KiB`;
  throw refused(`it changes ${kib(length)} of declarations, and the limit is ${kib(limit)}: push the change in parts`);
}

/**
 * Returns the first builds that fit into the given number of characters. The other guests are built when their step
 * runs.
 */
function buildsWithin(builds: Findings['builds'], maxLength: number): Findings['builds'] {
  let length = 0;
  return builds.slice(0, FOLLOWED_OBJECTS_MAX).filter((one) => {
    length += JSON.stringify(one).length;
    return length <= maxLength;
  });
}

/**
 * Returns an item's sort rank: 0 unless its guest has failed before, and highest for the latest failure. A new guest
 * always has rank 0, because later steps may refer to it.
 */
function failureRank({ failed = [] }: Follow, item: FollowItem | undefined): number {
  return item === undefined || item.action === 'create' ? 0 : failed.findIndex((one) => isAmong([one], item)) + 1;
}

/**
 * Moves the steps of guests that failed before to the end, the latest failure last. A guest that fails on every commit
 * then cannot block the others each time, even those that have failed too.
 */
function failedLast(follow: Follow, steps: readonly FollowStep[]): FollowStep[] {
  return steps.toSorted((a, b) => failureRank(follow, a.items[0]) - failureRank(follow, b.items[0]));
}

/** Plans a commit. Throws `N3X_REFUSED` with the cause in `details.errorCode`. It never changes `state`. */
export function* planCommit(
  state: ClusterState,
  follow: Follow,
  content: CommitContent,
  uid: () => string,
): Steps<CommitPlan> {
  const context: PlanContext = { uid, sees: () => true, refusal: () => undefined };
  const hosts = hostsFor(state, follow, content.hosts);
  const names = content.collections.map(({ name }) => name);
  assertNotShared(state, follow, hosts, names);
  const collections = content.collections.map(({ name, objects }) => ({
    name,
    objects: objects.map(({ kind, name }) => ({ kind, name })),
  }));
  checkSizeLimits(state, { hosts, collections, steps: [] });
  const found: Findings = { builds: [], notes: [], held: [] };
  const declared: FollowStep[] = [];
  for (const one of content.collections)
    declared.push(...(yield* planDeclareSteps(state, follow, one, context, found)));
  const steps = failedLast(follow, declared);
  const named = new Set(collections.flatMap(({ objects }) => objects.map(referenceText)));
  const dropped = follow.collections.filter((name) => !names.includes(name)).map((name) => ({ name, objects: [] }));
  for (const one of [...content.collections, ...dropped])
    steps.push(...(yield* planDeleteSteps(state, one, named, context, found)));
  const plan = { hosts, collections, steps };
  const spareLength = checkSizeLimits(state, plan);
  const builds = buildsWithin(found.builds, spareLength);
  const objects = content.collections.flatMap((one) => one.objects);
  const notes = limitedNotes([...renameNotes(state, follow, steps, objects), ...found.notes]);
  const { held } = found;
  return {
    ...plan,
    ...(builds.length > 0 && { builds }),
    ...(notes.length > 0 && { notes }),
    ...(held.length > 0 && { held }),
  };
}
