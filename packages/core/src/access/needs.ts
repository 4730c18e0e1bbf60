/** What a request needs: one action for its route, and more for the content of its command. */
import type { Access } from '../api/route.ts';
import { type OperationId, ROUTES } from '../api/routes.ts';
import { type Item, type Step, stepsOf } from '../machine/collection/commands.ts';
import { findDeclarable } from '../machine/collection/members.ts';
import type { Command } from '../machine/command.ts';
import { projectOfVolume, volumeProjects, volumesIn, volumesNamed } from '../machine/permit.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Permit } from '../model/actor.ts';
import { OBJECT_KINDS, type SubjectKind } from '../model/object-kinds.ts';
import { PRIVILEGED, USER_NETWORKING } from '../model/role.ts';
import type { VmSpec } from '../model/vm.ts';
import { projectOf } from '../model/vm-name.ts';
import { actionName } from './actions.ts';
import type { Need, Principal } from './decide.ts';
import { whyPrivileged } from './privileged.ts';

const STEP_ROUTES = {
  networkCreate: 'createNetwork',
  networkSet: 'setNetwork',
  networkDelete: 'deleteNetwork',
  projectCreate: 'createProject',
  projectSet: 'setProject',
  projectDelete: 'deleteProject',
  vmCreate: 'createVm',
  vmUpdate: 'updateVm',
  vmDelete: 'deleteVm',
  vmSetCreate: 'createSet',
  vmSetUpdate: 'updateSet',
  vmSetScale: 'scaleSet',
  vmSetDelete: 'deleteSet',
} as const;
const CHANGED_BY = { network: 'setNetwork', project: 'setProject', vm: 'updateVm', vmset: 'updateSet' } as const;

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

function textAt(part: unknown, field: string): string | undefined {
  const value: unknown = typeof part === 'object' && part !== null ? Reflect.get(part, field) : undefined;
  return typeof value === 'string' ? value : undefined;
}

/** The need of a route, from its validated input. */
export function routeNeed(access: Access, { params, query, body }: Record<'params' | 'query' | 'body', unknown>): Need {
  const { resource } = access;
  const action = actionName(access);
  const name = textAt(params, 'name') ?? textAt(params, 'ref') ?? textAt(params, 'id') ?? textAt(body, 'name');
  if (access.anywhere === true) return { action, name, project: textAt(query, 'project') };
  if (resource === 'user') return { action, name, project: textAt(body, 'project') };
  // The path of a new volume or snapshot names its VM.
  const kind = resource === 'volume' || resource === 'snapshot' ? 'vm' : resource;
  return { action, name, project: name === undefined ? undefined : projectOfObject(null, kind, name) };
}

/** An action on a stored volume. */
export function volumeNeed(state: ClusterState, action: string, uid: string): Need {
  return { action, name: uid, project: projectOfVolume(state, uid), isLookedUp: true };
}

/** An action on a snapshot. */
export function snapshotNeed(state: ClusterState, action: string, id: string): Need {
  return { action, name: id, project: projectOfObject(state, 'snapshot', id), isLookedUp: true };
}

/** What a VM or set with this spec needs. */
export function specNeeds(state: ClusterState, name: string, spec: VmSpec): Need[] {
  const project = projectOf(name);
  const because = whyPrivileged(spec, project, state.table('project').get(project)?.approved);
  const hasUser = spec.source.kind === 'inline' && spec.source.interfaces.some(({ type }) => type === 'user');
  const taken = volumesIn(spec).filter((uid) => state.indexes.volumeOwner(uid) !== name);
  return [
    ...(because === undefined ? [] : [{ action: PRIVILEGED, project, name, because }]),
    ...(hasUser ? [{ action: USER_NETWORKING, project, name, because: 'Choose another network with --net' }] : []),
    ...taken.map((uid) => volumeNeed(state, 'volume.attach', uid)),
  ];
}

/** The route through which a user would take the step by hand. */
function routeOf(step: Step): OperationId {
  if (step.type === 'vmSetPower') return step.power === 'running' ? 'startVm' : 'stopVm';
  return step.type === 'vmSetRun' ? `${step.action}Set` : STEP_ROUTES[step.type];
}

/** What a user would need to make the same changes by hand. To take an object is to change it. */
export function itemNeeds(state: ClusterState, collection: string, item: Item): Need[] {
  const { kind, name, steps, owns } = item;
  const before = findDeclarable(state, item);
  const takes = owns && before !== undefined && before.collection?.name !== collection;
  const project = projectOfObject(state, kind, name);
  const routes = [...steps.map(routeOf), ...(takes ? [CHANGED_BY[kind]] : [])];
  return routes.map((id) => ({ action: actionName(ROUTES[id].access), name, project }));
}

/** What a command needs in addition to `action`, the action of its route. */
export function commandNeeds(state: ClusterState, action: string, command: Command): Need[] {
  switch (command.type) {
    case 'vmCreate':
    case 'vmUpdate':
    case 'vmAdopt':
      return specNeeds(state, command.name, command.spec);
    case 'vmSetCreate':
    case 'vmSetUpdate':
      return specNeeds(state, command.name, command.template);
    // Without `to`, `apply` chooses the revision. So each of them must be allowed.
    case 'vmRollback':
      return (state.vm(command.name)?.revisions ?? [])
        .filter(({ generation }) => (command.to ?? generation) === generation)
        .flatMap(({ spec }) => specNeeds(state, command.name, spec));
    case 'vmSetRollback':
      return (state.table('vmset').get(command.name)?.revisions ?? [])
        .filter(({ number }) => (command.to ?? number) === number)
        .flatMap(({ template }) => specNeeds(state, command.name, template));
    case 'collectionApply':
      return [
        ...command.items.flatMap((item) => itemNeeds(state, command.name, item)),
        ...stepsOf(command).flatMap((step) => commandNeeds(state, action, step)),
      ];
    case 'vmMoveTogether':
      return command.moves.map(({ name }) => ({ action, name, project: projectOf(name) }));
    case 'volumeAttach':
      return [
        volumeNeed(state, action, command.uid),
        { action: 'vm.update', name: command.name, project: projectOf(command.name) },
      ];
    case 'snapshotDelete':
      return [snapshotNeed(state, action, command.id)];
    case 'volumeRestore':
      return [volumeNeed(state, action, command.uid), snapshotNeed(state, action, command.snapshot)];
    case 'vmRestore': {
      const build = state.table('snapshot').get(command.snapshot)?.of?.build;
      const { name, withBuild } = command;
      const rollback = { type: 'vmRollback', name, ...(build === undefined ? {} : { to: build }) } as const;
      const ofBuild = [
        { action: 'vm.rollback', name, project: projectOf(name) },
        ...commandNeeds(state, action, rollback),
      ];
      return [snapshotNeed(state, action, command.snapshot), ...(withBuild === true ? ofBuild : [])];
    }
    default:
      return volumesNamed(command).map((uid) => volumeNeed(state, action, uid));
  }
}

/** The facts that `apply` checks. Call it with the same state that allowed the command. */
export function permitFor(state: ClusterState, { user, key }: Principal, command?: Command): Permit {
  const volumesOf = command === undefined ? [] : volumeProjects(state, command);
  return {
    checkedAt: state.index,
    ...(user === undefined ? {} : { user }),
    ...(key === undefined ? {} : { key }),
    ...(volumesOf.length === 0 ? {} : { volumesOf }),
  };
}
