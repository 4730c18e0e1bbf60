/**
 * Computes the needs (required permissions) of a request: one for the action of its route, and more for everything that
 * its command does.
 */

import type { Access } from '../api/route.ts';
import { type OperationId, ROUTES } from '../api/routes.ts';
import { pastedWord } from '../base/shell-word.ts';
import { testSpec } from '../machine/backup/draft.ts';
import { hasLabels } from '../machine/backup/due.ts';
import { type Item, type Step, stepsOf } from '../machine/collection/commands.ts';
import { findDeclarable } from '../machine/collection/members.ts';
import { commandsOf } from '../machine/collection/volumes.ts';
import type { Command } from '../machine/command.ts';
import { type Deletion, deletionsOf, rollbackSpecs, rollbackTemplates } from '../machine/deletion/deletions.ts';
import { keepsFewerBackups } from '../machine/deletion/risks.ts';
import { permissionFactsHash, projectOfVolume, volumeProjects, volumesIn, volumesNamed } from '../machine/permit.ts';
import { same } from '../machine/state/difference.ts';
import { vmsOfProject } from '../machine/state/project-use.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { policiesAffectedByRename } from '../machine/user/policy-names.ts';
import type { VmCommand } from '../machine/vm/commands.ts';
import { withKeptFields } from '../machine/vm/rollback.ts';
import { volumeOf } from '../machine/volume/volume-of.ts';
import { changedSettings, type ScheduleSettings, targetsOf } from '../model/backup/backup-schedule.ts';
import type { ImageSource } from '../model/image/image.ts';
import { shownUrl, withoutLogin } from '../model/image/image-names.ts';
import { OBJECT_KINDS, type SubjectKind } from '../model/object-kinds.ts';
import { memberName } from '../model/set/vm-set.ts';
import { normaliseUrl } from '../model/spellings.ts';
import type { Permit } from '../model/user/actor.ts';
import { PRIVILEGED, USER_NETWORKING } from '../model/user/role.ts';
import { isMachineVolume } from '../model/vm/boot-limits.ts';
import { clonedSpec } from '../model/vm/clone-spec.ts';
import type { VmSpec } from '../model/vm/vm.ts';
import { hasUserNetworking, mapVolumes, vmSpecSchema } from '../model/vm/vm.ts';
import { localName, projectOf } from '../model/vm/vm-name.ts';
import { actionName } from './actions.ts';
import { type Reference, snapshotNeed, vmVolumeNeed, volumeNeed } from './data-needs.ts';
import type { Need, Principal } from './decide.ts';
import { whyPortPrivileged } from './page-address.ts';
import { whyMacPrivileged, whyOwnPortPrivileged, whyPrivileged, whyTrunkPrivileged } from './privileged.ts';
import { specSecretNeeds } from './secret-needs.ts';

/** For each step of an apply (`n3xctl apply`), the route that makes the same change. */
const STEP_ROUTES = {
  networkCreate: 'createNetwork',
  networkSet: 'setNetwork',
  networkDelete: 'deleteNetwork',
  projectCreate: 'createProject',
  projectSet: 'setProject',
  projectDelete: 'deleteProject',
  devicePut: 'mapDevice',
  deviceDelete: 'deleteDevice',
  backupTargetAdd: 'addBackupTarget',
  backupTargetRemove: 'removeBackupTarget',
  backupScheduleAdd: 'addBackupSchedule',
  backupScheduleSet: 'setBackupSchedule',
  backupScheduleRemove: 'removeBackupSchedule',
  imageCreate: 'createImage',
  imageDelete: 'deleteImage',
  vmProtect: 'protectVm',
  vmCreate: 'createVm',
  volumeCreate: 'createVolume',
  vmUpdate: 'updateVm',
  vmDelete: 'deleteVm',
  vmSetCreate: 'createSet',
  vmSetUpdate: 'updateSet',
  vmSetScale: 'scaleSet',
  vmSetDelete: 'deleteSet',
} as const;
/** For each kind of object, the route that changes it. */
const UPDATE_ROUTES = {
  network: 'setNetwork',
  project: 'setProject',
  device: 'mapDevice',
  backuptarget: 'addBackupTarget',
  backupschedule: 'setBackupSchedule',
  image: 'createImage',
  vm: 'updateVm',
  vmset: 'updateSet',
} as const;

/** The project of an object; undefined for objects of the whole cluster. */
export function projectOfObject(state: ClusterState | null, kind: SubjectKind, name: string): string | undefined {
  if (kind === 'project') return name;
  if (kind === 'volume') return state === null ? undefined : projectOfVolume(state, name);
  if (kind === 'snapshot') {
    const vm = state?.table('snapshot').get(name)?.vm;
    return vm === undefined ? undefined : projectOf(vm);
  }
  return 'inProject' in OBJECT_KINDS[kind] ? projectOf(name) : undefined;
}

function stringField(container: unknown, field: string): string | undefined {
  const value: unknown =
    typeof container === 'object' && container !== null ? Reflect.get(container, field) : undefined;
  return typeof value === 'string' ? value : undefined;
}

/** The validated input of a request. */
export type RouteInput = Record<'params' | 'query' | 'body', unknown>;

/**
 * Returns the need for a route's own action. A volume or a snapshot is named as the caller wrote it, unresolved; see
 * {@link routeReference}.
 */
export function routeNeed(access: Access, { params, query, body }: RouteInput): Need {
  const { resource } = access;
  const action = actionName(access);
  const name =
    stringField(params, 'name') ?? stringField(params, 'ref') ?? stringField(params, 'id') ?? stringField(body, 'name');
  if (access.anywhere === true) return { action, name, project: stringField(query, 'project') };
  // A request about a user concerns the project that its body names, if any.
  if (resource === 'user') return { action, name, project: stringField(body, 'project') };
  // The path of a new volume or snapshot names its VM.
  const kind = resource === 'volume' || resource === 'snapshot' ? 'vm' : resource;
  return { action, name, project: name === undefined ? undefined : projectOfObject(null, kind, name) };
}

/** The volume or snapshot that the path of a request names. */
export function routeReference(path: string, { params, query }: RouteInput): Reference | undefined {
  const ref = stringField(params, 'ref');
  if (ref === undefined) return undefined;
  if (path.startsWith('/v1/volumes/')) return { kind: 'volume', ref };
  const [vm, project, volume] = ['vm', 'project', 'volume'].map((field) => stringField(query, field));
  return { kind: 'snapshot', ref, vm, project, volume };
}

/**
 * Returns the extra needs of a VM or set with this spec: for privileged settings, for user networking, for the
 * cluster's own secrets, and for attaching existing volumes. `before` is the present spec in an update.
 */
export function specNeeds(state: ClusterState, name: string, spec: VmSpec, before?: VmSpec): Need[] {
  const project = projectOf(name);
  const because =
    whyTrunkPrivileged(state, spec) ??
    whyPrivileged(spec, project, state.table('project').get(project)?.approved) ??
    whyMacPrivileged(state, spec) ??
    whyPortPrivileged(state, spec) ??
    whyOwnPortPrivileged(state, spec);
  const volumesToAttach = volumesIn(spec).filter((uid) => state.indexes.volumeOwner(uid) !== name);
  return [
    ...(because === undefined ? [] : [{ action: PRIVILEGED, project, name, because }]),
    ...(hasUserNetworking(spec)
      ? [{ action: USER_NETWORKING, project, name, because: 'Choose another network with --net' }]
      : []),
    ...specSecretNeeds(state, name, spec, before),
    ...volumesToAttach.map((uid) => volumeNeed(state, 'volume.attach', uid)),
  ];
}

/**
 * Returns the needs of a rollback to `spec`. Only the settings that the rollback restores count, because the VM already
 * has its volumes and its other settings.
 */
function rollbackNeeds(state: ClusterState, name: string, spec: VmSpec): Need[] {
  const defaults = vmSpecSchema.parse({ source: { kind: 'inline' } });
  // Reset the fields that a rollback keeps to their defaults, and drop each volume's `from`, so that neither causes a
  // need.
  const restoredSpec = mapVolumes(withKeptFields(spec, defaults), ({ from: _, ...volume }) => volume);
  return specNeeds(state, name, restoredSpec);
}

/**
 * Requires `vm.privileged` to download an image from a URL that the project has not approved. The host can reach
 * servers that the user cannot, so a URL needs approval, as a flake does.
 */
function downloadNeeds(state: ClusterState, name: string, source: ImageSource): Need[] {
  const project = projectOf(name);
  if (source.type !== 'url') return [];
  const { images = [], sources = [] } = state.table('project').get(project)?.approved ?? {};
  const url = shownUrl(source.url);
  // `project set --image` approves the URL in this normalised form, which is also the form that the host requests.
  if (images.includes(shownUrl(normaliseUrl(source.url)))) return [];
  // An approved source implies more trust than an approved image, so it counts too.
  if (images.includes(url) || sources.includes(withoutLogin(source.url))) return [];
  const because = `Or upload the file, or an admin approves its URL: \`n3xctl project set ${project} --image ${pastedWord(url)}\``;
  return [{ action: PRIVILEGED, project, name, because }];
}

/** The route through which a user would take the step by hand. */
function routeOf(step: Step): OperationId {
  if (step.type === 'vmSetPower') return step.power === 'running' ? 'startVm' : 'stopVm';
  return step.type === 'vmSetRun' ? `${step.action}Set` : STEP_ROUTES[step.type];
}

/**
 * Returns the needs of one item of an apply: those of making the same changes by hand. Taking an existing object into
 * the collection counts as changing it.
 */
export function itemNeeds(state: ClusterState, collection: string, item: Item): Need[] {
  const { kind, name, steps, owns } = item;
  const existing = findDeclarable(state, item);
  // `owns` means that the object belongs to the collection after the apply.
  const takesOver = owns && existing !== undefined && existing.collection?.name !== collection;
  const project = projectOfObject(state, kind, name);
  // `contentNeeds` has the need of a new volume, under the volume's own name.
  const routes = [
    ...steps.filter(({ type }) => type !== 'volumeCreate').map(routeOf),
    ...(takesOver ? [UPDATE_ROUTES[kind]] : []),
  ];
  const volumeChangeNeeds = (item.volumes ?? []).flatMap((volume) => [
    ...(volume.sizeMib === undefined ? [] : [vmVolumeNeed('volume.grow', name, volume.name)]),
    ...(volume.settings === undefined ? [] : [vmVolumeNeed('volume.set', name, volume.name)]),
  ]);
  return [...routes.map((id) => ({ action: actionName(ROUTES[id].access), name, project })), ...volumeChangeNeeds];
}

function currentTemplate(state: ClusterState, name: string): VmSpec | undefined {
  const set = state.table('vmset').get(name);
  return set?.revisions.find(({ number }) => number === set.current)?.template;
}

/** Returns the need for an action on a VM, or on an object of that VM. */
function vmNeed(action: string, name: string, because?: string): Need {
  return { action, name, project: projectOf(name), ...(because === undefined ? {} : { because }) };
}

/** Returns the needs of a restore that stops the VM `name` and starts it again. */
function restartNeeds(name: string | undefined): Need[] {
  return name === undefined ? [] : [vmNeed('vm.stop', name), vmNeed('vm.start', name)];
}

/**
 * Returns the needs for the specs, volumes and snapshots that a command contains. `action` is the action of its route.
 */
export function contentNeeds(state: ClusterState, action: string, command: Command): Need[] {
  switch (command.type) {
    case 'vmCreate':
    case 'vmAdopt':
      return specNeeds(state, command.name, command.spec);
    case 'vmUpdate':
      return specNeeds(state, command.name, command.spec, state.vm(command.name)?.spec);
    case 'vmSetCreate':
      return specNeeds(state, command.name, command.template);
    case 'vmSetUpdate':
      return specNeeds(state, command.name, command.template, currentTemplate(state, command.name));
    case 'vmRollback':
      return rollbackSpecs(state, command.name, command.to).flatMap((spec) => rollbackNeeds(state, command.name, spec));
    case 'vmSetRollback':
      return rollbackTemplates(state.table('vmset').get(command.name), command.to).flatMap((template) =>
        specNeeds(state, command.name, template),
      );
    case 'collectionApply':
      return [
        ...command.items.flatMap((item) => itemNeeds(state, command.name, item)),
        ...stepsOf(command).flatMap((step) => contentNeeds(state, action, step)),
      ];
    case 'installAccept':
      return Object.values(command.files).map((name) => vmNeed('secret.deliver', name));
    case 'vmClone':
      return cloneNeeds(state, command);
    case 'vmRename':
      return renameNeeds(state, command);
    case 'volumeCreateDetached':
      return [vmVolumeNeed(action, command.name, localName(command.name))];
    case 'imageCreate':
      return [
        ...downloadNeeds(state, command.name, command.request.source),
        ...diskNeeds(state, command.request.source),
      ];
    case 'vmMoveTogether':
      return command.moves.map(({ name }) => vmNeed(action, name));
    case 'volumeCreate':
      return [vmVolumeNeed(action, command.name, command.volume.name)];
    case 'vmSnapshot':
      return allVolumesNeeds(state, action, command.name);
    case 'snapshotDelete':
      return [snapshotNeed(state, action, command.id)];
    case 'volumeReplacePeer': {
      const vm = volumeOf(state, command.uid)?.vm?.name;
      return [volumeNeed(state, action, command.uid), ...(vm === undefined ? [] : allVolumesNeeds(state, action, vm))];
    }
    case 'volumeRestore':
      return [
        volumeNeed(state, action, command.uid),
        snapshotNeed(state, action, command.snapshot),
        ...restartNeeds(command.restart && volumeOf(state, command.uid)?.vm?.name),
      ];
    case 'vmRestore': {
      const build = state.table('snapshot').get(command.snapshot)?.of?.build;
      const { name, withBuild } = command;
      const rollback = { type: 'vmRollback', name, ...(build === undefined ? {} : { to: build }) } as const;
      const buildRollbackNeeds =
        withBuild === true ? [vmNeed('vm.rollback', name), ...contentNeeds(state, action, rollback)] : [];
      return [
        snapshotNeed(state, action, command.snapshot),
        ...allVolumesNeeds(state, action, name),
        ...buildRollbackNeeds,
        ...restartNeeds(command.restart && name),
      ];
    }
    default:
      return volumesNamed(command).map((uid) => volumeNeed(state, action, uid));
  }
}

/**
 * Returns the needs for creating an image from a VM's disk. They include `vm.export`, because the image exposes all
 * data of that disk.
 */
function diskNeeds(state: ClusterState, source: ImageSource): Need[] {
  if (source.type !== 'vm') return [];
  const { vm, snapshot } = source;
  const firstDisk = state.vm(vm)?.volumes?.find((one) => !isMachineVolume(one));
  const volume = source.volume ?? firstDisk?.name;
  return [
    vmNeed('vm.export', vm, 'The image has all data of its disk'),
    ...(volume === undefined ? [] : [vmVolumeNeed('volume.restore', vm, volume)]),
    ...(snapshot === undefined ? [] : [snapshotNeed(state, 'volume.restore', snapshot)]),
  ];
}

/** Returns the needs of a clone. They include `vm.export`, because the clone exposes all data of its source. */
function cloneNeeds(state: ClusterState, { name, to, snapshot, interfaces }: VmCommand<'vmClone'>): Need[] {
  const spec = state.vm(name)?.spec;
  return [
    vmNeed('vm.export', name, 'A clone has all its data'),
    vmNeed('vm.create', to),
    ...allVolumesNeeds(state, 'volume.restore', name),
    ...(snapshot === undefined ? [] : [snapshotNeed(state, 'volume.restore', snapshot)]),
    ...(spec?.source.kind === 'inline'
      ? specNeeds(state, to, clonedSpec({ ...spec, source: spec.source }, interfaces).spec)
      : []),
  ];
}

/**
 * Returns the needs of a rename. A forced rename needs `policy.set` on each policy that treats the two names
 * differently, because it has the same effect as editing that policy.
 */
function renameNeeds(state: ClusterState, { name, to, force }: VmCommand<'vmRename'>): Need[] {
  const because = `It treats ${name} and ${to} differently`;
  return [
    vmNeed('vm.create', to),
    ...(state.vm(name)?.power === 'running' ? [vmNeed('vm.restart', name, 'A rename restarts it')] : []),
    ...(force ? policiesAffectedByRename(state, name, to) : []).map((policy) => ({
      action: 'policy.set',
      name: policy,
      because,
    })),
  ];
}

/** Returns one need for the action on each volume of a VM. */
function allVolumesNeeds(state: ClusterState, action: string, vm: string): Need[] {
  return (state.vm(vm)?.volumes ?? []).map(({ name }) => vmVolumeNeed(action, vm, name));
}

/** Returns the needs for an action on the members of a set with the numbers `from` (inclusive) to `to` (exclusive). */
function memberNeeds(action: string, set: string, from: number, to: number): Need[] {
  const names = Array.from({ length: Math.max(0, to - from) }, (_, at) => memberName(set, from + at));
  return names.map((name) => vmNeed(action, name, `The set ${set} would do this on your behalf`));
}

/**
 * Returns the needs for scaling a set up. Two templates count, because a new member starts with the last good template
 * and then gets the current one.
 */
function scaleUpNeeds(state: ClusterState, name: string, replicas: number): Need[] {
  const set = state.table('vmset').get(name);
  if (set === undefined || replicas <= set.replicas) return [];
  const revisions = set.revisions.filter(({ number }) => number === set.good || number === set.current);
  const templateNeeds = revisions.flatMap(({ template }) => specNeeds(state, name, template));
  return [...memberNeeds('vm.create', name, set.replicas, replicas), ...templateNeeds];
}

/**
 * Returns the needs for the target checks and restore tests that these settings newly make a backup schedule run. A
 * check has its own need because it locks a target that all projects share.
 */
function maintenanceNeeds(state: ClusterState, name: string, settings: ScheduleSettings): Need[] {
  const { verifyDays, testDays, select } = settings;
  const old = state.table('backupschedule').get(name)?.settings;
  const project = projectOf(name);
  const because = 'The schedule would do this on your behalf';
  // `verifyDays` and `testDays` are the intervals of checks and restore tests. What the schedule already runs at the
  // same interval causes no need.
  const alreadyChecked = old !== undefined && old.verifyDays === verifyDays ? targetsOf(old) : [];
  const newlyChecked =
    verifyDays === undefined ? [] : targetsOf(settings).filter((one) => !alreadyChecked.includes(one));
  const needs: Need[] = newlyChecked.map((one) => ({ action: 'backuptarget.verify', name: one, because }));
  if (testDays === undefined || (testDays === old?.testDays && same(select, old.select))) return needs;
  needs.push({ action: 'backup.test', project, because }, { action: 'vm.create', project, because });
  for (const vm of vmsOfProject(state, project)) {
    if (!hasLabels(vm, select) || !vm.volumes?.length) continue;
    needs.push(vmNeed('backup.test', vm.name, because), ...specNeeds(state, vm.name, testSpec(vm.spec)));
  }
  return needs;
}

/**
 * Returns the needs for a command's indirect effects, as if the user caused them by hand: what a set or a schedule does
 * later, and the change that a volume command makes to its VM.
 */
function indirectNeeds(state: ClusterState, command: Command): Need[] {
  const allMembersNeeds = (action: string, set: string): Need[] =>
    memberNeeds(action, set, 0, state.table('vmset').get(set)?.replicas ?? 0);
  const vmUpdateNeeds = (vm: string | undefined): Need[] =>
    vm === undefined ? [] : [vmNeed('vm.update', vm, 'A change of its volumes changes the VM')];
  switch (command.type) {
    case 'collectionApply':
      return commandsOf(state, command).flatMap((step) => indirectNeeds(state, step));
    case 'vmSetCreate':
      return memberNeeds('vm.create', command.name, 0, command.replicas);
    case 'vmSetScale':
      return scaleUpNeeds(state, command.name, command.replicas);
    case 'vmSetUpdate':
      return allMembersNeeds('vm.update', command.name);
    case 'vmSetRollback':
      return allMembersNeeds('vm.rollback', command.name);
    case 'vmSetRun':
      return allMembersNeeds(`vm.${command.action}`, command.name);
    case 'volumeAttach':
    case 'volumeCreate':
      return vmUpdateNeeds(command.name);
    case 'volumeDetach':
    case 'volumeGrow':
      return vmUpdateNeeds(volumeOf(state, command.uid)?.vm?.name);
    case 'backupScheduleAdd':
      return maintenanceNeeds(state, command.name, command.settings);
    // `backup.delete` is needed for the whole project, because the schedule may also have backups of VMs that are gone.
    case 'backupScheduleSet': {
      const schedule = state.table('backupschedule').get(command.name);
      const need = {
        action: 'backup.delete',
        project: projectOf(command.name),
        because: 'The schedule would keep fewer backups',
      };
      if (schedule === undefined) return [];
      const needs = maintenanceNeeds(state, command.name, changedSettings(schedule.settings, command.changes));
      return keepsFewerBackups(schedule, command.changes) ? [need, ...needs] : needs;
    }
    default:
      return [];
  }
}

/**
 * The action for each kind of deletion that is identified by a VM's name. `disks`: the VM stays, but loses its data.
 */
const DELETE_ACTIONS = { vm: 'vm.delete', disks: 'vm.wipe', backups: 'backup.delete' } as const;

function deletionNeed(state: ClusterState, { kind, id, why: because }: Deletion): Need {
  if (kind === 'volume') return { ...volumeNeed(state, 'volume.delete', id), because };
  if (kind === 'snapshot') return { ...snapshotNeed(state, 'snapshot.delete', id), because };
  return vmNeed(DELETE_ACTIONS[kind], id, because);
}

/** What a command needs in addition to `action`, the action of its route: its content, its effects, and its deletions. */
export function commandNeeds(state: ClusterState, action: string, command: Command): Need[] {
  return [
    ...contentNeeds(state, action, command),
    ...indirectNeeds(state, command),
    ...deletionsOf(state, command).map((deletion) => deletionNeed(state, deletion)),
  ];
}

/**
 * Builds the permit, which travels with a command through the log, so that `apply` can check that the authorisation
 * still holds. It records the caller, the index of the state that was checked, the projects of the command's volumes
 * (`volumesOf`), and a hash of the objects that the command affects (`reach`). Pass the same state that allowed the
 * command.
 */
export function permitFor(state: ClusterState, { user, key }: Principal, command?: Command): Permit {
  const volumesOf = command === undefined ? [] : volumeProjects(state, command);
  return {
    checkedAt: state.index,
    ...(user === undefined ? {} : { user }),
    ...(key === undefined ? {} : { key }),
    ...(volumesOf.length === 0 ? {} : { volumesOf }),
    ...(command === undefined ? {} : { reach: permissionFactsHash(state, command) }),
  };
}
