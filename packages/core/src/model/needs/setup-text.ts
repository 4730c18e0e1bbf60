/** Describes attachments, and what hosts lack. */

import type { Attachment, Lack } from './setup.ts';

/** Where a tap leads, as text to follow "leads to". */
export function attachmentText({ type, link, bridge, addresses: [address], vlan, outside }: Attachment): string {
  const details = [address, vlan && `VLAN ${vlan}`].filter(Boolean).join(', ');
  const suffix = details === '' ? '' : ` (${details})`;
  const reach = outside === undefined ? 'host-only' : 'NAT';
  if (type === 'private') return `the ${reach} bridge ${bridge}${suffix}`;
  if (type === 'routed') return `a route${outside === undefined ? '' : ' with NAT'}${suffix}`;
  return type === 'lan' ? `the bridge ${bridge}${suffix}` : `the link ${link}${suffix}`;
}

/** What a host lacks, as text to follow its name. */
export function lacksText(lacks: readonly Lack[]): string {
  return lacks.map(({ why }) => why).join(' and ');
}

/** What adds these things to a host. */
export function waysOutText(lacks: readonly Lack[], host: string): string {
  return lacks
    .map(({ wayOut, nix }) => `${wayOut} on ${host}${nix === undefined ? '' : `, with \`${nix}\``}`)
    .join(' and ');
}
