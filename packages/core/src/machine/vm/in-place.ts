/**
 * Refuses changes to the parts of a spec that an update cannot change: how the VM boots, its volumes, its failover, and
 * some changes of its networks. A volume's `from` names an existing volume that the VM takes over.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import { formatSizeMib } from '../../model/quantity.ts';
import { bootChangeProblem } from '../../model/vm/boot-rules.ts';
import { isFenced, type Vm, type VmSpec, type Volume, vmFailover } from '../../model/vm/vm.ts';
import {
  commandsText,
  copiedSetAdvice,
  largerSetAdvice,
  replaceSetAdvice,
  whileStoppedText,
} from '../../model/vm/ways-around.ts';
import { DEFAULT_POOL } from '../../model/volume/volume.ts';
import { unknownNetworkHint } from '../network/address-allocation.ts';
import { assignedAddresses } from '../network/bridged.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';
import { volumeSpecs } from '../volume/volumes.ts';

type Existing = Pick<Vm, 'name' | 'spec' | 'volumes'>;

/** Why an existing VM cannot change to this spec in place. */
export function inPlaceRefusal(
  state: ClusterState,
  vm: Existing,
  spec: VmSpec,
  isRollback = false,
): Verdict | undefined {
  const isSet = state.table('vmset').get(vm.name) !== undefined;
  // For a set, replaces the advice, because the volumes of its VMs cannot be changed one by one.
  const withSetAdvice = (problem: string | undefined) =>
    isSet && problem !== undefined
      ? `the disks of the set ${vm.name} cannot change: ${setAdvice(vm.name, vm.spec, spec, '...')}`
      : problem;
  const problem =
    withSetAdvice(bootProblem(vm, spec) ?? volumeListProblem(state, vm, spec, isRollback)) ??
    networkProblem(state, vm, spec) ??
    withSetAdvice(volumeFieldProblem(vm, spec, isRollback));
  return problem === undefined ? undefined : no(ERROR_CODES.refused, problem, { name: vm.name });
}

/**
 * Returns advice on how to get a set with `spec`. It must agree with what `volume attach` accepts for a VM of a set.
 */
function setAdvice(set: string, before: VmSpec, spec: VmSpec, flags: string): string {
  const pairs = volumeSpecs(spec).flatMap((next) =>
    volumeSpecs(before).flatMap((old) => (old.name === next.name ? { old, next } : [])),
  );
  const needsCopy = pairs.some(
    ({ old, next }) =>
      next.sizeMib < old.sizeMib ||
      next.fsType !== old.fsType ||
      (next.pool ?? DEFAULT_POOL) !== (old.pool ?? DEFAULT_POOL),
  );
  if (needsCopy) return copiedSetAdvice(set);
  const sizes = pairs
    .filter(({ old, next }) => next.sizeMib > old.sizeMib)
    .map(({ next }) => [next.name, formatSizeMib(next.sizeMib)] as const);
  return sizes.length > 0 ? largerSetAdvice(set, sizes) : replaceSetAdvice(set, flags);
}

function bootProblem({ name, spec: before }: Existing, spec: VmSpec): string | undefined {
  if (before.source.kind !== 'inline' || spec.source.kind !== 'inline') return undefined;
  return bootChangeProblem(name, before.source, spec.source);
}

/**
 * Why the new spec's list of volumes is not allowed. An update may neither add nor remove a volume, nor change its
 * pool.
 */
function volumeListProblem(state: ClusterState, vm: Existing, spec: VmSpec, isRollback: boolean): string | undefined {
  const { name, spec: before } = vm;
  // A spec may catch up with a volume that has moved, and an earlier spec may still have its earlier pool.
  const matchesActualVolume = ({ name: own, pool = DEFAULT_POOL }: Volume) =>
    vm.volumes?.some((one) => one.name === own && (isRollback || one.pool === pool));
  const poolIgnoredFor = volumeSpecs(spec).flatMap((one) => (matchesActualVolume(one) ? one.name : []));
  const disks = (of: VmSpec) =>
    volumeSpecs(of).map(
      (one) => `${one.name} ${poolIgnoredFor.includes(one.name) ? '' : (one.pool ?? '')} ${one.from ?? ''}`,
    );
  if (same(disks(before), disks(spec))) return undefined;
  const detailedProblem =
    isRollback || state.vm(name) === undefined ? undefined : listChangeProblem(vm, volumeSpecs(spec));
  return (
    detailedProblem ??
    `the volumes of ${name} cannot change through its spec, so that a missing line never drops a volume: use \`n3xctl volume attach|detach|create\``
  );
}

/**
 * Describes the first volume that `next` adds, leaves out, replaces or puts into another pool, and the commands that
 * would do that.
 */
function listChangeProblem({ name, spec, volumes = [] }: Existing, next: readonly Volume[]): string | undefined {
  const added = next.find((one) => !volumeSpecs(spec).some((old) => old.name === one.name));
  if (added !== undefined)
    return `an update does not add volume ${added.name} to ${name}: run ${commandsText(addingCommand(name, added))}`;
  for (const { name: own, uid, pool, created } of volumes) {
    const nextVolume = next.find((one) => one.name === own);
    if (nextVolume === undefined) {
      const lines = whileStoppedText(name, `volume detach ${uid}`);
      return `an update does not remove volume ${own} from ${name}: run ${lines}. The volume keeps its data`;
    }
    // `from` names a third volume: neither the present one, nor the one that the old spec names.
    if (
      nextVolume.from !== undefined &&
      ![uid, volumeSpecs(spec).find((one) => one.name === own)?.from].includes(nextVolume.from)
    ) {
      const lines = whileStoppedText(name, `volume detach ${uid}`, addingCommand(name, nextVolume));
      return `an update does not replace volume ${own} of ${name} by ${nextVolume.from}: run ${lines}. Both keep their data`;
    }
    const newPool = nextVolume.pool ?? DEFAULT_POOL;
    const oldSpecPool = volumeSpecs(spec).find((one) => one.name === own)?.pool ?? DEFAULT_POOL;
    if (newPool === pool || newPool === oldSpecPool || nextVolume.from !== undefined) continue;
    const lines = commandsText(
      ...(created ? [] : [`vm start ${name} --wait`]),
      `volume move ${uid} --pool ${newPool} --wait`,
    );
    return `an update does not move volume ${own} of ${name} out of the pool ${pool}: run ${lines}`;
  }
  return undefined;
}

/** The command of n3xctl that gives a VM this volume. */
function addingCommand(
  vm: string,
  { name, sizeMib, mountPoint, fsType, from, pool, image, bus, keep }: Volume,
): string {
  if (from !== undefined)
    return `volume attach ${from} ${vm} --name ${name}${mountPoint ? ` --mount ${mountPoint}` : ''}`;
  const fs = fsType === 'ext4' || image !== undefined ? undefined : fsType;
  const fields = { name, size: formatSizeMib(sizeMib), mount: mountPoint, fs, pool, image, bus };
  const given = Object.entries(fields).filter(([, value]) => value !== undefined);
  const longForm = [...given.map((pair) => pair.join('=')), ...(keep ? ['keep'] : [])].join();
  // Use the short form `NAME:SIZE:MOUNT` unless a field needs `key=value`.
  return `volume create ${vm} ${(fs ?? pool ?? image ?? bus ?? keep) ? longForm : given.map(([, value]) => value).join(':')}`;
}

/** A single VM can change its failover, as `update.ts` decides. A set cannot. */
export function setFailoverRefusal(name: string, before: VmSpec, spec: VmSpec): Verdict | undefined {
  if (isFenced(before) === isFenced(spec)) return undefined;
  const currentFailover = vmFailover(before);
  const wayOut = setAdvice(name, before, spec, `--failover ${vmFailover(spec)}`);
  const message = `${name} was started under failover ${currentFailover}, which cannot change while it has a host: use --failover ${currentFailover}, or ${wayOut}`;
  return no(ERROR_CODES.refused, message, { name });
}

/** Checks that the networks whose addresses n3x assigns exist, if they change. */
function networkProblem(state: ClusterState, vm: Existing, spec: VmSpec): string | undefined {
  if (same(assignedAddresses(state, vm.spec), assignedAddresses(state, spec))) return undefined;
  const unknown = assignedAddresses(state, spec).find(({ network }) => !state.table('network').get(network));
  return unknown && `network ${unknown.network} does not exist: ${unknownNetworkHint(state, unknown.network)}`;
}

/** Checks the image, the size and the file system of each volume. */
function volumeFieldProblem(vm: Existing, spec: VmSpec, isRollback: boolean): string | undefined {
  const { name, spec: before } = vm;
  if (before.source.kind !== 'inline' || spec.source.kind !== 'inline') return undefined;
  for (const volume of spec.source.volumes) {
    const old = before.source.volumes.find((one) => one.name === volume.name);
    if (old === undefined) continue;
    const change = { old, volume, isRollback };
    const problem = imageProblem(vm, change) ?? sizeProblem(vm, change) ?? fixedFieldProblem(name, change, 'fsType');
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** One volume in the old spec and in the new one. */
interface VolumeChange {
  readonly old: Volume;
  readonly volume: Volume;
  readonly isRollback: boolean;
}

function imageProblem({ name, volumes }: Existing, { old, volume, isRollback }: VolumeChange): string | undefined {
  if (volume.image === undefined || volume.image === old.image || isRollback) return undefined;
  const { from: _, ...fresh } = volume;
  const uid = volumes?.find((one) => one.name === volume.name)?.uid;
  const lines = whileStoppedText(name, `volume detach ${uid}`, `${addingCommand(name, fresh)} --yes`);
  return `volume ${volume.name} of ${name} cannot change to the image ${volume.image}: for a new disk from it, run ${lines}. The old disk stays as volume ${uid}`;
}

function sizeProblem({ name, volumes }: Existing, change: VolumeChange): string | undefined {
  const { old, volume, isRollback } = change;
  if (old.sizeMib === volume.sizeMib) return undefined;
  const actual = volumes?.find((one) => one.name === volume.name);
  if (actual === undefined) return fixedFieldProblem(name, change, 'sizeMib');
  // A spec may catch up with a volume that has grown, and an earlier spec may still have its earlier size.
  if (volume.sizeMib === actual.sizeMib || (isRollback && volume.sizeMib < actual.sizeMib)) return undefined;
  // Only a volume that exists can grow, and its host creates it for the first start.
  const start = actual.created ? [] : [`vm start ${name} --wait`];
  const grow = `grow it first, ${commandsText(...start, `volume grow ${actual.uid} ${formatSizeMib(volume.sizeMib)}`)}`;
  const wayOut = volume.sizeMib > actual.sizeMib ? grow : `volumes never shrink, so ${copyAdvice(name, volume)}`;
  return `volume ${volume.name} of ${name} has ${formatSizeMib(actual.sizeMib)}: ${wayOut}`;
}

/** Returns advice on how to add a second volume with the settings of `volume`, and copy the data there. */
function copyAdvice(vm: string, { from: _from, image: _image, ...volume }: Volume): string {
  const name = `${volume.name.slice(0, 12)}-new`;
  const copy = { ...volume, name, ...(volume.mountPoint && { mountPoint: `/mnt/${name}` }) };
  return `add a volume with ${whileStoppedText(vm, addingCommand(vm, copy))}, and copy the data in the guest`;
}

function fixedFieldProblem(
  name: string,
  { old, volume }: VolumeChange,
  field: 'sizeMib' | 'fsType',
): string | undefined {
  if (old[field] === volume[field]) return undefined;
  const text = (of: Volume) => (field === 'sizeMib' ? formatSizeMib(of.sizeMib) : of.fsType);
  return `volume ${volume.name} of ${name} has ${text(old)}, which cannot change: for ${text(volume)}, ${copyAdvice(name, volume)}`;
}
