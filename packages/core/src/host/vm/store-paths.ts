/**
 * Decides which Nix store paths a host serves to others, and which hosts it asks for a path. A "pin" is a source, such
 * as nixpkgs, at a fixed version.
 */

import { owningHost } from '../../machine/deploy/owners.ts';
import { readyHosts } from '../../machine/standby/readiness.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { isConfined } from '../../machine/user/guarded.ts';
import { isVouched } from '../../machine/vm/vouching.ts';
import { clusterPins } from '../../model/cluster/sources.ts';
import type { Host } from '../../model/host/host.ts';
import type { Pin } from '../../model/vm/built.ts';
import { isPrebuilt, type Vm } from '../../model/vm/vm.ts';
import { usablePins } from './sources.ts';

/** Maximum number of hosts that are asked for one path. */
const PEERS_MAX = 16;
/** How many of those hosts may be chosen because other VMs on them use the same source. */
const SOURCE_USERS_MAX = 4;
/** The cluster's sources spread along a tree. Each host serves `FAN_OUT` others, and asks at most `PARENTS` hosts. */
const FAN_OUT = 8;
const PARENTS = 3;

function isStoredAt({ stored }: Pin, path: string): boolean {
  return stored?.split('?', 1)[0] === `path:${path}`;
}

function pinAt(pins: Iterable<Pin>, path: string): Pin | undefined {
  for (const pin of pins) if (isStoredAt(pin, path)) return pin;
  return undefined;
}

/**
 * Whether this host may serve a store path: it must be a source, or the runner of the VM `name` (of any VM if that is
 * absent). An agent must not be able to expose other files by naming them.
 */
export function mayServe(state: ClusterState, hostId: number, path: string, name?: string): boolean {
  for (const { spec, status, revision } of name === undefined ? state.vms() : [state.vm(name) ?? []].flat()) {
    // No confined host can write a spec.
    if (spec.source.kind === 'flake' && isPrebuilt(spec.source) && spec.source.ref === path) return true;
    if ([status.built, revision?.built].some((built) => built?.runner === path && isVouched(state, hostId, built)))
      return true;
    // A guest that has switched systems without a reboot still uses the runner that it booted.
    if (status.switchedRunner !== undefined && status.bootedRunner === path && isVouched(state, hostId, status))
      return true;
  }
  return pinAt(usablePins(state, hostId), path) !== undefined;
}

/** A host to ask. With `pin` it is confined, and what it sends must have the hash of that pin. */
export interface PathPeer {
  readonly host: Host;
  readonly pin?: Pin;
}

function rotated<T>(list: readonly T[], by: number): T[] {
  const first = by % Math.max(1, list.length);
  return [...list.slice(first), ...list.slice(0, first)];
}

/** Returns an agent's parents in the distribution tree, which has the servers at its top. */
function parentsOf(hostId: number, servers: readonly Host[], agents: readonly Host[]): Host[] {
  const earlierHosts = [...servers, ...agents.filter(({ id }) => id < hostId)];
  let levelStart = 0;
  let levelSize = Math.max(1, servers.length);
  // The servers are the first level, and agents fill the next levels by id, each `FAN_OUT` times as large. Find the
  // level above this host's.
  while (levelStart + levelSize * (1 + FAN_OUT) <= earlierHosts.length) {
    levelStart = levelStart + levelSize;
    levelSize = levelSize * FAN_OUT;
  }
  return rotated(earlierHosts.slice(levelStart, levelStart + levelSize), earlierHosts.length).slice(0, PARENTS);
}

/** The hosts that may have a path of a VM, the likeliest first. An empty `name` means a copy that no build waits for. */
export function peersFor(state: ClusterState, hostId: number, name: string, path: string): PathPeer[] {
  const others = [...state.hosts()].filter(({ id, reachable }) => reachable && id !== hostId);
  const isAgent = (host: Host | undefined) => host?.settings.role === 'agent';
  const servers = others.filter((host) => !isAgent(host));
  const pin = pinAt(usablePins(state, hostId), path);
  // A confined host is asked only for a source, whose hash can be checked against its pin.
  const toPeers = (hosts: readonly Host[]) =>
    hosts.flatMap((host): PathPeer[] =>
      !isConfined(state, host.id) ? [{ host }] : pin === undefined ? [] : [{ host, pin }],
    );
  // All hosts want the cluster's sources at the same moment. A host that comes too early tries again later.
  const isClusterSourceCopy = name === '' && pinAt(clusterPins(state.cluster?.sources), path) !== undefined;
  if (isClusterSourceCopy && others.length > PEERS_MAX && isAgent(state.host(hostId)))
    return toPeers(parentsOf(hostId, servers, others.filter(isAgent)));

  const hostsOf = (vms: readonly Vm[]) => {
    const ids = new Set(vms.map(({ assignment }) => assignment?.hostId));
    return others.filter(({ id }) => ids.has(id));
  };
  const vm = state.vm(name);
  const vmsWithSource =
    pin === undefined ? [] : [...state.vms()].filter(({ status }) => pinAt(status.built?.pins ?? [], path));
  const builder = owningHost(state, vm);
  const likely = new Set([
    ...others.filter(({ id }) => id === builder?.id),
    ...(vm === undefined ? [] : [...readyHosts(state, vm).filter(({ id }) => id !== hostId), ...hostsOf([vm])]),
    ...rotated(hostsOf(vmsWithSource), hostId).slice(0, SOURCE_USERS_MAX),
    ...rotated(servers, hostId),
    ...rotated(others, hostId),
  ]);
  // Confined hosts come last, because one of them could keep the build waiting.
  return toPeers([...likely])
    .slice(0, PEERS_MAX)
    .sort((a, b) => Number(a.pin !== undefined) - Number(b.pin !== undefined));
}
