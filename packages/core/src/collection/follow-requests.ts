/** The requests that a follow sends to the API. */
import { type Declaration, declarationSchema, type PlanRequest } from '../api/collection-routes.ts';
import { rolloutCreateRequestSchema } from '../api/rollout-routes.ts';
import { ERROR_CODES, N3xError } from '../base/errors.ts';
import { parseJson } from '../base/json.ts';
import { findDeclarable, isDeleting, referenceText } from '../machine/collection/members.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { accessMisfit, withPresentAccess } from '../machine/vm/rollback.ts';
import { volumeSpecs } from '../machine/volume/volumes.ts';
import type { DeployingFollow, Follow, FollowItem, FollowStep } from '../model/follow/follow.ts';
import { type Vm, type VmSpec, withVolumeSpecs } from '../model/vm/vm.ts';
import { presentDeclaration } from './described.ts';

/**
 * Builds the request that plans the rollout of a commit. It omits hosts that have left since the commit was planned.
 */
export function rolloutRequest(state: ClusterState, { settings, retries, change }: DeployingFollow) {
  const { select: _, ...options } = settings.rollout;
  const hosts = change.hosts.filter(
    (name) => !['leaving', 'lost'].includes(state.hostByName(name)?.membership ?? 'lost'),
  );
  if (hosts.length === 0) throw new N3xError(ERROR_CODES.refused, 'all its hosts have left the cluster');
  return rolloutCreateRequestSchema.parse({ ...options, flake: change.flake, hosts, retry: retries, plan: true });
}

function declarationIn(item: FollowItem): Declaration {
  const parsed = declarationSchema.safeParse(parseJson(item.text ?? ''));
  if (parsed.success) return parsed.data;
  throw new N3xError(ERROR_CODES.version, `this n3xd cannot read the declaration of ${referenceText(item)}`);
}

/**
 * Returns the earlier spec with the VM's current list of volumes. A volume that the commit added stays attached but
 * loses its mount point, so that the guest sees its earlier files.
 */
function withPresentVolumes(vm: Vm, earlier: VmSpec): VmSpec {
  const volumes = volumeSpecs(vm.spec).map(
    ({ mountPoint: _, ...now }) => volumeSpecs(earlier).find(({ name }) => name === now.name) ?? now,
  );
  return withVolumeSpecs(earlier, volumes);
}

/**
 * Adjusts an earlier declaration for a rollback. A rollback deletes nothing, so volumes and sets keep the size that
 * they have grown to.
 */
function withPresentSize(state: ClusterState, declared: Declaration): Declaration {
  if (declared.kind === 'vmset')
    return {
      ...declared,
      replicas: Math.max(declared.replicas, state.table('vmset').get(declared.name)?.replicas ?? 0),
    };
  const vm = declared.kind === 'vm' ? state.vm(declared.name) : undefined;
  if (vm === undefined || declared.kind !== 'vm') return declared;
  const present = presentDeclaration({ ...vm, spec: withPresentVolumes(vm, declared.spec) });
  return present.kind === 'vm' ? { ...declared, spec: present.spec } : declared;
}

/** Adjusts an earlier declaration, so that a rollback brings back no access that the commit has taken away. */
function withAccessOfNow(state: ClusterState, declared: Declaration): Declaration {
  const object = findDeclarable(state, declared);
  const present = object && presentDeclaration(object);
  const merged = (earlier: VmSpec, now: VmSpec): VmSpec => {
    const spec = withPresentAccess(earlier, now);
    const misfit = accessMisfit(earlier, spec);
    if (misfit === undefined) return spec;
    throw new N3xError(ERROR_CODES.refused, `${referenceText(declared)} cannot roll back: ${misfit}`);
  };
  if (declared.kind === 'vm' && present?.kind === 'vm')
    return { ...declared, spec: merged(declared.spec, present.spec) };
  if (declared.kind !== 'vmset' || present?.kind !== 'vmset') return declared;
  return { ...declared, template: merged(declared.template, present.template) };
}

function stillExists(state: ClusterState, declared: Declaration): boolean {
  const object = findDeclarable(state, declared);
  return object !== undefined && !isDeleting(object);
}

/** Builds the request that applies steps of one collection, or that rolls them back. Throws {@link N3xError}. */
export function applyRequest(
  state: ClusterState,
  { settings }: Follow,
  steps: readonly FollowStep[],
  isRollback = false,
): PlanRequest {
  const { removed = [], declared = [] } = Object.groupBy(
    steps.flatMap(({ items }) => items),
    ({ action }) => (action === 'delete' ? 'removed' : 'declared'),
  );
  const objects = declared.map(declarationIn);
  // A rollback must not recreate an object that somebody has deleted in the meantime.
  const rollbackObjects = () =>
    objects.filter((one) => stillExists(state, one)).map((one) => withAccessOfNow(state, withPresentSize(state, one)));
  return {
    objects: isRollback ? rollbackObjects() : objects,
    prune: false,
    take: settings.take === true,
    remove: removed.map(({ kind, name }) => ({ kind, name })),
  };
}
