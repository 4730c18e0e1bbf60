/** Refuses VMs early that pass their schema but would fail on every host. */

import { parseKey } from '@n3x/core/api/key-text';
import type { RouteBody } from '@n3x/core/api/routes';
import { findImpossible, hypervisorNotes } from '@n3x/core/guest/hypervisor-limits';
import { portClaims } from '@n3x/core/machine/network/cluster-ports';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { changeNotes } from '@n3x/core/machine/vm/change-notes';
import { newUses, specImages } from '@n3x/core/model/image-uses';
import { parseAddress } from '@n3x/core/model/ip';
import type { Issue } from '@n3x/core/model/issues';
import { poolNames } from '@n3x/core/model/pool';
import { privateKeyNotes } from '@n3x/core/model/private-keys';
import { LEASE_NOTE } from '@n3x/core/model/protection';
import { isFenced, type VmSpec } from '@n3x/core/model/vm';
import { invalid } from '../calls/problems.ts';
import { damagedKeys } from './damaged-keys.ts';
import { checkCatalogue } from './images.ts';
import { maxLossNotes } from './max-loss.ts';

/**
 * Throws `N3X_INVALID` for a VM that cannot work on any host. Accepts problems that the existing VM (`before`) already
 * has. A restored VM has its data, even if its image has left the catalogue.
 */
export function checkVmRequest(
  request: Pick<RouteBody<'createVm'>, 'spec'>,
  before?: VmSpec,
  isRestored = false,
): void {
  const known = before === undefined ? [] : findImpossible(before);
  const issues: Issue[] = findImpossible(request.spec)
    .filter((message) => !known.includes(message))
    .map((message) => ({ path: '', steps: [], message }));
  for (const [path, ref] of flakeRefs(request)) {
    const wrong = refuseFlakeRef(ref);
    if (wrong !== null) issues.push({ path, steps: [path], message: wrong });
  }
  const { readiness } = request.spec;
  if (readiness.type === 'console') {
    const wrong = refusePattern(readiness.pattern);
    const path = 'spec.readiness.pattern';
    if (wrong !== null) issues.push({ path, steps: [path], message: wrong });
  }
  issues.push(...keysInModules(request.spec));
  if (!isRestored) issues.push(...damagedKeys(request.spec, before));
  if (issues.length > 0) throw invalid(issues);
  if (isRestored) return;
  for (const { ref } of newUses(before ? specImages(before) : [], specImages(request.spec))) checkCatalogue(ref);
}

/** Inline modules with a key for this API. Only texts with a valid checksum count. */
function keysInModules({ source }: VmSpec): Issue[] {
  if (source.kind !== 'inline') return [];
  return source.modules.flatMap((module) => {
    if (module.kind !== 'text' || module.text.match(/n3xk_\w+/g)?.some((one) => parseKey(one) !== undefined) !== true)
      return [];
    const message = `module ${module.name} contains a key of n3x, which would be public in the Nix store: pass it with --secret`;
    return { path: '', steps: [], message };
  });
}

/** Notes about the limits of a VM, as part of an answer. */
export function notesOn(state: ClusterState, spec: VmSpec): { notes?: string[] } {
  const notes = [...hypervisorNotes(spec, state.hosts()), ...looseTaps(state, spec), ...otherWays(state, spec)];
  if (portClaims(spec).length > 0 && parseAddress(state.cluster?.settings.address ?? '')?.family !== 'ipv4') {
    notes.push('the cluster has no IPv4 address for its ports yet: run "n3xctl cluster set address=ADDRESS"');
  }
  notes.push(...privateKeyNotes(spec), ...missingPools(state, spec));
  if (spec.secrets !== undefined && spec.source.kind === 'flake') {
    notes.push("the guest gets its secrets only if its flake imports n3x's nixosModules.guest-secrets");
  }
  if (spec.maxLossSeconds !== undefined) notes.push(LEASE_NOTE, ...maxLossNotes(state, spec));
  if ((spec.hostLossGraceSeconds ?? 0) > 0 && !isFenced(spec)) {
    notes.push('--host-loss-grace has no effect, because the VM stays with its host: it needs --failover restart');
  }
  return notes.length === 0 ? {} : { notes };
}

/** Like {@link notesOn}, with what a change from `before` does in the guest of the VM `name`. */
export function notesOnChange(
  state: ClusterState,
  name: string,
  before: VmSpec | undefined,
  spec: VmSpec,
): { notes?: string[] } {
  const notes = [...changeNotes(state, name, before ?? spec, spec), ...(notesOn(state, spec).notes ?? [])];
  return notes.length === 0 ? {} : { notes };
}

/** All flake references with their locations. */
function flakeRefs({ spec: { source } }: Pick<RouteBody<'createVm'>, 'spec'>): [path: string, ref: string][] {
  if (source.kind === 'flake') return [['spec.source.ref', source.ref]];
  const refs: [string, string][] = [];
  source.modules.forEach((module, position) => {
    if (module.kind === 'flake') refs.push([`spec.source.modules[${position}].ref`, module.ref]);
  });
  if (source.nixpkgs !== undefined) refs.push(['spec.source.nixpkgs', source.nixpkgs]);
  if (source.microvm !== undefined) refs.push(['spec.source.microvm', source.microvm]);
  return refs;
}

/**
 * Why a cluster cannot use a flake reference, or null. A relative path would mean a different place on each host, and
 * never the one that the user meant.
 */
export function refuseFlakeRef(ref: string): string | null {
  const path = /^(?:path:|git\+file:|file:)?(.*)$/.exec(ref)?.[1] ?? ref;
  const hasScheme = path !== ref;
  const relative = /^\.{1,2}(?:$|[/?])/.test(path) || path.startsWith('~') || (hasScheme && !path.startsWith('/'));
  if (!relative) return null;
  return `the relative path ${ref} is useless on other hosts: use an absolute path that exists on every host, or a URL like github:owner/repo`;
}

function refusePattern(pattern: string): string | null {
  try {
    new RegExp(pattern, 'u');
    return null;
  } catch (error) {
    return error instanceof SyntaxError ? error.message : String(error);
  }
}

/** Pools that no host has. Such a host may still join, so this is no error. */
function missingPools(state: ClusterState, { source }: VmSpec): string[] {
  const asked = new Set(source.kind === 'inline' ? source.volumes.flatMap(({ pool }) => pool ?? []) : []);
  if (asked.size === 0) return [];
  const known = new Set([...state.hosts()].flatMap(poolNames));
  return [...asked]
    .filter((pool) => !known.has(pool))
    .map((pool) => `no host has a pool ${pool}, so the VM cannot start yet: "n3xctl volume pool list" lists the pools`);
}

/** Taps that nothing connects unless the user does. */
function looseTaps(state: ClusterState, { source }: VmSpec): string[] {
  if (source.kind !== 'inline') return [];
  const names = source.interfaces.flatMap((one) => (one.type === 'tap' && one.routed !== true && one.network) || []);
  return [...new Set(names)]
    .filter((name) => state.table('network').get(name)?.spec.link === undefined)
    .map(
      (name) =>
        `network ${name} has no --vxlan or --vlan, so n3x does not connect the VM to it: bridge or route its tap yourself`,
    );
}

/** Interfaces that are on a network which n3x connects, but not by way of it. */
function otherWays(state: ClusterState, { source }: VmSpec): string[] {
  if (source.kind !== 'inline') return [];
  return source.interfaces.flatMap((one) => {
    if (one.type === 'user' || one.network === undefined || (one.type === 'tap' && one.routed !== true)) return [];
    if (state.table('network').get(one.network)?.spec.link === undefined) return [];
    const what = one.type === 'tap' ? 'a routed tap' : `an interface of type ${one.type}`;
    return [
      `${what} does not reach the other VMs of network ${one.network}: use --net network=${one.network} for that`,
    ];
  });
}
