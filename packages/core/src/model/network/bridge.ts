/** Bridges that a host has without n3x, such as the one to a home network. */
import { z } from 'zod';
import { nameSchema } from '../names.ts';
import type { LinkProblem } from './trunk.ts';

/** Maximum number of bridges that a host reports. */
export const BRIDGES_MAX = 256;

/** The name of such a bridge. */
export const bridgeNameSchema = z
  .string()
  .regex(/^[A-Za-z0-9._-]{1,15}$/, 'the name of a bridge is 1 to 15 characters from A-Z a-z 0-9 . _ -')
  .refine((name) => !name.startsWith('n3-'), 'the names n3-... are reserved for n3x: name a bridge of the hosts');

/** Why a host with these bridges cannot use `bridge`. Undefined if it can, or if its report cannot tell. */
export function bridgeProblem(bridges: readonly string[] | undefined, bridge: string): LinkProblem | undefined {
  if (bridges === undefined || bridges.includes(bridge)) return undefined;
  // The report cannot tell if it was cut off at its maximum, or if the bridge is one of n3x's own, which it leaves out.
  if (bridges.length >= BRIDGES_MAX || bridge.startsWith('n3-')) return undefined;
  return { why: `it has no bridge ${bridge}`, wayOut: `make the bridge ${bridge}` };
}

/**
 * The VLANs of a bridge that a network's guests are attached to. With no field set, they are on the bridge's untagged
 * network.
 */
export interface BridgeVlans {
  /** The VLAN of the frames that guests send and receive without a tag. */
  readonly vlan?: number | undefined;
  /** The VLANs that they send and receive with tags. */
  readonly trunk?: readonly number[] | undefined;
  /** With `trunk`: their other frames belong to the untagged network. */
  readonly untagged?: true | undefined;
}

/** All VLANs that have tags on the bridge. */
export function vlansOf({ vlan, trunk = [] }: BridgeVlans): number[] {
  return vlan === undefined ? [...trunk] : [vlan, ...trunk];
}

/** Maximum number of networks that a host reports as blocked. */
export const BLOCKED_NETWORKS_MAX = 64;

/** A network whose VLANs do not pass through a host's bridge. `wayOut` tells the user how to fix that. */
export const blockedNetworkSchema = z.strictObject({
  network: nameSchema,
  why: z.string().max(256),
  wayOut: z.string().max(256),
});
/** A network whose VLANs do not pass through a host's bridge. */
export type BlockedNetwork = z.infer<typeof blockedNetworkSchema>;
