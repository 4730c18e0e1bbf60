/**
 * Decides which files of a host follow a VM with `carrySecrets`, and which host reads them: the VM's "owner". That is the
 * host whose configuration declares the VM, or else the first host that had the files.
 */
import type { Host } from '../../model/host/host.ts';
import { wantedSpec } from '../../model/pending/pending.ts';
import { CARRIED_PATHS_MAX, carriedName, type SecretSource } from '../../model/secret/carried.ts';
import type { Secret } from '../../model/secret/secret.ts';
import type { Evaluated } from '../../model/vm/revision.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { isBelow } from '../../model/volume/data-place.ts';
import { isSecretShare } from '../../model/volume/place-role.ts';
import { serves } from '../../model/volume/vm-data.ts';
import { declaringHost } from '../deploy/owners.ts';
import { memo } from '../state/memo.ts';
import type { ClusterState } from '../state/state.ts';
import { isConfined } from '../user/guarded.ts';
import { isVouched } from '../vm/vouching.ts';
import { isLocked } from './readers.ts';

/** Whether a VM wants its secrets carried. */
export function carriesSecrets({ spec, deleting }: Vm): boolean {
  return spec.carrySecrets === true && !deleting;
}

/** The VMs that want it. */
export const carryingVms = memo((state): readonly Vm[] => [...state.vms()].filter(carriesSecrets));

function sourcesIn(vm: Vm, evaluated: Pick<Evaluated, 'guest' | 'places'> | undefined): SecretSource[] {
  const files = (evaluated?.guest?.credentials ?? [])
    .filter(({ path }) => path.startsWith('/') && !isBelow(path, '/nix/store'))
    .map(({ path }) => ({ type: 'file' as const, path }));
  const shares = (evaluated?.places ?? [])
    // A host's configuration has the paths as the user wrote them.
    .map((place) => ({ ...place, path: place.path.replace(/\/+/g, '/').replace(/(?<=.)\/$/, '') }))
    .filter((place) => isSecretShare(place) && !vmVolumes(vm).some((volume) => serves(volume, place)))
    .filter(({ path }) => !isBelow(path, '/run/credentials') && !vm.dataPlaces?.some((one) => one.fullPath === path))
    .map(({ path }) => ({ type: 'share' as const, path }));
  return [...files, ...shares];
}

/** The sources that a host's configuration has handed over, also those of an update that waits for the next start. */
function declaredSources(vm: Vm): SecretSource[] {
  return [vm.spec, wantedSpec(vm)].flatMap(({ source }) =>
    source.kind === 'flake' ? sourcesIn(vm, source.prebuilt) : [],
  );
}

function distinct(sources: readonly SecretSource[]): SecretSource[] {
  const byPath = new Map(sources.map((one) => [one.path, one]));
  return [...byPath.values()].sort((a, b) => (a.path < b.path ? -1 : 1)).slice(0, CARRIED_PATHS_MAX);
}

function allSources(vm: Vm): SecretSource[] {
  const reported = sourcesIn(vm, { ...vm.status.evaluated, ...(vm.dataPlaces && { places: vm.dataPlaces }) });
  return distinct([...reported, ...declaredSources(vm)]);
}

/** Whether `carrySecrets` would cover a credential file or the source of a share. */
export function mayCarry(vm: Vm, path: string): boolean {
  return allSources(vm).some((one) => one.path === path);
}

/** The secret with a VM's files. */
export function carriedSecret(state: ClusterState, vm: Pick<Vm, 'uid'>): Secret | undefined {
  return state.table('secret').get(carriedName(vm));
}

/** Whether the cluster has a copy of a credential file or of the source of a share, so that each host of the VM gets it. */
export function isCarried(state: ClusterState, vm: Vm, path: string): boolean {
  const secret = vm.carried?.paths.includes(path) === true ? carriedSecret(state, vm) : undefined;
  return secret !== undefined && carriesSecrets(vm) && !isLocked(state, secret);
}

/** The host that reads a VM's sources. Undefined if it has left the cluster: the last copy then stays. */
export function secretsOwner(state: ClusterState, vm: Vm): Host | undefined {
  const { carried, assignment } = vm;
  const hasCopy = carried !== undefined && carried.paths.length > 0;
  return declaringHost(state, vm) ?? state.host(hasCopy ? carried.hostId : assignment?.hostId);
}

/**
 * The sources that the owner reads. The VM's present host reports them, and gets their content. So the report of a
 * confined host adds no path: it could name any file of the owner.
 */
export function sourcesToRead(state: ClusterState, vm: Vm, ownerId: number): SecretSource[] {
  const { assignment, status, carried } = vm;
  const isTrusted =
    assignment !== null &&
    (assignment.hostId === ownerId || !isConfined(state, assignment.hostId)) &&
    status.currentRunner !== undefined &&
    isVouched(state, ownerId, status);
  if (isTrusted) return allSources(vm);
  const trustedReading = carried && isVouched(state, ownerId, { agentId: carried.hostId }) ? carried : undefined;
  // During a move the status may be empty, and that must not drop a copy.
  return distinct([...(trustedReading?.asked ?? []), ...declaredSources(vm)]);
}

/**
 * The owner for whose reading a start on another host waits: it has yet to try a new source, or to renew the copies in
 * its present deploy. Nothing waits for an owner that is down.
 */
export function awaitedOwner(state: ClusterState, vm: Vm, hostId: number): Host | undefined {
  const owner = carriesSecrets(vm) ? secretsOwner(state, vm) : undefined;
  if (owner === undefined || owner.id === hostId || !owner.reachable) return undefined;
  const sources = sourcesToRead(state, vm, owner.id);
  const isDeploying = owner.deploy?.state === 'applying' && vm.carried?.deployId !== owner.deploy.id;
  const isAwaited = ({ path }: SecretSource) => isDeploying || !vm.carried?.asked.some((one) => one.path === path);
  return sources.some(isAwaited) ? owner : undefined;
}
