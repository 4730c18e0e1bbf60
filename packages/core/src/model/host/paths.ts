/** The paths on which a host talks with other hosts, as it reports them. The traffic of guests and mirrors follows them. */
import { z } from 'zod';

/** A host reports at most this many paths. Those to further hosts are inferred. */
export const PATHS_MAX = 64;
/** Maximum number of a host's addresses on VPNs that it reports. */
export const TUNNELS_MAX = 8;

/**
 * The kinds of paths, the best first. `lan`: both hosts are on one private subnet. `tunnel`: through the link of a VPN.
 * `routed`: anything else, which may be the internet.
 */
export const PATH_KINDS = ['lan', 'tunnel', 'routed'] as const;

const ipSchema = z.union([z.ipv4(), z.ipv6()]);
/** The name of a link. It is written into firewall rules. */
export const linkNameSchema = z.string().regex(/^[^\s"\\*/]{1,15}$/);

/** An address of a host on a VPN. */
const tunnelSchema = z.strictObject({ link: linkNameSchema, source: ipSchema, mtu: z.int().min(0) });

/** The path to one other host. `link`, `source` and `mtu` are those of this host's route to `address`. */
const pathSchema = tunnelSchema.extend({ hostId: z.int().min(1), address: ipSchema, kind: z.enum(PATH_KINDS) });
export type ReportedPath = z.infer<typeof pathSchema>;

export const hostPathsSchema = z.strictObject({
  /** By host id. */
  peers: z.array(pathSchema).max(PATHS_MAX),
  tunnels: z.array(tunnelSchema).max(TUNNELS_MAX),
  /** The link that `network.cluster` names. */
  chosenLink: z.string().max(64).optional(),
});
export type HostPaths = z.infer<typeof hostPathsSchema>;
