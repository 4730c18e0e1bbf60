/** Networks: create, change and delete them, and end the hold of released addresses. */

import { ERROR_CODES } from '../../base/errors.ts';
import { bridgeText } from '../../model/network/bridge-text.ts';
import {
  contains,
  FAMILIES,
  type Family,
  formatAddress,
  formatSubnet,
  only,
  overlaps,
  parseAddress,
  parseRange,
  parseSubnet,
} from '../../model/network/ip.ts';
import {
  carrierOf,
  carrierText,
  heldCount,
  mtuOf,
  NETWORK_LIMIT,
  type Network,
  type NetworkChanges,
  type NetworkSpec,
  networkSpecSchema,
  withNetworkDefaults,
} from '../../model/network/network.ts';
import { trunkProblem } from '../../model/network/trunk.ts';
import { replaceNetworkAdvice } from '../../model/vm/ways-around.ts';
import { rangeAt, subnetPlan } from '../state/address-book.ts';
import { differences, same, shown } from '../state/difference.ts';
import { changesText } from '../state/setting-words.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { changedVlans, linkClashRefusal, missingBridgeRefusal } from './bridged.ts';
import type { NetworkCommand } from './commands.ts';
import { mtuRefusal } from './mtu.ts';
import { profileRefusal } from './profiles.ts';
import { changedRules, ruleRefusal } from './rules.ts';

/** Subnets that are not for networks: unspecified, loopback, link-local, multicast and broadcast. */
const RESERVED = ['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '224.0.0.0/3', '::/96', 'fe80::/10', 'ff00::/8'];

type NewNetwork = Pick<Network, 'name' | 'spec' | 'createdIndex'>;

function aboutNetwork(name: string): { kind: 'network'; name: string } {
  return { kind: 'network', name };
}

/** The subnets or the bridge of a network, as text. */
function specText(spec: NetworkSpec): string {
  if (spec.link?.bridge !== undefined) return `the ${bridgeText(spec.link.bridge, spec.link)}`;
  return FAMILIES.flatMap((family) => spec[family]?.subnet ?? []).join(' and ');
}

/** Another network that overlaps this one. */
function findOverlap(state: ClusterState, spec: NetworkSpec): { other: Network; subnet: string } | undefined {
  const subnets = FAMILIES.flatMap((family) => parseSubnet(spec[family]?.subnet ?? '') ?? []);
  for (const other of state.table('network').all()) {
    for (const mine of subnets) {
      const theirs = state.addresses.plan(other.name, mine.family)?.subnet;
      if (theirs !== undefined && overlaps(mine, theirs)) return { other, subnet: formatSubnet(theirs) };
    }
  }
  return undefined;
}

/**
 * Why the subnets are unsafe for a network that the hosts join themselves: they are reserved, or contain a host's own
 * address. Undefined if they are safe.
 */
function unsafeSubnetReason(state: ClusterState, spec: NetworkSpec): string | undefined {
  if (spec.link === undefined) return undefined;
  const subnets = FAMILIES.flatMap((family) => parseSubnet(spec[family]?.subnet ?? '') ?? []);
  for (const subnet of subnets) {
    const reservedSubnet = RESERVED.find((text) => overlaps(subnet, parseSubnet(text) ?? subnet));
    if (reservedSubnet !== undefined) return `${formatSubnet(subnet)} is reserved for other purposes`;
    for (const host of state.hosts()) {
      for (const text of host.addresses) {
        // A host's address is a path of the form `/ip4/ADDRESS/tcp/PORT`.
        const address = parseAddress(text.split('/')[2] ?? '');
        if (address === undefined || !contains(subnet, only(address))) continue;
        return `host ${host.name} has the address ${formatAddress(address)}, and would lose its own network`;
      }
    }
  }
  return undefined;
}

/**
 * Refuses a new network whose carrier, which is its VLAN or VXLAN, is in use, or whose VLAN no host can carry. One host
 * with a suitable trunk is enough.
 */
function carrierRefusal(state: ClusterState, { name, spec, createdIndex }: NewNetwork): Verdict | undefined {
  const carrier = carrierOf({ spec, createdIndex });
  if (carrier === undefined) return undefined;
  const carrierOwner = [...state.table('network').all()].find((other) => same(carrierOf(other), carrier));
  if (carrierOwner !== undefined) {
    const manualAdvice =
      carrier.kind === 'vlan' ? 'Use that network, or choose another VLAN' : 'Choose another, or auto';
    const wayOut = spec.link?.vxlan === 'auto' ? 'Repeat the command' : manualAdvice;
    const message = `network ${name} cannot be created: network ${carrierOwner.name} has ${carrierText(carrier)}. ${wayOut}`;
    return no(ERROR_CODES.conflict, message, { kind: 'network', name, other: carrierOwner.name });
  }
  if (carrier.kind === 'vxlan') return undefined;
  const hosts = [...state.hosts()];
  const problems = hosts.map(({ facts }) => trunkProblem(facts?.trunk, carrier.id, mtuOf(spec) ?? 0));
  if (problems.includes(undefined)) return undefined;
  // Report the problem of a host that has a trunk configured, because that host is the easiest to fix.
  const hostIndex = Math.max(
    0,
    hosts.findIndex(({ facts }) => facts?.trunk !== undefined),
  );
  const message = `network ${name} cannot be created: no host can carry ${carrierText(carrier)}. Host ${hosts[hostIndex]?.name}: ${problems[hostIndex]?.why}; ${problems[hostIndex]?.wayOut}`;
  return no(ERROR_CODES.refused, message, { kind: 'network', name });
}

/**
 * Chooses the name server's address for a network with an external gateway: the first free address. Its guests cannot
 * reach their host's DNS at the gateway's address.
 */
function nameServerOf(spec: NetworkSpec): Pick<Network, 'nameServer'> {
  if (spec.link?.gateway !== 'external') return {};
  const nameServer: Network['nameServer'] = {};
  for (const family of FAMILIES) {
    const plan = subnetPlan(spec, family);
    const leadingSkipped = plan && rangeAt(plan.skipped, plan.subnet.first);
    if (plan === undefined || leadingSkipped === undefined || leadingSkipped.last >= plan.subnet.last) continue;
    nameServer[family] = formatAddress({ family, value: leadingSkipped.last + 1n });
  }
  return { nameServer };
}

/** Whether this part of a spec is fixed, so that `networkSet` cannot change it. */
function isImmutable({ link }: NetworkSpec, path: string): boolean {
  if (link?.bridge !== undefined && path === 'link.vlan') return false;
  if (path === 'link.mtu') return false;
  if (link?.trunk !== undefined && /^link\.(?:trunk|untagged)/.test(path)) return false;
  return /^(?:link\b|ipv[46](?:\.subnet)?$)/.test(path);
}

/** Refuses a network whose name is free, but that does not fit beside the others, or to the hosts. */
export function newNetworkRefusal(state: ClusterState, network: NewNetwork): Verdict | undefined {
  const { name, spec } = network;
  if (state.table('network').size >= NETWORK_LIMIT) {
    const message = `network ${name} cannot be created: the cluster has ${NETWORK_LIMIT} networks, which is the limit`;
    return no(ERROR_CODES.refused, message, { kind: 'network', name });
  }
  const unknownProfile = profileRefusal(state, spec.shape);
  if (unknownProfile !== undefined) return unknownProfile;
  const clash = findOverlap(state, spec);
  if (clash !== undefined) {
    const { other, subnet } = clash;
    return no(
      ERROR_CODES.conflict,
      `network ${name} cannot be created: network ${other.name} overlaps it in ${subnet}. Choose another subnet`,
      { kind: 'network', name, other: other.name },
    );
  }
  const danger = unsafeSubnetReason(state, spec);
  if (danger !== undefined) {
    const message = `network ${name} cannot be created: ${danger}. Choose an unused private subnet`;
    return no(ERROR_CODES.refused, message, { kind: 'network', name });
  }
  return (
    carrierRefusal(state, network) ??
    linkClashRefusal(state, name, spec, 'created') ??
    missingBridgeRefusal(state, name, spec)
  );
}

export function applyNetworkCreate(tx: Transaction, command: NetworkCommand<'networkCreate'>): Verdict {
  const { name } = command;
  const spec = withNetworkDefaults(command.spec);
  const existing = tx.state.table('network').get(name);
  if (existing !== undefined) {
    const found = differences(existing.spec, spec);
    if (found.length === 0) return unchanged();
    const named = found
      .slice(0, 4)
      .map(({ path, old, new: next }) => `${path} is ${shown(old)}, asked for ${shown(next)}`);
    const wayOut = found.some(({ path }) => isImmutable(existing.spec, path))
      ? `That cannot change: ${replaceNetworkAdvice(name)}`
      : 'Change it with `n3xctl network set`, or choose another name';
    return no(ERROR_CODES.conflict, `network ${name} exists with another spec: ${named.join('; ')}. ${wayOut}`, {
      kind: 'network',
      name,
    });
  }
  const refusal = newNetworkRefusal(tx.state, { name, spec, createdIndex: tx.index });
  if (refusal !== undefined) return refusal;
  tx.put({
    kind: 'network',
    name,
    createdIndex: tx.index,
    generation: 1,
    modifiedIndex: tx.index,
    createdAtMs: tx.atMs,
    spec,
    last: {},
    released: 0,
    freed: 0,
    ...nameServerOf(spec),
  });
  tx.event(aboutNetwork(name), 'Created', `created with ${specText(spec)}`);
  return done();
}

/** The gateways that the guests of a network were given, if n3x connects them. */
function knownGateways(state: ClusterState, { name, spec }: Network): string[] {
  if (spec.link === undefined) return [];
  const given = [...state.vms()].flatMap(
    ({ allocation }) => allocation.addresses?.filter(({ network }) => network === name) ?? [],
  );
  return [...new Set(given.flatMap((one) => FAMILIES.flatMap((family) => one[family]?.gateway ?? [])))].sort();
}

/**
 * Returns the subnet of one IP version after a change, or undefined if the network has none. `known` lists the gateways
 * that its guests were given.
 */
function changedSubnet(
  spec: NetworkSpec,
  family: Family,
  changes: NetworkChanges,
  known: readonly string[],
): NetworkSpec[Family] {
  const before = spec[family];
  if (before === undefined) return undefined;
  const { gateway, exclude, ...rest } = before;
  const ofFamily = (texts: readonly string[]) => texts.filter((text) => parseRange(text)?.family === family);
  const gateways = changes.gateways === null ? [] : changes.gateways;
  // Null removes the gateway. Otherwise a new gateway of this IP version replaces the old one.
  const nextGateway = changes.gateways === null ? undefined : (ofFamily(gateways ?? [])[0] ?? gateway);
  const excluded = changes.exclude === undefined ? exclude : ofFamily(changes.exclude);
  // Guests go on using the gateway that they know, and their hosts keep it. No VM may get that address.
  const formerGateways = ofFamily(known).filter((one) => one !== nextGateway && excluded?.includes(one) !== true);
  const nextExclude = [...(excluded ?? []), ...formerGateways];
  return {
    ...rest,
    ...(nextGateway === undefined ? {} : { gateway: nextGateway }),
    ...(nextExclude.length === 0 ? {} : { exclude: nextExclude }),
  };
}

/** Returns the spec with the changes applied. `known` lists the gateways that the network's guests were given. */
function changedSpec(spec: NetworkSpec, changes: NetworkChanges, known: readonly string[]): NetworkSpec {
  const { ipv4: _ipv4, ipv6: _ipv6, dns, rules: _rules, open: _open, shape, ...rest } = spec;
  const nextShape = changes.shape === undefined ? shape : changes.shape;
  const nextDns = changes.dns ?? dns;
  const next: NetworkSpec = {
    ...rest,
    ...changedRules(spec, changes),
    holdSeconds: changes.holdSeconds ?? spec.holdSeconds,
  };
  if (spec.link?.bridge !== undefined) next.link = changedVlans(spec.link, changes);
  else if (spec.link !== undefined && changes.mtu !== undefined) {
    const { mtu: _mtu, ...link } = spec.link;
    next.link = changes.mtu === null ? link : { ...link, mtu: changes.mtu };
  }
  if (nextDns !== undefined && nextDns.length > 0) next.dns = nextDns;
  if (nextShape !== undefined && nextShape !== null) next.shape = nextShape;
  for (const family of FAMILIES) {
    const subnet = changedSubnet(spec, family, changes, known);
    if (subnet !== undefined) next[family] = subnet;
  }
  return next;
}

/** Why the new gateways or excluded ranges do not fit the network; undefined when they do. */
function addressChangeRefusal(
  state: ClusterState,
  { name, spec, hosts = [], nameServer }: Network,
  changes: NetworkChanges,
): Verdict | undefined {
  const subnets = FAMILIES.flatMap((family) => parseSubnet(spec[family]?.subnet ?? '') ?? []);
  const invalid = (message: string) =>
    no(ERROR_CODES.invalid, `network ${name}: ${message}`, { kind: 'network', name });
  for (const text of [...(changes.gateways ?? []), ...(changes.exclude ?? [])]) {
    if (spec.link?.bridge !== undefined) return invalid(`your router gives out its addresses: set ${text} there`);
    const range = parseRange(text);
    if (range !== undefined && !subnets.some((subnet) => contains(subnet, range))) {
      return invalid(`${text} is not in ${specText(spec)}`);
    }
  }
  const gateways = (changes.gateways ?? []).flatMap((text) => parseAddress(text) ?? []);
  if (new Set(gateways.map(({ family }) => family)).size < gateways.length) {
    return invalid('two gateways have the same IP version: name one');
  }
  for (const gateway of gateways) {
    const text = formatAddress(gateway);
    if (subnets.some(({ first, last }) => gateway.value === first || gateway.value === last)) {
      return invalid(`gateway ${text} is the first or last address of its subnet`);
    }
    if ([...hosts, nameServer].some((host) => host?.[gateway.family] === text))
      return invalid(`a host has the address ${text}`);
    const user = state.indexes.addressUser(text);
    if (user === undefined || !subnets.some((subnet) => contains(subnet, only(gateway)))) continue;
    const message = `network ${name} cannot have the gateway ${text}: VM ${user} has that address. Delete it first, or choose another`;
    return no(ERROR_CODES.conflict, message, { kind: 'network', name, vm: user });
  }
  return undefined;
}

/**
 * Refuses an unsupported change of VLANs. Only a network on a bridge can change its VLAN. No network can become a
 * trunk, which passes tagged VLANs to its guests, because its VMs would lose their packet filters.
 */
function vlanRefusal(
  { name, spec: { link } }: Network,
  { vlan, trunk, untagged }: NetworkChanges,
): Verdict | undefined {
  const refuse = (why: string) =>
    no(ERROR_CODES.refused, `network ${name} ${why}: ${replaceNetworkAdvice(name)}`, { kind: 'network', name });
  if ((trunk !== undefined || untagged) && link?.trunk === undefined) return refuse('cannot become a trunk');
  if (vlan === undefined || link?.bridge !== undefined || (vlan ?? undefined) === link?.vlan) return undefined;
  return refuse('is not on a bridge, so its VLAN cannot change');
}

export function applyNetworkSet(tx: Transaction, { name, changes }: NetworkCommand<'networkSet'>): Verdict {
  const network = tx.state.table('network').get(name);
  if (network === undefined) return notFound('network', name);
  const refusal =
    addressChangeRefusal(tx.state, network, changes) ??
    vlanRefusal(network, changes) ??
    mtuRefusal(tx.state, network, changes.mtu) ??
    ruleRefusal(tx.state, network, changes) ??
    profileRefusal(tx.state, changes.shape);
  if (refusal !== undefined) return refusal;
  const spec = changedSpec(network.spec, changes, knownGateways(tx.state, network));
  if (same(network.spec, spec)) return unchanged();
  // The parts were checked on their own. The schema checks the result as a whole.
  const checked = networkSpecSchema.safeParse(spec);
  if (!checked.success) {
    const why = checked.error.issues[0]?.message ?? 'the new settings are invalid';
    return no(ERROR_CODES.invalid, `network ${name}: ${why}`, { kind: 'network', name });
  }
  const linkClash = same(network.spec.link, spec.link) ? undefined : linkClashRefusal(tx.state, name, spec, 'changed');
  if (linkClash !== undefined) return linkClash;
  const changesMoreThanHold = !same({ ...network.spec, holdSeconds: 0 }, { ...spec, holdSeconds: 0 });
  tx.put({
    ...network,
    spec,
    generation: network.generation + 1,
    ...(mtuOf(spec) !== mtuOf(network.spec) && {
      formerMtu: Math.max(network.formerMtu ?? 0, mtuOf(network.spec) ?? 0),
    }),
    // The search for free addresses continues after `last`. Addresses that were excluded before may be allowed now, so
    // it starts again.
    ...(changesMoreThanHold ? { last: {} } : {}),
    // Without a hold time, the hold of every released address ends immediately.
    ...(spec.holdSeconds === 0 ? { freed: network.released } : {}),
  });
  tx.event(aboutNetwork(name), 'Changed', changesText(network.spec, spec));
  return done();
}

/**
 * `networkDelete`. Refused while addresses are held: a new network of the same name would give them out immediately.
 */
export function applyNetworkDelete(tx: Transaction, { name }: NetworkCommand<'networkDelete'>): Verdict {
  const network = tx.state.table('network').get(name);
  if (network === undefined) return notFound('network', name);
  const uses = tx.state.indexes.networkUses(name);
  const held = heldCount(network);
  const facts = { kind: 'network', name, uses, held };
  if (uses > 0) {
    const message = `network ${name} is in use by ${uses} ${uses === 1 ? 'interface' : 'interfaces'} of VMs: delete those, or take them off it with \`n3xctl vm update VM --remove-net ${name}\` and let them restart or stop; \`n3xctl network show ${name}\` names them`;
    return no(ERROR_CODES.refused, message, facts);
  }
  if (held > 0) {
    const message = `network ${name} holds ${held} released ${held === 1 ? 'address' : 'addresses'}: wait ${network.spec.holdSeconds} s, or end the holds with \`n3xctl network set ${name} --hold 0\``;
    return no(ERROR_CODES.refused, message, facts);
  }
  for (const family of FAMILIES) {
    for (const released of [...tx.state.addresses.oldestFirst(name, family)]) tx.deleteReleased(released);
  }
  tx.delete(network);
  tx.event(aboutNetwork(name), 'Deleted', 'deleted');
  return done();
}

/**
 * Applies `networkHoldEnd`, which ends the hold of the released addresses up to sequence number `through`. Refused when
 * the network has changed or been replaced since the leader began to time the hold.
 */
export function applyNetworkHoldEnd(tx: Transaction, command: NetworkCommand<'networkHoldEnd'>): Verdict {
  const { name, createdIndex, generation, through } = command;
  const network = tx.state.table('network').get(name);
  if (network?.createdIndex !== createdIndex || network.generation !== generation || through > network.released) {
    const message = `network ${name} has changed since the leader began to time its held addresses`;
    return no(ERROR_CODES.conflict, message, { kind: 'network', name });
  }
  if (through <= network.freed) return unchanged();
  tx.put({ ...network, freed: through });
  return done();
}
