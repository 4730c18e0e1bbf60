/**
 * Defines the entry kinds: the flags whose argument has several parts, such as `--volume`. Their flake options also
 * accept each argument as a set of fields (an entry), which Nix modules can merge. An entry is converted back to the
 * argument, so the flag's parser is the only place with the rules.
 */

import { ruleText } from '@n3x/core/model/network/network-rule';
import { formatSizeMib } from '@n3x/core/model/quantity';
import { DISK_BUSES } from '@n3x/core/model/vm/boot-limits';
import { DOMAINS, FILE_SYSTEMS, MACVTAP_MODES } from '../../../sdk/requests/choices.ts';
import { parseForward, parseInterface, parseNetworkChoice } from '../../../sdk/requests/network.ts';
import { parseRule } from '../../../sdk/requests/network-rules.ts';
import { parseAffinity, parseLimit, parsePair, parsePrefer, WEIGHT_MAX } from '../../../sdk/requests/placement.ts';
import { parseShare } from '../../../sdk/requests/share.ts';
import { parseVolume } from '../../../sdk/requests/volume.ts';
import type { EntryKind, FlakeOption, OptionType, Values } from './option-types.ts';

const field = (name: string, type: OptionType, help: string): FlakeOption => ({ name, type, help });
const required = (name: string, type: OptionType, help: string) => ({ ...field(name, type, help), required: true });
const DEFAULTS_TO_NAME = '(default: the name of the entry)';
const PORT: OptionType = { range: [1, 65_535] };

/** Joins the parts, leaving out those that are undefined or false. */
const joined = (separator: string, ...parts: readonly unknown[]) =>
  parts.filter((part) => part !== undefined && part !== false).join(separator);
/** `KEY=VALUE` for each value, and for each item of a list. */
const pairs = (values: Values) =>
  Object.entries(values).flatMap(([key, value]) => [value ?? []].flat().map((one) => `${key}=${one}`));
/** A size as a flag takes it. A number of Nix counts MiB, as in the options of microvm.nix. */
export const sizeText = (size: unknown) => (typeof size === 'number' ? `${size}M` : size);
const unwrapSingle = <Item>(items: readonly Item[]) => (items.length > 1 ? items : items[0]);

/**
 * In each kind, `text` converts an entry to the flag's argument, and `read` converts back. `named` is the field that
 * defaults to the entry's name, and `short` the field that a bare value sets. No field may contain one of the
 * `separators`.
 */
const VOLUME: EntryKind = {
  fields: [
    field('name', 'string', `name of the volume ${DEFAULTS_TO_NAME}`),
    required('size', 'size', 'it can grow, but never shrink'),
    field('mountPoint', 'string', 'where the guest mounts it (default: nowhere)'),
    field(
      'fsType',
      { choices: FILE_SYSTEMS },
      'default: ext4, and none for a disk that an image-based VM does not mount',
    ),
    field('pool', 'string', 'pool on its host (default: default)'),
    field('keep', 'bool', 'keep it when the VM is deleted'),
    field('from', 'string', 'uid of a detached volume, which a new VM takes'),
    field('image', 'string', 'of an image-based VM: the image to create it from'),
    field('bus', { choices: DISK_BUSES }, 'of an image-based VM (default: that of its other disks)'),
  ],
  named: 'name',
  separators: /,/,
  problem: ({ image }) =>
    String(image).endsWith('.img')
      ? 'n3x names the file itself: leave `image` out, and write `volumes.NAME = { ... }`'
      : undefined,
  text: ({ name, size, mountPoint, fsType, keep, pool, from, image, bus }) =>
    joined(
      ',',
      ...pairs({ name, size: sizeText(size), mount: mountPoint, fs: fsType, pool, from, image, bus }),
      keep && 'keep',
    ),
  read: (flag, text) => {
    const { name, sizeMib = 0, fsType, ...rest } = parseVolume(text, flag);
    return { name, entry: { name, size: formatSizeMib(sizeMib), ...rest, fsType: rest.image ? undefined : fsType } };
  },
};

const ADDRESS = field('address', 'strings', 'its addresses on the network, one per IP version (default: free ones)');
const addressOf = ({ ipv4, ipv6 }: Values) => unwrapSingle([ipv4, ipv6].filter((one) => one !== undefined));

/** The type of an interface: as given, or else as its other fields imply. */
function interfaceType({ type, network, bridge, link }: Values): unknown {
  return type ?? (bridge && 'bridge') ?? (link && 'macvtap') ?? (network && 'tap');
}

function interfaceProblem(entry: Values, name: string | undefined): string | undefined {
  const type = interfaceType(entry);
  const fieldsOfType = type === 'bridge' ? ['bridge'] : type === 'macvtap' ? ['link', 'mode'] : [];
  const foreignField = ['bridge', 'link', 'mode'].find(
    (key) => entry[key] !== undefined && !fieldsOfType.includes(key),
  );
  if (foreignField !== undefined) return `\`${foreignField}\` does not go with this type of interface: leave it out`;
  if ((type ?? name) === undefined) return 'name its `network` or its `type`';
  const [deviceField] = fieldsOfType;
  return deviceField && entry[deviceField] === undefined
    ? `the type ${type} needs \`${deviceField}\`, a device of the hosts`
    : undefined;
}

const INTERFACE: EntryKind = {
  fields: [
    field(
      'network',
      'string',
      'network of n3x (default: the name of the entry, if that has no `type`, `bridge` or `link`)',
    ),
    field(
      'type',
      { choices: ['user', 'tap', 'bridge', 'macvtap'] },
      'default: what the other fields imply. The names user and tap mean these types',
    ),
    ADDRESS,
    field('mac', 'string', 'MAC address (default: n3x chooses)'),
    field('bridge', 'string', 'bridge of the hosts'),
    field('link', 'string', 'interface of the hosts, for macvtap'),
    field('mode', { choices: MACVTAP_MODES }, 'of macvtap (default: bridge)'),
    field('routed', 'bool', 'the host routes the addresses to this tap'),
  ],
  separators: /,/,
  problem: interfaceProblem,
  text: (entry, name) => {
    const { network, address, mac, routed, bridge, link, mode } = entry;
    const word = joined(':', interfaceType(entry) ?? name, bridge ?? link, mode);
    return joined(',', word, ...pairs({ network, address, mac }), routed && 'routed');
  },
  read: (_, text) => {
    const { ipv4, ipv6, ...rest }: Values = { ...parseInterface(text) };
    const name = String(rest['network'] ?? rest['bridge'] ?? rest['link'] ?? rest['type']);
    return { name, entry: { ...rest, address: addressOf({ ipv4, ipv6 }) } };
  },
};

const RESERVATION: EntryKind = {
  fields: [field('network', 'string', `network of n3x ${DEFAULTS_TO_NAME}`), ADDRESS],
  named: 'network',
  separators: /,/,
  text: ({ network, address }) => joined(',', network, ...pairs({ address })),
  read: (_, text) => {
    const choice = parseNetworkChoice(text);
    return { name: choice.network, entry: { network: choice.network, address: addressOf(choice) } };
  },
};

const FORWARD: EntryKind = {
  fields: [
    required('guestPort', PORT, 'port of the guest'),
    field('hostPort', PORT, 'port of its host (default: n3x chooses)'),
    field('clusterPort', PORT, "port of the cluster's virtual IP, in place of `hostPort`"),
    field('protocol', { choices: ['tcp', 'udp'] }, 'default: tcp'),
  ],
  separators: /,/,
  problem: ({ hostPort, clusterPort }) =>
    hostPort && clusterPort ? '`hostPort` cannot go with `clusterPort`: make two entries' : undefined,
  text: ({ guestPort, hostPort, clusterPort, protocol }) => {
    const ports = joined('/', joined(':', clusterPort ?? hostPort, guestPort), protocol);
    return joined(',', ports, clusterPort !== undefined && 'cluster');
  },
  read: (_, text) => ({ entry: { ...parseForward(text) } }),
};

const SHARE: EntryKind = {
  fields: [
    field('name', 'string', `device that is a folder ${DEFAULTS_TO_NAME}`),
    required('mountPoint', 'string', 'where the guest mounts it'),
  ],
  named: 'name',
  short: 'mountPoint',
  separators: /[,:]/,
  text: ({ name, mountPoint }) => `${name}:${mountPoint}`,
  read: (flag, text) => {
    const entry = parseShare(flag, text);
    return { name: entry.name, entry };
  },
};

const RULE: EntryKind = {
  fields: [
    field('from', 'strings', 'KEY=VALUE, vm:NAME or project:NAME. A VM must match each (default: all VMs)'),
    field('to', 'strings', 'the same, or outside:SUBNET or outside:internet'),
    field('ports', 'words', 'like 443, "8000-8099" or "53/udp" (default: all)'),
  ],
  separators: /[,\s]/,
  problem: (entry) => {
    // Refuse an empty list: it more likely comes from a filter than from a wish to allow everything.
    const [empty] = Object.entries(entry).find(([, list]) => Array.isArray(list) && list.length === 0) ?? [];
    return empty && `\`${empty}\` is empty: leave it out to allow all, or remove the rule`;
  },
  text: ({ from = 'any', to, ports }) => pairs({ from, to, port: ports }).join(),
  read: (flag, text) => {
    const parts = ruleText(parseRule(flag, text)).split(' ');
    const valuesWithKey = (key: string) =>
      parts.flatMap((part) => (part.startsWith(key) ? part.slice(key.length) : []));
    const endpoints = (key: string) => unwrapSingle(valuesWithKey(key).filter((word) => word !== 'any'));
    const ports = valuesWithKey('port=').map((port) => Number(port.replace('/tcp', '')) || port.replace('/tcp', ''));
    return { entry: { from: endpoints('from='), to: endpoints('to='), ports: ports.length === 0 ? undefined : ports } };
  },
};

const PER = field('per', { choices: DOMAINS }, 'default: host');
const WEIGHT = field('weight', { range: [1, WEIGHT_MAX] }, 'default: 50');

/** Returns the entry kind of a placement rule that selects VMs or hosts by a label. `more` are its extra fields. */
function labelRuleKind(
  more: readonly FlakeOption[],
  parse: (flag: string, text: string) => { label: string },
): EntryKind {
  return {
    fields: [
      field('key', 'string', `key of the label ${DEFAULTS_TO_NAME}`),
      required('value', 'string', 'its value'),
      ...more,
    ],
    named: 'key',
    ...(more.every((one) => !one.required) && { short: 'value' }),
    separators: /[:=]/,
    text: ({ max, key, value, per, weight }) => joined(':', max, `${key}=${value}`, per, weight),
    read: (flag, text) => {
      const { label, ...rest } = parse(flag, text);
      const [key = '', value] = label.split(/=(.*)/);
      return { name: key, entry: { key, value, ...rest } };
    },
  };
}

const NEIGHBOUR = labelRuleKind([], (flag, text) => ({ label: parsePair(flag, text, 'app=web') }));
const AFFINITY = labelRuleKind([PER, WEIGHT], parseAffinity);

/** The kind of each such flag. */
export const ENTRY_KINDS = {
  volume: VOLUME,
  net: INTERFACE,
  network: RESERVATION,
  forward: FORWARD,
  share: SHARE,
  allow: RULE,
  near: NEIGHBOUR,
  apart: NEIGHBOUR,
  atMost: labelRuleKind([required('max', { range: [1, 10_000] }, 'maximum number of such VMs'), PER], parseLimit),
  prefer: labelRuleKind([WEIGHT], parsePrefer),
  spread: AFFINITY,
  pack: AFFINITY,
} as const;
