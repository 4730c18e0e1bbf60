/** Explains why a VM fits on no host: what excludes each host, and what would make the VM fit. */

import { restoreAdvice } from '../machine/backup/record.ts';
import { type Misfit, misfits } from '../machine/placement/fit.ts';
import { explainMisfit, remedy } from '../machine/placement/fit-text.ts';
import type { Loads } from '../machine/state/occupancy.ts';
import type { Host } from '../model/host/host.ts';
import { formatSizeMib } from '../model/quantity.ts';
import { type Vm, vmResources, vmVolumes } from '../model/vm/vm.ts';

/** Longest message in a status. */
const MESSAGE_MAX = 1024;
/** Maximum length of the text with the remedies, in characters. */
const REMEDY_MAX = 256;

/** Why a VM is pending. */
export interface Unplaceable {
  /** `NoHostFits`, `WaitsForData`, `HostUnavailable` for a VM that may run on one host only, or `Manual`. */
  readonly reason: string;
  /**
   * `needs 64G of memory; n1 has 6G of memory free of 8G. To make it fit: free 58G of memory on n1`, at most 1024
   * characters.
   */
  readonly message: string;
  /** The two parts of `message`, if no host fits. */
  readonly parts?: { readonly cause: string; readonly remedy: string };
}

/** Stands between the two parts of a message. */
const REMEDY_SEPARATOR = '. To make it fit: ';

function unplaceable(reason: string, cause: string, remedy: string): Unplaceable {
  return { reason, message: `${cause}${REMEDY_SEPARATOR}${remedy}`, parts: { cause, remedy } };
}

/** Every reason that {@link Unplaceable} can have. */
export const UNPLACEABLE_REASONS: ReadonlySet<string> = new Set([
  'NoHostFits',
  'WaitsForData',
  'HostUnavailable',
  'Manual',
]);

/** The reason of a VM with manual placement. */
export function manualPlacementReason({ name }: Vm): Unplaceable {
  return { reason: 'Manual', message: `waits for manual placement: n3xctl vm place ${name} --host HOST` };
}

interface HostMisfits {
  readonly host: Host;
  readonly misfits: readonly Misfit[];
}

/** The resources that the VM needs and some host lacks, as in `needs 64G of memory and 4 vcpu`. */
function neededResourcesText(vm: Vm, rules: ReadonlySet<string>): string {
  const need = vmResources(vm);
  const parts: string[] = [];
  if (rules.has('memory')) parts.push(`${formatSizeMib(need.memoryMib)} of memory`);
  if (rules.has('vcpu')) parts.push(`${need.vcpu} vcpu`);
  return parts.length === 0 ? '' : `needs ${parts.join(' and ')}`;
}

/**
 * Estimates how much work the remedies for these misfits are. Rules that only other hardware would satisfy weigh much
 * more.
 */
function remedyEffort(against: readonly Misfit[]): number {
  let sum = 0;
  for (const misfit of against) {
    const isTooSmall = (misfit.rule === 'vcpu' || misfit.rule === 'memory') && misfit.needed > misfit.capacity;
    const isElsewhere = misfit.rule === 'data' || misfit.rule === 'pool' || misfit.rule === 'snapshots';
    sum +=
      misfit.rule === 'device' || isTooSmall || isElsewhere || misfit.rule === 'system' || misfit.rule === 'leaving'
        ? 16
        : 1;
  }
  return sum;
}

/** Returns the remedies that would make a VM fit on a host, as one message of limited length. */
export function remediesText({ host, misfits: against }: HostMisfits): string {
  const text = against.map((misfit) => remedy(misfit, host.name)).join(' and ');
  return text.length > REMEDY_MAX ? `${text.slice(0, REMEDY_MAX - 3)}...` : text;
}

/**
 * Suggests migrating an unassigned VM with its volumes, if their host is reachable. Otherwise returns an empty string.
 */
function migrationText(vm: Vm, hosts: readonly Host[]): string {
  const isDataReachable = vmVolumes(vm).some(({ place }) =>
    hosts.some(({ id, reachable }) => reachable && id === place?.hostId),
  );
  return vm.assignment === null && isDataReachable ? `. To move it with its data: n3xctl vm migrate ${vm.name}` : '';
}

/** Why the VM fits on no host, host by host; undefined when it fits on one. */
export function explainUnplaceable(vm: Vm, hosts: Iterable<Host>, loads: Loads): Unplaceable | undefined {
  const pinnedTo = vm.spec.placement.host;
  const reason = pinnedTo === undefined ? 'NoHostFits' : 'HostUnavailable';
  const verdicts: HostMisfits[] = [];
  const rules = new Set<string>();
  const all = [...hosts];
  for (const host of all) {
    // For a VM that may run on one host only, the other hosts do not matter.
    if (pinnedTo !== undefined && host.name !== pinnedTo) continue;
    const against = misfits(vm, host, loads);
    if (against.length === 0) return undefined;
    for (const { rule } of against) rules.add(rule);
    verdicts.push({ host, misfits: against });
  }
  // After a cluster restore, a volume may wait for a backup while its former host no longer exists.
  const awaitedPlace = vm.volumes?.find(({ origin }) => origin?.type === 'outside')?.place;
  if (awaitedPlace !== undefined && !all.some(({ id }) => id === awaitedPlace.hostId)) {
    const remedies = `repeat n3xctl cluster restore, or restore one from n3xctl backup list ${vm.name} with --in-place. Without a backup: n3xctl vm recreate-volumes ${vm.name}`;
    return unplaceable(reason, `its data was lost with the former ${awaitedPlace.host}`, remedies);
  }
  // The remedies are given for the host on which they take the least work.
  let closest = verdicts[0];
  if (closest === undefined) {
    return pinnedTo === undefined
      ? unplaceable(reason, 'the cluster has no host', 'join one')
      : unplaceable(reason, `the cluster has no host ${pinnedTo}`, 'join a host with that name');
  }
  for (const verdict of verdicts) if (remedyEffort(verdict.misfits) < remedyEffort(closest.misfits)) closest = verdict;
  const hasData = rules.has('data');
  const fallbackAdvice =
    vm.replication === undefined
      ? 'give up its data: n3xctl vm recreate-volumes'
      : 'continue from its replica: n3xctl vm failover';
  // A mirrored VM with a host has lost no data. It just cannot move.
  const staysWithData = vm.assignment !== null && vmVolumes(vm).some(({ mirror }) => mirror !== undefined);
  const dataAdvice =
    hasData && !staysWithData ? `${migrationText(vm, all)}. To ${fallbackAdvice} ${vm.name}${restoreAdvice(vm)}` : '';
  const remedy = `${remediesText(closest)}${dataAdvice}`;
  const lengthLeft =
    MESSAGE_MAX - REMEDY_SEPARATOR.length - remedy.length - `; and ${verdicts.length} more hosts`.length;
  let message = neededResourcesText(vm, rules);
  let hostsNamed = 0;
  for (const { host, misfits: against } of verdicts) {
    const part = `${host.name} ${against.map(explainMisfit).join(' and ')}`;
    const next = message === '' ? part : `${message}; ${part}`;
    if (next.length > lengthLeft) break;
    message = next;
    hostsNamed += 1;
  }
  const more = verdicts.length - hostsNamed;
  if (more > 0) message = `${message}; and ${more} more host${more === 1 ? '' : 's'}`;
  return unplaceable(hasData ? 'WaitsForData' : reason, message, remedy);
}
