/** Networks as text for people. */

import type { NetworkDetail, NetworkView } from '@n3x/core/api/network-schemas';
import { bridgeText } from '@n3x/core/model/network/bridge-text';
import { FAMILIES, type Family } from '@n3x/core/model/network/ip';
import { carrierOf, carrierText, enforcedRules, mtuOf, type NetworkSpec } from '@n3x/core/model/network/network';
import { opensAll, ruleText } from '@n3x/core/model/network/network-rule';
import { formatAge, formatPast, formatSpan } from '../sdk/texts/age.ts';
import type { Paint } from '../terminal/terminal.ts';
import { shapeText } from './shape-text.ts';
import { type Column, renderFields, renderTable } from './table.ts';

/** Counts of free addresses above this are shown as "many". */
const MANY = 1_000_000_000;

/** Joins the texts for IPv4 and IPv6, skipping a version that has none. */
function perFamily(text: (family: Family) => string | undefined): string {
  return FAMILIES.flatMap((family) => text(family) ?? []).join(', ');
}

function freeText(network: NetworkView): string {
  return perFamily((family) => {
    const free = network.free[family];
    return free === undefined ? undefined : free > MANY ? 'many' : String(free);
  });
}

function holdText({ spec }: NetworkView): string {
  return spec.holdSeconds === 0 || spec.link?.bridge !== undefined ? 'none' : formatSpan(spec.holdSeconds * 1000);
}

/**
 * Describes what connects the network's VMs: a bridge, a VXLAN or a VLAN. Undefined if n3x only gives out addresses.
 */
function linkText(network: NetworkView): string | undefined {
  const { link } = network.spec;
  if (link?.bridge !== undefined) return bridgeText(link.bridge, link);
  const carrier = carrierOf(network);
  return carrier && carrierText(carrier);
}

function isFull({ free }: NetworkView): boolean {
  return FAMILIES.some((family) => free[family] === 0);
}

function columns(paint: Paint, nowMs: number): Column<NetworkView>[] {
  return [
    { head: 'NAME', cell: (network) => network.name },
    {
      head: 'SUBNET',
      cell: (network) =>
        perFamily((family) => network.spec[family]?.subnet) ||
        `${network.spec.link?.trunk ? '' : 'DHCP on '}${linkText(network)}`,
    },
    { head: 'USED', cell: (network) => String(network.uses) },
    { head: 'HELD', cell: (network) => String(network.held) },
    { head: 'FREE', cell: (network) => paint(isFull(network) ? 'bad' : 'good', freeText(network) || '-') },
    { head: 'HOLD', cell: holdText },
    { head: 'AGE', cell: (network) => formatAge(network.createdAtMs, nowMs) },
    { head: 'LINK', wide: true, cell: (network) => linkText(network) ?? '-' },
    { head: 'GATEWAY', wide: true, cell: (network) => perFamily((family) => network.spec[family]?.gateway) || '-' },
    { head: 'DNS', wide: true, cell: (network) => network.spec.dns?.join(', ') ?? '-' },
    {
      head: 'EXCLUDED',
      wide: true,
      cell: (network) => perFamily((family) => network.spec[family]?.exclude?.join(', ')) || '-',
    },
  ];
}

/** The list of networks as a table. */
export function networkTable(networks: readonly NetworkView[], paint: Paint, nowMs: number, wide: boolean): string {
  return renderTable(columns(paint, nowMs), networks, wide);
}

type User = NetworkDetail['users'][number];
type Released = NetworkDetail['releasedAddresses'][number];

const USER_COLUMNS: Column<User>[] = [
  { head: 'VM', cell: (user) => user.vm },
  { head: 'ADDRESSES', cell: (user) => user.addresses.join(', ') },
];

function releasedColumns(nowMs: number): Column<Released>[] {
  return [
    { head: 'ADDRESS', cell: (released) => released.address },
    { head: 'OF VM', cell: (released) => released.vm },
    { head: 'RELEASED', cell: (released) => `${formatAge(released.releasedAtMs, nowMs)} ago` },
    { head: 'HELD', cell: (released) => (released.held ? 'yes' : 'no') },
  ];
}

/** Says whether a network is open or closed to connections between its VMs. */
export function accessText(spec: NetworkSpec): string {
  if (spec.link?.trunk !== undefined) return 'none: its VMs are routers, and may send anything on its VLANs';
  const rules = enforcedRules(spec);
  const openRuleIndex = rules?.findIndex(opensAll) ?? -1;
  if (openRuleIndex >= 0) return `open by rule ${openRuleIndex + 1}: all VMs reach each other`;
  // Rules for machines outside the network do not count. The count is undefined if no rules are enforced.
  const count = rules?.filter(({ outside }) => outside === undefined).length;
  const change = '(`n3xctl network acl default` changes that)';
  if (count === undefined && spec.rules?.length) return `open: its rules are not enforced ${change}`;
  if (count === undefined) return 'open: all VMs reach each other';
  if (spec.link?.bridge !== undefined) return 'closed: VMs and other machines reach its VMs only by its rules';
  if (count === 0) return `closed: no VM reaches another ${change}`;
  return `closed: VMs reach each other only by its ${count === 1 ? 'rule' : `${count} rules`}`;
}

/** The rules with their numbers. Empty without any. */
export function rulesTable({ spec: { rules = [] }, unmatchedRules = [] }: NetworkDetail): string {
  if (rules.length === 0) return '';
  const rows = rules.map((rule, at) => ({
    at,
    text: `${ruleText(rule)}${unmatchedRules.includes(at) ? ' (matches no VM)' : ''}`,
  }));
  return renderTable<(typeof rows)[number]>(
    [
      { head: 'RULE', cell: ({ at }) => String(at + 1) },
      { head: 'ALLOWS', cell: ({ text }) => text },
    ],
    rows,
    true,
  );
}

/** Everything about one network, with its VMs if they are known. */
export function networkDetails(network: NetworkView | NetworkDetail, nowMs: number): string {
  const { spec } = network;
  const link = linkText(network);
  const isBridged = spec.link?.bridge !== undefined;
  const subnets = FAMILIES.flatMap((family): [string, string | undefined][] => {
    const subnet = spec[family];
    if (subnet === undefined) return [];
    const version = family === 'ipv4' ? 'IPv4' : 'IPv6';
    return [
      [version, subnet.subnet],
      [
        `${version} gateway`,
        subnet.gateway && `${subnet.gateway}${spec.link?.gateway === 'external' ? ' (external)' : ''}`,
      ],
      [`${version} excluded`, subnet.exclude?.join(', ')],
    ];
  });
  const fields = renderFields([
    ['Name', network.name],
    ...subnets,
    [
      'Link',
      link &&
        `${link}, ${isBridged ? 'addresses from your router' : `packets of up to ${network.mtu ?? mtuOf(spec)} bytes`}`,
    ],
    ['ACL', link && accessText(spec)],
    ['Shape', shapeText(spec.shape)],
    ['DNS', spec.dns?.join(', ') ?? (perFamily((family) => network.nameServer?.[family]) || undefined)],
    ['Hosts', network.hosts?.map((host) => perFamily((family) => host[family]) || 'none free').join(', ')],
    ['Hold', holdText(network)],
    ['In use', isBridged ? String(network.uses) : `${network.uses}, ${network.held} held, ${freeText(network)} free`],
    ['Collection', network.collection?.name],
    ['Created', formatPast(network.createdAtMs, nowMs)],
    ['Generation', String(network.generation)],
    ['Modified', `index ${network.modifiedIndex}`],
  ]);
  if (!('users' in network)) return fields;
  const users = network.users.length === 0 ? '' : `\nUsed by:\n${renderTable(USER_COLUMNS, network.users, true)}`;
  const released =
    network.releasedAddresses.length === 0
      ? ''
      : `\nReleased:\n${renderTable(releasedColumns(nowMs), network.releasedAddresses, true)}`;
  const rules = rulesTable(network);
  return `${fields}${rules && `\nRules:\n${rules}`}${users}${released}`;
}
