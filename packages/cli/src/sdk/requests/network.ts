/** Parses the network flags of a VM: `--net`, `--network` and `--forward`. */
import { pairInterfaces } from '@n3x/core/model/network/interface-pairs';
import { parseAddress } from '@n3x/core/model/network/ip';
import { macProblem, normaliseMac } from '@n3x/core/model/network/mac';
import type { NetworkChoice } from '@n3x/core/model/network/vm-address';
import type { VmSpecInput } from '@n3x/core/model/vm/vm';
import { UsageError } from '../errors/usage-error.ts';
import { MACVTAP_MODES, parseChoice } from './choices.ts';
import { parseWholeNumber } from './number.ts';

type InlineInput = Extract<VmSpecInput['source'], { kind: 'inline' }>;
/** A network interface as the API takes it. */
export type InterfaceInput = NonNullable<InlineInput['interfaces']>[number];
/** A forwarded port as the API takes it. */
export type ForwardInput = NonNullable<InlineInput['forwards']>[number];

/**
 * Values of `--net` that are not network names. A network with one of these names must be written as `network=NAME`.
 */
const KEYWORDS = ['user', 'tap', 'bridge', 'macvtap', 'none'];
/** With `mac=auto`, n3x chooses. */
const AUTO_MAC = 'auto';

/** The options after the commas, which say where an address comes from. */
interface NetworkOptions extends Partial<NetworkChoice> {
  readonly routed?: true;
  readonly mac?: string;
}

/** Reads `network=NAME`, `address=IP` (once per IP version), `mac=MAC` and `routed`. Throws `UsageError`. */
function parseOptions(flag: string, options: readonly string[]): NetworkOptions {
  const found: { network?: string; ipv4?: string; ipv6?: string; mac?: string; routed?: true } = {};
  const assertUnset = (field: keyof typeof found, text: string): void => {
    if (found[field] !== undefined) throw new UsageError(`${flag}: "${text}" is given twice`);
  };
  for (const option of options) {
    const [key, value = ''] = option.split(/=(.*)/s);
    if (key === 'network' && value !== '') {
      assertUnset('network', 'network=');
      found.network = value;
    } else if (key === 'address') {
      const family = parseAddress(value)?.family;
      if (family === undefined) throw new UsageError(`${flag}: "${value}" is not an IP address`);
      assertUnset(family, family === 'ipv4' ? 'an IPv4 address' : 'an IPv6 address');
      found[family] = value;
    } else if (key === 'mac') {
      assertUnset('mac', 'mac=');
      found.mac = value === AUTO_MAC ? value : normaliseMac(value);
      const problem = value === AUTO_MAC ? undefined : macProblem(found.mac);
      if (problem !== undefined) throw new UsageError(`${flag}: cannot use "${value}": ${problem}`);
    } else if (option === 'routed') {
      found.routed = true;
    } else {
      throw new UsageError(`${flag}: "${option}" is not network=NAME, address=IP, mac=MAC or routed`);
    }
  }
  return found;
}

/**
 * Reads `user`, `tap`, `bridge:BRIDGE` or `macvtap:LINK[:MODE]`, for all but the first with options: `,network=NAME`,
 * `,address=IP`, and for tap `,routed`. All take `,mac=MAC`. `NAME` or `network=NAME` alone means a tap. Throws `UsageError`.
 */
export function parseInterface(text: string): InterfaceInput {
  const [word = '', ...others] = text.split(',');
  const first = /^[a-z0-9][a-z0-9-]*$/.test(word) && !KEYWORDS.includes(word) ? `network=${word}` : word;
  // A network name without a type means a tap on that network.
  const [kind, options] = first.startsWith('network=') ? ['tap', [first, ...others]] : [first, others];
  const [type, device, mode, ...rest] = kind.split(':');
  const { routed, ...choice } = parseOptions('--net', options);
  if (choice.mac === AUTO_MAC) delete choice.mac;
  if (type === 'user' && options.some((one) => !one.startsWith('mac='))) {
    throw new UsageError(`--net: a user interface cannot be on a network; use tap, bridge or macvtap`);
  }
  if (routed && type !== 'tap') throw new UsageError(`--net: only a tap can be routed, not "${kind}"`);
  if (rest.length === 0) {
    if (type === 'user' && device === undefined) return { type, ...(choice.mac && { mac: choice.mac }) };
    if (type === 'tap' && device === undefined) return { type, ...choice, ...(routed ? { routed } : {}) };
    if (type === 'bridge' && device && mode === undefined) return { type, bridge: device, ...choice };
    if (type === 'macvtap' && device) {
      if (mode === undefined) return { type, link: device, ...choice };
      return { type, link: device, mode: parseChoice('--net', mode, MACVTAP_MODES), ...choice };
    }
  }
  throw new UsageError(
    `--net: "${text}" is not user, the name of a network, tap, bridge:BRIDGE, macvtap:LINK[:MODE] or none`,
  );
}

/** Reads `NAME[,address=IP]`: a network from which a VM with its own flake gets addresses. Throws `UsageError`. */
export function parseNetworkChoice(text: string): NetworkChoice {
  const [network = '', ...options] = text.split(',');
  // `--network` shares the option parser with `--net`, but allows only the addresses.
  const { routed, mac, network: twice, ...addresses } = parseOptions('--network', options);
  if (network === '' || network.includes('=') || routed || mac || twice !== undefined) {
    throw new UsageError(`--network: "${text}" is not NAME[,address=IP]`);
  }
  return { network, ...addresses };
}

/** Reads a port. Throws `UsageError`; `flag` is named in it. */
export function parsePort(flag: string, text: string): number {
  return parseWholeNumber(flag, text, 1, 65_535);
}

/**
 * Reads `[HOST:]GUEST[/tcp|/udp][,cluster]`; without HOST the cluster chooses a port of the host. With `cluster`,
 * HOST is a port of the virtual IP, by default the guest's. Throws `UsageError`.
 */
export function parseForward(text: string): ForwardInput {
  const match = /^(?:([^:/,]+):)?([^:/,]+)(?:\/(tcp|udp))?(,cluster)?$/.exec(text);
  if (match === null) {
    throw new UsageError(
      `--forward: "${text}" is not [HOST:]GUEST[/udp][,cluster], for example 8080:80, 53/udp or 443,cluster`,
    );
  }
  const [, host, guest = '', protocol, cluster] = match;
  return {
    ...(protocol === 'udp' ? { protocol } : {}),
    ...(host === undefined || cluster ? {} : { hostPort: parsePort('--forward', host) }),
    guestPort: parsePort('--forward', guest),
    ...(cluster ? { clusterPort: parsePort('--forward', host ?? guest) } : {}),
  };
}

/** Reads all values of `--net`: interfaces, or a single `none`. Throws `UsageError`. */
export function parseInterfaces(flag: string, texts: readonly string[]): InterfaceInput[] {
  if (!texts.includes('none')) return texts.map(parseInterface);
  if (texts.length > 1) throw new UsageError(`${flag}: none cannot go with other interfaces`);
  return [];
}

/** Whether a value of `--net` has a `mac=` option. */
export function namesMac(text: string): boolean {
  return text.includes(',mac=');
}

/**
 * Parses the values of `--net` for an update, and carries over the MACs in `before`, because guests and DHCP servers
 * depend on them. An interface that replaces another at the same position inherits its MAC.
 */
export function withKeptMacs(before: readonly InterfaceInput[], texts: readonly string[]): InterfaceInput[] {
  const parsed = parseInterfaces('--net', texts);
  // For each new interface, find the position of the old one on the same network, bridge or link. The MAC of user
  // networking is invisible outside the VM, so it stays with the position instead of following the interface.
  const oldPositions = pairInterfaces(before, parsed).map((from, at) =>
    parsed[at]?.type === 'user' ? undefined : from,
  );
  return parsed.map((one, at) => {
    // Use the MAC of the paired interface. Without one, use the MAC at the same position, unless another interface is
    // paired with that position.
    const mac = before[oldPositions[at] ?? (oldPositions.includes(at) ? -1 : at)]?.mac;
    const keepsMac = mac !== undefined && !namesMac(texts[at] ?? '') && !parsed.some((other) => other.mac === mac);
    return keepsMac ? { ...one, mac } : one;
  });
}
