/**
 * Converts between stored objects and their declarations in files. A VM's stored spec lists its volumes as they were
 * created, because changing them there would restart the VM. A file lists them as they are now, so that it also works
 * in another cluster.
 */

import type { Declaration } from '../api/collection-routes.ts';
import { firstFew } from '../base/first-few.ts';
import type { VolumeChange } from '../machine/collection/commands.ts';
import { type Declarable, declarationOf } from '../machine/collection/members.ts';
import { volumeCalled } from '../machine/collection/volumes.ts';
import { same } from '../machine/state/difference.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { notStoppedRefusal } from '../machine/volume/quiet.ts';
import { volumeSpecs } from '../machine/volume/volumes.ts';
import { NEW_CLUSTER_SETTINGS } from '../model/cluster/cluster.ts';
import { wantedSpec } from '../model/pending/pending.ts';
import {
  chosenMacs,
  isFenced,
  mapVolumes,
  type Vm,
  type VmSpec,
  type Volume,
  vmVolumes,
  withVolumeSpecs,
} from '../model/vm/vm.ts';
import { declaredVolumes } from '../model/volume/vm-data.ts';
import { DEFAULT_POOL, holdsFiles } from '../model/volume/volume.ts';

type DeclaredVm = Extract<Declaration, { kind: 'vm' }>;

/** Resets all protection settings of a volume to their defaults. */
const RESET_PROTECTION = {
  replicateSeconds: null,
  replicas: null,
  snapshotSeconds: null,
  retention: null,
  backup: null,
};

/** Returns a spec's volume entry with the volume's current size, file system and pool, and without `from`. */
function withCurrentValues(vm: Vm, volume: Volume): Volume {
  const actual = vmVolumes(vm).find(({ name }) => name === volume.name);
  if (actual === undefined || holdsFiles(actual.fsType)) return volume;
  const { from: _from, ...rest } = volume;
  const { sizeMib, fsType, pool } = actual;
  return { ...rest, sizeMib, fsType, ...(pool !== (volume.pool ?? DEFAULT_POOL) && { pool }) };
}

/** The settings of a VM that its spec does not have. */
export function settingsOf(vm: Vm): Pick<DeclaredVm, 'protected' | 'volumes'> {
  const volumes = vmVolumes(vm).flatMap(({ name, protection }) => (protection ? [[name, protection] as const] : []));
  return {
    ...(vm.protected && { protected: true }),
    ...(volumes.length > 0 && { volumes: Object.fromEntries(volumes) }),
  };
}

/** The declaration of an object with its present volumes, and without {@link settingsOf}. */
export function presentDeclaration(object: Declarable): Declaration {
  if (object.kind !== 'vm') return declarationOf(object);
  const { kind, name, power } = object;
  return { kind, name, power, spec: mapVolumes(wantedSpec(object), (volume) => withCurrentValues(object, volume)) };
}

/** Returns the complete declaration of an object, including {@link settingsOf}. */
export function fullDeclaration(object: Declarable): Declaration {
  return { ...presentDeclaration(object), ...(object.kind === 'vm' && settingsOf(object)) };
}

/**
 * Keeps `failover: restart` for a fenced VM that may be running when a file gives it its first volume. That volume
 * changes the default of `failover`, but a process keeps the rule that it was started under.
 */
function withRunningFailover(state: ClusterState, vm: Vm, declared: VmSpec): VmSpec {
  // Whether only its volumes turn failover off for the declared VM.
  const isOffByVolumes = !isFenced(declared) && isFenced(withVolumeSpecs(declared, []));
  // With replicas or mirrors a failover could really happen, so a file that turns it off must count as a change.
  const hasCopies = vm.spec.maxLossSeconds !== undefined || vmVolumes(vm).some(({ mirror }) => mirror !== undefined);
  if (!isOffByVolumes || !isFenced(vm.spec) || hasCopies) return declared;
  const mayRun = vm.assignment !== null && notStoppedRefusal(state, vm, '') !== undefined;
  return mayRun ? { ...declared, failover: 'restart' } : declared;
}

/**
 * Converts a declared spec to the spec to store. A volume keeps its stored entry if the file matches its current
 * values, or only grows it.
 */
export function specToStore(state: ClusterState, vm: Vm, declared: VmSpec): VmSpec {
  return mapVolumes(withRunningFailover(state, vm, declared), (volume) => {
    const stored = volumeSpecs(vm.spec).find(({ name }) => name === volume.name);
    if (stored === undefined) return volume;
    const current = withCurrentValues(vm, stored);
    // For each field: if the file has the volume's current value, keep the stored value, so that the spec does not
    // change.
    const { pool: asked, from = stored.from, ...rest } = volume;
    const pool = (asked ?? DEFAULT_POOL) === (current.pool ?? DEFAULT_POOL) ? stored.pool : asked;
    const keepsStoredSize = volume.sizeMib >= current.sizeMib;
    return {
      ...rest,
      sizeMib: keepsStoredSize ? stored.sizeMib : volume.sizeMib,
      fsType: volume.fsType === current.fsType ? stored.fsType : volume.fsType,
      ...(pool && { pool }),
      ...(from && { from }),
    };
  });
}

/** The volumes of a declared VM that must grow, or get other settings. */
export function volumeChanges(state: ClusterState, declared: DeclaredVm): VolumeChange[] {
  const vm = state.vm(declared.name);
  const settings = new Map(Object.entries(declared.volumes ?? {}));
  // The guest's own Nix configuration declares these volumes, so a file gives them only their settings.
  const guestVolumes = declaredVolumes(vm ?? {});
  return [...volumeSpecs(declared.spec), ...guestVolumes].flatMap(({ name, sizeMib }) => {
    const existing = volumeCalled(state, declared, name);
    const stored = vm && volumeSpecs(vm.spec).find((one) => one.name === name);
    const isLarger = stored !== undefined && existing !== undefined && sizeMib > existing.sizeMib;
    // A volume that was attached with `from`, or restored from an older snapshot, may be smaller than its entry in the
    // spec. An unchanged file must not grow it.
    const grows = isLarger && sizeMib !== stored.sizeMib;
    const wanted = settings.get(name);
    const differs = wanted !== undefined && !same(wanted, existing?.protection ?? {});
    if (!grows && !differs) return [];
    return { name, ...(grows && { sizeMib }), ...(differs && { settings: { ...RESET_PROTECTION, ...wanted } }) };
  });
}

/**
 * Returns notes on what an export omits, or what would differ in another cluster that applies it. `sees` says which
 * objects the export covers.
 */
export function exportGaps(
  state: ClusterState,
  sees: (kind: 'cluster' | 'vm' | 'volume', name: string) => boolean,
): string[] {
  const { name = '', settings = {} } = state.cluster ?? {};
  const defaultSettings = new Map<string, unknown>(Object.entries({ ...NEW_CLUSTER_SETTINGS, paused: false }));
  const hasCustomSettings = Object.entries(settings).some(([key, value]) => !same(value, defaultSettings.get(key)));
  const volumes = [...state.table('volume').all()].filter((one) => sees('volume', one.uid));
  // VMs on a bridge get their addresses from the router, by their MACs. Unless the spec sets those, they differ in
  // another cluster.
  const routerAddressed = [...state.vms()].filter(
    ({ name: vm, spec, allocation }) =>
      sees('vm', vm) &&
      chosenMacs(spec.source).length === 0 &&
      allocation.addresses?.some(({ network }) => state.table('network').get(network)?.spec.link?.bridge),
  );
  const withPendingChanges = [...state.vms()].filter((vm) => vm.pending !== undefined && sees('vm', vm.name));
  const listNames = (some: readonly { name: string }[]) =>
    firstFew(
      some.map((one) => one.name),
      5,
    );
  return [
    hasCustomSettings && sees('cluster', name) && 'the settings of `n3xctl cluster set` are left out',
    withPendingChanges.length > 0 && `it includes the pending changes of ${listNames(withPendingChanges)}`,
    volumes.length > 0 && `volumes without a VM are left out: ${listNames(volumes)}`,
    routerAddressed.length > 0 &&
      `in another cluster, ${listNames(routerAddressed)} would get new MACs, and so new addresses from the router`,
  ].filter((one) => typeof one === 'string');
}
