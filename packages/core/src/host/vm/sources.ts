/**
 * Chooses the sources of a host's builds. A "pin" is a source, such as nixpkgs, at a fixed version. A "need" is a
 * source that a spec requires, and has a `role` if it is the default nixpkgs or microvm.nix. An "inline" VM is one
 * without a flake of the user.
 *
 * Before a build from sources that other VMs will share, the log must name their versions. So the host first looks up
 * what is missing and proposes it, and then builds from whatever the log says.
 */
import type { ClusterCommand } from '../../machine/cluster/commands.ts';
import { revisionOfMember, revisionPins } from '../../machine/cluster/sources.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { isConfined } from '../../machine/user/guarded.ts';
import { isVouched } from '../../machine/vm/vouching.ts';
import { clusterPins, isDirectory, type SourceRefs } from '../../model/cluster/sources.ts';
import type { Pin } from '../../model/vm/built.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { allNeeds, latestBuild, needsOfSpec, pinFor, pinsFor } from '../../model/vm/vm-pins.ts';
import type { DriverAction, DriverVm, KeptSources } from '../../ports/driver.ts';
import { type BackoffView, purposeOf } from './backoff.ts';
import { vouchedVm } from './vouched.ts';

/** What a host proposes before it builds. */
export type SourcesCommand = ClusterCommand<'vmSourcesFound' | 'vmSourcesAsk'>;

type Build = Extract<DriverAction, { type: 'build' }>;

/** The host that builds. */
export interface Builder {
  readonly state: ClusterState;
  readonly hostId: number;
  /** The host's settings `nix.nixpkgs` and `nix.microvm`. Without them it proposes no sources. */
  readonly configured?: SourceRefs | undefined;
  readonly backoff: BackoffView;
}

/**
 * Returns a build action with the sources that it must use, or the command that must be applied first. Undefined while
 * it waits for a lookup. Other actions are returned unchanged.
 */
export function withSources(
  builder: Builder,
  vm: Vm,
  original: DriverAction,
): DriverAction | SourcesCommand | undefined {
  const { state, hostId, configured } = builder;
  if (original.type !== 'build') return original;
  const vouched = { ...original, vm: vouchedVm(state, hostId, vm, original.vm) };
  // `made` is the result of this build on another host, which already fixes the sources.
  if (original.vm.made !== undefined) return vouched;
  const fetches = fetchesOf(state, vm);
  const action = fetches === undefined ? vouched : { ...vouched, vm: { ...vouched.vm, fetches } };
  if (configured !== undefined && isConfined(state, hostId)) return withLookup(hostId, vm, action);
  return vm.spec.source.kind === 'inline' ? withSharedPins(builder, vm, action) : action;
}

/**
 * Whether a build must fetch the VM's flakes again. One that brings a guest back must not depend on their servers,
 * which may be among the lost guests: a rollback, a restore, or a further member of a set.
 */
function fetchesOf(state: ClusterState, vm: Vm): DriverVm['fetches'] {
  const { revision, status } = vm;
  if (revisionOfMember(state, vm)?.revision.outcome === 'ready') return undefined;
  if (revision !== undefined)
    return revision.state === 'pending' && revision.restores === undefined ? 'update' : undefined;
  return (status.built ?? vm.adoptedAt ?? vm.copyOf ?? vm.restoredFrom) === undefined ? 'first' : undefined;
}

/** A confined host builds from what the servers have chosen. Undefined while it waits for them. */
function withLookup(hostId: number, vm: Vm, action: Build): Build | SourcesCommand | undefined {
  const { name, uid, spec, lookup } = vm;
  if (allNeeds(spec).length === 0) return action;
  if (lookup?.generation !== vm.generation) return { type: 'vmSourcesAsk', hostId, name, uid };
  if (lookup.pins === undefined) return undefined;
  const [flakePin] = lookup.pins;
  if (spec.source.kind === 'flake') return { ...action, vm: { ...action.vm, ...(flakePin && { flakePin }) } };
  return { ...action, vm: { ...action.vm, pins: pinsFor(spec, [...lookup.pins, ...(action.vm.pins ?? [])]) } };
}

/**
 * Gives the build of an inline VM the pins of its set, its earlier build or the cluster. If the log lacks a shared pin,
 * returns the action that looks it up, and after that the command that proposes it.
 */
function withSharedPins({ state, configured, backoff }: Builder, vm: Vm, action: Build): Build | SourcesCommand {
  const mayShare = configured !== undefined;
  const member = revisionOfMember(state, vm);
  const ofSet = member === undefined ? [] : revisionPins(state, member.set, member.revision);
  const own = member !== undefined && mayShare ? [] : (action.vm.pins ?? []);
  const shared = clusterPins(state.cluster?.sources);
  const isRebuild = member === undefined ? action.vm.rebuilds > 0 : member.revision.rebuilds !== undefined;
  // A rebuild reads a default source again if it is a directory that this host is configured with.
  const isReadAgain = ({ role, ref }: Pin) =>
    isRebuild && isDirectory(ref) && role !== undefined && configured?.[role] === ref;
  const pins = pinsFor(vm.spec, [...ofSet, ...own, ...shared.filter((pin) => !isReadAgain(pin))]);
  const build = pins.length === 0 ? action : { ...action, vm: { ...action.vm, pins } };
  if (!mayShare) return build;

  const needs = needsOfSpec(vm.spec);
  const unpinned = needs.filter((need) => pinFor(need, pins) === undefined);
  // A single VM needs only its default sources in the log. A member of a set needs all sources pinned in the set's
  // revision.
  const isAgreed =
    member === undefined
      ? unpinned.every((need) => need.role === undefined || pinFor(need, shared) !== undefined)
      : needs.every((need) => pinFor(need, member.revision.pins ?? []) !== undefined);
  if (isAgreed) return build;
  const lookedUp = backoff.attempt(vm.name, 'build', purposeOf(action))?.found ?? [];
  const found = unpinned.flatMap((need) => pinFor(need, lookedUp) ?? []);
  if (found.length < unpinned.length) return { ...action, vm: { ...action.vm, pins }, sourcesOnly: true };
  return { type: 'vmSourcesFound', name: vm.name, uid: vm.uid, generation: vm.generation, pins: found };
}

/** Every pin in the log: of the cluster, of sets, and of the present and past builds of VMs. */
function* allPins(state: ClusterState): Generator<Pin> {
  yield* clusterPins(state.cluster?.sources);
  for (const { revisions } of state.table('vmset').all()) for (const { pins = [] } of revisions) yield* pins;
  for (const { status, revision, revisions = [], clonedFrom, lookup } of state.vms()) {
    yield* lookup?.pins ?? [];
    if (status.built === undefined) yield* clonedFrom?.pins ?? [];
    for (const one of [status, revision, ...revisions]) yield* one?.built?.pins ?? [];
  }
}

/** The pins in the log that a host may use. */
export function* usablePins(state: ClusterState, hostId: number): Generator<Pin> {
  for (const pin of allPins(state)) if (isVouched(state, hostId, pin)) yield pin;
}

/**
 * Returns the sources that a host must keep, and those that it must copy. It copies the sources of the cluster and of
 * its inline VMs in advance, so that they outlive the host that found them.
 */
export function keptSources(state: ClusterState, hostId: number): KeptSources {
  const stored = (pins: Iterable<Pin>) => [...new Set([...pins].flatMap((pin) => pin.stored ?? []))];
  const inline = [...state.vmsOnHost(hostId)].filter(({ spec }) => spec.source.kind === 'inline');
  const used = inline.flatMap((vm) => latestBuild(vm)?.pins ?? []).filter((pin) => isVouched(state, hostId, pin));
  return { keep: stored(usablePins(state, hostId)), copy: stored([...clusterPins(state.cluster?.sources), ...used]) };
}
