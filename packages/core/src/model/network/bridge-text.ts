/** The VLANs of bridges as text. It loads no schema, so that n3xctl starts fast. */
import type { BlockedNetwork, BridgeVlans } from './bridge.ts';

/** For example `bridge br0, VLAN 20`, or `bridge br0, trunk untagged,20,30`. */
export function bridgeText(bridge: string, { vlan, trunk, untagged }: BridgeVlans): string {
  const tagged = trunk && `trunk ${[...(untagged ? ['untagged'] : []), ...trunk].join()}`;
  return [`bridge ${bridge}`, vlan && `VLAN ${vlan}`, tagged].filter(Boolean).join(', ');
}

/** One line about a blocked network, for its host. */
export function blockedText({ network, why, wayOut }: BlockedNetwork): string {
  return `network ${network} does not fully work on it, because ${why}: ${wayOut}`;
}
