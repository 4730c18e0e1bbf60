/**
 * Pins the sources that guests share. A pin is the exact version of a source. The cluster pins one version of nixpkgs
 * and of microvm.nix, and each revision of a set pins everything that its template needs. The first log entry that
 * names a version decides it.
 */

import type { Cluster } from '../../model/cluster/cluster.ts';
import { pinText, revisionText, SOURCE_NAMES } from '../../model/cluster/source-text.ts';
import { clusterPins, isDirectory } from '../../model/cluster/sources.ts';
import { isMember, memberName, type TemplateRevision, templateRevision, type VmSet } from '../../model/set/vm-set.ts';
import { type Pin, SOURCE_ROLES } from '../../model/vm/built.ts';
import type { Vm, VmSpec } from '../../model/vm/vm.ts';
import { pinFor, pinsFor, pinsToKeep } from '../../model/vm/vm-pins.ts';
import type { Entry } from '../kind.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import { clip, type Transaction } from '../state/transaction.ts';
import { isConfined } from '../user/guarded.ts';
import { done, unchanged, type Verdict } from '../verdict.ts';
import type { ClusterCommand } from './commands.ts';

/** The set of a member, and the revision that the member has. */
export function revisionOfMember(state: ClusterState, vm: Vm): { set: VmSet; revision: TemplateRevision } | undefined {
  const set = vm.memberOf === undefined ? undefined : state.table('vmset').get(vm.memberOf.set);
  const revision = set !== undefined && isMember(set, vm) ? templateRevision(set, vm.memberOf.template) : undefined;
  return set === undefined || revision === undefined ? undefined : { set, revision };
}

/**
 * Returns the pins of a set's revision. A set that an early release created has none on record, so the pins of a member
 * are used: preferably a member at this revision, or else one at a revision with the same rebuild count. Members on
 * confined hosts are ignored, because those hosts must not influence what other hosts build.
 */
export function revisionPins(state: ClusterState, set: VmSet, revision: TemplateRevision): readonly Pin[] {
  if (revision.pins !== undefined) return revision.pins;
  let fallback: readonly Pin[] | undefined;
  // `span` is above the highest number of any member.
  for (let ordinal = 0; ordinal < set.span; ordinal++) {
    const vm = state.vm(memberName(set.name, ordinal));
    if (!isMember(set, vm)) continue;
    const memberRevision = templateRevision(set, vm.memberOf.template);
    if (memberRevision === undefined || memberRevision.rebuilds !== revision.rebuilds) continue;
    const pins =
      vm.assignment !== null && isConfined(state, vm.assignment.hostId)
        ? undefined
        : pinsToKeep(vm)?.filter(({ agentId }) => agentId === undefined);
    if (pins !== undefined && memberRevision.number === revision.number) return pins;
    fallback ??= pins;
  }
  return fallback ?? [];
}

/** The pins of a new revision: the previous revision's, or the cluster's for a new set and for a rebuild. */
export function firstPins(
  state: ClusterState,
  template: VmSpec,
  before: TemplateRevision | 'new' | 'rebuild',
): Pick<TemplateRevision, 'pins'> {
  if (template.source.kind !== 'inline') return {};
  if (typeof before === 'object') return before.pins === undefined ? {} : { pins: pinsFor(template, before.pins) };
  // A rebuild reads a local directory again, so it does not reuse that pin.
  const pins = clusterPins(state.cluster?.sources).filter(({ ref }) => before === 'new' || !isDirectory(ref));
  return { pins: pinsFor(template, pins) };
}

/**
 * Whether a member needs a rebuild to get the sources of a revision. Its own count of rebuilds cannot tell, because a
 * member begins at 0 whenever it is created.
 */
export function hasOtherSources(state: ClusterState, vm: Vm, { pins, rebuilds = 0 }: TemplateRevision): boolean {
  if (pins === undefined) return false;
  if (rebuilds > (revisionOfMember(state, vm)?.revision.rebuilds ?? 0)) return true;
  const own = pinsToKeep(vm) ?? [];
  return pins.some((pin) => !same(pinFor(pin, own) ?? pin, pin));
}

/** Stores these pins as the cluster's shared sources, by their roles. Returns whether any of them has changed. */
function setClusterSources(tx: Transaction, cluster: Cluster, pins: readonly Pin[]): boolean {
  const sources = { ...cluster.sources };
  for (const role of SOURCE_ROLES) {
    const found = pinFor({ role }, pins);
    if (found === undefined) continue;
    const { role: _, ...pin } = found;
    const before = sources[role]?.pin;
    if (same(before, pin)) continue;
    sources[role] = { pin, atMs: tx.atMs };
    const earlier = before === undefined ? '' : `; ${revisionText(before)} before`;
    const message = clip(`new builds use ${SOURCE_NAMES[role]} ${pinText(pin)}${earlier}`, 1024);
    tx.event({ kind: 'cluster', name: cluster.name }, 'SourcesChanged', message);
  }
  if (same(sources, cluster.sources ?? {})) return false;
  tx.put({ ...cluster, sources });
  return true;
}

/** Applies `clusterSourcesSet`. No VM changes. */
export function applyClusterSourcesSet(
  tx: Transaction,
  { nixpkgs, microvm }: ClusterCommand<'clusterSourcesSet'>,
  { cluster }: Entry,
): Verdict {
  const pins: Pin[] = [];
  if (nixpkgs !== undefined) pins.push({ ...nixpkgs, role: 'nixpkgs' });
  if (microvm !== undefined) pins.push({ ...microvm, role: 'microvm' });
  return setClusterSources(tx, cluster, pins) ? done() : unchanged();
}

/** Returns the pins that the next build of a VM must use. If several pin the same source, the first wins. */
export function fixedPins(state: ClusterState, vm: Vm): Pin[] {
  if (vm.spec.source.kind !== 'inline') return [];
  const member = revisionOfMember(state, vm);
  const own = member === undefined ? (pinsToKeep(vm) ?? []) : revisionPins(state, member.set, member.revision);
  // A rebuild reads a local directory again, so it does not reuse the cluster's pin of one.
  const isRebuild = (member ?? vm).revision?.rebuilds !== undefined;
  return [...own, ...clusterPins(state.cluster?.sources).filter(({ ref }) => !isRebuild || !isDirectory(ref))];
}

/**
 * Stores those of `pins` that the cluster and the VM's set still lack, and returns whether anything changed. If two
 * hosts look up a source at the same time, the second result is therefore ignored.
 */
export function shareSources(tx: Transaction, cluster: Cluster, vm: Vm, pins: readonly Pin[]): boolean {
  if (vm.spec.source.kind !== 'inline') return false;
  const fixed = fixedPins(tx.state, vm);
  const newToCluster = pins.filter(({ role }) => role !== undefined && cluster.sources?.[role] === undefined);
  const hasClusterChanged = setClusterSources(tx, cluster, newToCluster);
  const member = revisionOfMember(tx.state, vm);
  if (member === undefined) return hasClusterChanged;
  const { set, revision } = member;
  const shared = clusterPins(cluster.sources);
  const all = pinsFor(vm.spec, [...fixed, ...pins, ...shared]);
  if (same(all, revision.pins)) return hasClusterChanged;
  tx.put({ ...set, revisions: set.revisions.map((one) => (one === revision ? { ...one, pins: all } : one)) });
  return true;
}
