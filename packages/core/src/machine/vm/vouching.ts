/**
 * Tracks which runners and sources come from confined hosts. A runner has scripts that run as root, so a confined host
 * must not choose one for other hosts. The log marks each runner and source that such a host reports with the host's id
 * (`agentId`), unless a server has reported the same. `docs/internals/decisions/vouching.md` has the reasons.
 */

import { clusterPins } from '../../model/cluster/sources.ts';
import type { KnownBuild, Pin } from '../../model/vm/built.ts';
import type { Vm, VmStatus } from '../../model/vm/vm.ts';
import { buildGeneration } from '../../model/vm/vm.ts';
import { pinsToKeep } from '../../model/vm/vm-pins.ts';
import { revisionOfMember } from '../cluster/sources.ts';
import type { ClusterState } from '../state/state.ts';
import { isConfined } from '../user/guarded.ts';

/**
 * Something that a host has reported: a runner, a build, or a pin (a flake reference with the revision it resolved to).
 */
interface Reported {
  /** The confined host that reported it. Absent if a trusted host did. */
  readonly agentId?: number | undefined;
}

/** Whether a host may use this runner, build or pin: it comes from a trusted host, or from the host itself. */
export function isVouched(state: ClusterState, hostId: number, { agentId }: Reported): boolean {
  return agentId === undefined || agentId === hostId || !isConfined(state, agentId);
}

/** The `agentId` for a record that copies its runner from `from`, so that the copy is trusted no further. */
export function agentOf(from: Reported | undefined): Reported {
  return from?.agentId === undefined ? {} : { agentId: from.agentId };
}

/**
 * Whether two pins name the same source. A host may report a pin without its revision (`locked`) or without its store
 * path (`stored`). So this compares the store paths if both pins have one, and otherwise the revisions.
 */
function isSameSource(known: Pin, { role, ref, stored, locked }: Pin): boolean {
  if (known.role !== role || known.ref !== ref) return false;
  return known.stored !== undefined && stored !== undefined ? known.stored === stored : known.locked === locked;
}

/**
 * Returns the build to record for a confined host's report. The runner and each pin get that host's id, unless a
 * trusted host has reported the same.
 */
function recordedBuild(state: ClusterState, vm: Vm, agentId: number, built: KnownBuild): KnownBuild | undefined {
  // Until a host has built the VM itself, its reports repeat the build from the log, with the id of the agent that made
  // it. Keep that record: under the reporting host's id, this host would trust another agent's runner.
  if (built.agentId !== undefined) return vm.status.built;
  const builds = [vm.status.built, vm.revision?.built].flatMap((one) => one ?? []);
  const trustedPins = [vm.lookup, ...builds, vm.clonedFrom, revisionOfMember(state, vm)?.revision]
    .flatMap((one) => one?.pins ?? [])
    .concat(pinsToKeep(vm) ?? [], clusterPins(state.cluster?.sources))
    .filter((pin) => pin.agentId === undefined);
  const pins = built.pins.map((pin) => trustedPins.find((one) => isSameSource(one, pin)) ?? { ...pin, agentId });
  const trustedBuild = builds.find((one) => one.agentId === undefined && one.runner === built.runner);
  if (trustedBuild === undefined || pins.some((pin) => pin.agentId !== undefined)) return { ...built, pins, agentId };
  // Trusted hosts have reported the runner and every pin. The runner's template is taken from the trusted build too.
  const { template: _, ...rest } = built;
  return { ...rest, pins, ...(trustedBuild.template && { template: trustedBuild.template }) };
}

/**
 * Returns a host's status as the log stores it. The runners and sources from a confined host are marked with its id.
 */
export function asRecorded(state: ClusterState, vm: Vm, hostId: number, status: VmStatus): VmStatus {
  if (!isConfined(state, hostId)) return status;
  const { built: reported, agentId: _, ...rest } = status;
  const built = reported && recordedBuild(state, vm, hostId, reported);
  const hasRunner = (rest.currentRunner ?? rest.bootedRunner) !== undefined;
  return { ...rest, ...(hasRunner && { agentId: hostId }), ...(built && { built }) };
}

/** Drops the sources that the leader has looked up for a build, once that build is reported. */
export function withoutUsedLookup(vm: Vm): Vm {
  if (vm.lookup === undefined || vm.status.built?.generation !== buildGeneration(vm)) return vm;
  const { lookup: _, ...rest } = vm;
  return rest;
}
