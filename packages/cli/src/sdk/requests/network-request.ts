/** Turns the flags of `network create` and `network set` into API requests. */
import type { RouteBody } from '@n3x/core/api/routes';
import { describeIssues } from '@n3x/core/model/issues';
import { FAMILIES, type Family, parseRange } from '@n3x/core/model/network/ip';
import type { NetworkChanges, NetworkLink } from '@n3x/core/model/network/network';
import { MTU_RANGE, TAGGED_VLANS_MAX, VLAN_MAX, VXLAN_MAX } from '@n3x/core/model/network/network-limits';
import { recreateNetworkAdvice, replaceNetworkAdvice } from '@n3x/core/model/vm/ways-around';
import { UsageError } from '../errors/usage-error.ts';
import { parseSeconds } from './duration.ts';
import { parseRules } from './network-rules.ts';
import { parseWholeNumber } from './number.ts';

/** Flags that describe a network, as written. */
export interface NetworkFlags {
  readonly ipv4?: string;
  readonly ipv6?: string;
  readonly gateway?: readonly string[];
  readonly dns?: readonly string[];
  readonly exclude?: readonly string[];
  readonly hold?: string;
  readonly allow?: readonly string[];
  /** With `--allow`: accept rules that match no VM yet. */
  readonly force?: true;
  readonly vxlan?: string;
  readonly vlan?: string;
  readonly bridge?: string;
  readonly trunk?: string;
  readonly dhcp?: string;
  readonly mtu?: string;
}

/**
 * The value of `--gateway` or `--dhcp` that leaves the job to an existing router. As a gateway, that router has the
 * first address of the subnet.
 */
const EXTERNAL = 'external';

/** Parses `--hold`. Zero is allowed, with any unit. */
function holdSeconds(text: string): number {
  return /^0[a-z]*$/.test(text) ? 0 : parseSeconds('--hold', text);
}

/** Returns the addresses and ranges that belong to one IP version. Throws `UsageError` for an entry that is neither. */
function ofFamily(flag: string, texts: readonly string[] | undefined, family: Family): string[] {
  return (texts ?? []).filter((text) => {
    const range = parseRange(text);
    if (range === undefined)
      throw new UsageError(`${flag}: "${text}" is not an address${flag === '--exclude' ? ' or FIRST-LAST' : ''}`);
    return range.family === family;
  });
}

/** The VLANs in a list like `untagged,20,30-32`. Throws `UsageError`. */
function parseTrunk(text: string): { trunk: number[]; untagged: boolean } {
  const parts = text.split(',').map((part) => part.trim());
  const trunk = new Set<number>();
  for (const part of parts.filter((one) => one !== 'untagged')) {
    const [, from, to = from] = /^(\d+)(?:-(\d+))?$/.exec(part) ?? [];
    if (from === undefined || to === undefined)
      throw new UsageError(`--trunk: "${part}" is not a VLAN, FIRST-LAST or untagged`);
    const first = parseWholeNumber('--trunk', from, 1, VLAN_MAX);
    const last = parseWholeNumber('--trunk', to, first, VLAN_MAX);
    for (let vlan = first; vlan <= last; vlan++) trunk.add(vlan);
  }
  if (trunk.size === 0 || trunk.size > TAGGED_VLANS_MAX)
    throw new UsageError(`--trunk: name 1 to ${TAGGED_VLANS_MAX} tagged VLANs, not ${trunk.size}`);
  return { trunk: [...trunk], untagged: parts.includes('untagged') };
}

function parseVlan(text: string): number {
  return parseWholeNumber('--vlan', text, 1, VLAN_MAX);
}

/** The link of a network on a bridge; undefined for other networks. */
function bridgeLinkOf(flags: NetworkFlags): NetworkLink | undefined {
  const { bridge, dhcp, vlan } = flags;
  if (bridge === undefined) {
    if ((dhcp ?? flags.trunk) === undefined) return undefined;
    const flag = dhcp === undefined ? '--trunk' : '--dhcp external';
    throw new UsageError(`${flag} needs --bridge: name the bridge of the hosts that leads to your router`);
  }
  const conflictingFlags = ['ipv4', 'ipv6', 'gateway', 'dns', 'exclude', 'hold', 'mtu', 'vxlan'] as const;
  const conflict = conflictingFlags.find((flag) => flags[flag] !== undefined);
  if (conflict !== undefined)
    throw new UsageError(
      `--${conflict} cannot go with --bridge, where your router and the bridge decide: leave one out`,
    );
  const { trunk, untagged } = flags.trunk === undefined ? {} : parseTrunk(flags.trunk);
  return {
    bridge,
    dhcp: EXTERNAL,
    ...(vlan === undefined ? {} : { vlan: parseVlan(vlan) }),
    ...(trunk && { trunk }),
    ...(untagged && { untagged }),
  };
}

/**
 * Returns the VLAN or VXLAN link over which the hosts connect the guests, or undefined for a network without a link.
 */
function linkOf({ vxlan, vlan, mtu, gateway }: NetworkFlags): NetworkLink | undefined {
  const mtuField = mtu === undefined ? {} : { mtu: parseWholeNumber('--mtu', mtu, ...MTU_RANGE) };
  if (vlan !== undefined) {
    if (vxlan !== undefined) throw new UsageError('a network has either --vlan or --vxlan: leave one out');
    // On a VLAN, any `--gateway` refers to an existing router.
    return {
      vlan: parseVlan(vlan),
      ...mtuField,
      ...(gateway === undefined ? {} : { gateway: EXTERNAL }),
    };
  }
  if (vxlan !== undefined && !/^(auto|\d+)$/.test(vxlan))
    throw new UsageError(`--vxlan: "${vxlan}" is not auto or a number`);
  if (gateway?.includes(EXTERNAL))
    throw new UsageError('--gateway external needs --vlan: add that, or give an address');
  if (vxlan !== undefined)
    return { vxlan: vxlan === 'auto' ? vxlan : parseWholeNumber('--vxlan', vxlan, 1, VXLAN_MAX), ...mtuField };
  if (mtu === undefined) return undefined;
  throw new UsageError('--mtu needs --vxlan or --vlan: other networks have the size of their interfaces');
}

/** The flag that a refused field of a spec came from. */
function flagOf(path: readonly PropertyKey[]): string {
  const steps = path.map(String);
  if (steps[0] === 'name') return 'name';
  const flags: Readonly<Record<string, string>> = {
    holdSeconds: '--hold',
    dns: '--dns',
    bridge: '--bridge',
    vlan: '--vlan',
    trunk: '--trunk',
    exclude: '--exclude',
    rules: '--allow',
    addRule: 'rule',
    removeRule: 'rule',
  };
  for (const step of steps.toReversed()) {
    if (flags[step] !== undefined) return flags[step];
    if (step === 'gateway' || step === 'gateways') return '--gateway';
    if (step === 'ipv4' || step === 'ipv6') return `--${step}`;
  }
  return steps.join('.');
}

/** The request for a network, checked against the API's own schema. Throws `UsageError` that names the flag. */
export async function networkRequest(name: string, flags: NetworkFlags): Promise<RouteBody<'createNetwork'>> {
  const bridgeLink = bridgeLinkOf(flags);
  const subnets = FAMILIES.map((family) => {
    const subnet = flags[family];
    const [gateway, second] = ofFamily(
      '--gateway',
      flags.gateway?.filter((one) => one !== EXTERNAL),
      family,
    );
    const exclude = ofFamily('--exclude', flags.exclude, family);
    if (second !== undefined) throw new UsageError(`--gateway: only one per IP version, not ${gateway} and ${second}`);
    if (subnet === undefined) {
      const addressWithoutSubnet = gateway ?? exclude[0];
      if (addressWithoutSubnet === undefined) return {};
      throw new UsageError(
        `${gateway === undefined ? '--exclude' : '--gateway'}: ${addressWithoutSubnet} needs --${family}`,
      );
    }
    const rest = { ...(gateway === undefined ? {} : { gateway }), ...(exclude.length === 0 ? {} : { exclude }) };
    return { [family]: { subnet, ...rest } };
  });
  const link = bridgeLink ?? linkOf(flags);
  const rules = parseRules(flags.allow);
  const spec = {
    ...subnets[0],
    ...subnets[1],
    ...(flags.dns === undefined ? {} : { dns: [...flags.dns] }),
    ...(flags.hold === undefined ? {} : { holdSeconds: holdSeconds(flags.hold) }),
    ...(link === undefined ? {} : { link }),
    ...(rules === undefined || rules === null ? {} : { rules }),
  };
  if (bridgeLink === undefined && flags.ipv4 === undefined && flags.ipv6 === undefined) {
    throw new UsageError(
      'network create needs a subnet: give --ipv4, --ipv6 or both, or --bridge for addresses from your router',
      `for example: n3xctl network create ${name} --ipv4 10.0.0.0/24`,
    );
  }
  const { networkCreateRequestSchema } = await import('@n3x/core/api/network-schemas');
  const request = { name, spec };
  const checked = networkCreateRequestSchema.safeParse(request);
  if (checked.success) return checked.data;
  const [issue] = describeIssues(checked.error, networkCreateRequestSchema, request);
  throw new UsageError(`${flagOf(issue?.steps ?? [])}: ${issue?.message ?? 'invalid'}`);
}

/**
 * Parses the values of a flag that replaces a list. A single `none` gives an empty list, and an absent flag gives
 * undefined.
 */
function parseReplacementList(flag: string, texts: readonly string[] | undefined): string[] | undefined {
  if (texts === undefined) return undefined;
  if (!texts.includes('none')) return [...texts];
  if (texts.length > 1) throw new UsageError(`${flag}: "none" cannot go with other values`);
  return [];
}

/** The request to change a network. Throws `UsageError` that names the flag. */
export async function networkChanges(name: string, flags: NetworkFlags): Promise<NetworkChanges> {
  if (flags.gateway?.includes(EXTERNAL)) {
    throw new UsageError(
      `--gateway: only a new network can choose external; give an address, or ${recreateNetworkAdvice(name, '--gateway external')}`,
    );
  }
  const immutable = (['ipv4', 'ipv6', 'vxlan', 'bridge'] as const).find((flag) => flags[flag] !== undefined);
  if (immutable !== undefined)
    throw new UsageError(`--${immutable}: this setting of ${name} cannot change: ${replaceNetworkAdvice(name)}`);
  const gateways = parseReplacementList('--gateway', flags.gateway);
  const dns = parseReplacementList('--dns', flags.dns);
  const exclude = parseReplacementList('--exclude', flags.exclude);
  const rules = parseRules(flags.allow);
  const changes: NetworkChanges = {
    ...(rules === undefined ? {} : { rules, ...(flags.force && { force: true }) }),
    ...(gateways === undefined ? {} : { gateways: gateways.length === 0 ? null : gateways }),
    ...(dns === undefined ? {} : { dns }),
    ...(exclude === undefined ? {} : { exclude }),
    ...(flags.hold === undefined ? {} : { holdSeconds: holdSeconds(flags.hold) }),
    ...(flags.vlan === undefined ? {} : { vlan: flags.vlan === 'none' ? null : parseVlan(flags.vlan) }),
    ...(flags.trunk === undefined ? {} : parseTrunk(flags.trunk)),
    ...(flags.mtu !== undefined && {
      mtu: flags.mtu === 'auto' ? null : parseWholeNumber('--mtu', flags.mtu, ...MTU_RANGE),
    }),
  };
  if (Object.keys(changes).length === 0) {
    throw new UsageError('nothing to set: give --gateway, --dns, --exclude, --allow, --hold, --mtu, --vlan or --trunk');
  }
  return await checkedChanges(changes);
}

/** Checks changes against the API's own schema. Throws `UsageError`. */
export async function checkedChanges(changes: NetworkChanges): Promise<NetworkChanges> {
  const { networkChangesSchema } = await import('@n3x/core/model/network/network');
  const checked = networkChangesSchema.safeParse(changes);
  if (checked.success) return checked.data;
  const [issue] = describeIssues(checked.error, networkChangesSchema, changes);
  throw new UsageError(`${flagOf(issue?.steps ?? [])}: ${issue?.message ?? 'invalid'}`);
}
