/** Routes about the networks of a host. Only the host itself can answer them. `routes.ts` joins them with all others. */
import { z } from 'zod';
import { nameSchema } from '../model/names.ts';
import { routeTable } from './route.ts';
import { READ } from './route-errors.ts';
import { SLOW } from './slow-work.ts';

/** The result of probing the path to one other host. */
const pathProbeSchema = z.object({
  /** The other host. */
  to: z.string(),
  /** Size in bytes of the largest packet that arrives there, up to the network's maximum; 0 if no packet arrives. */
  bytes: z.int(),
  /** What is wrong, in one line. Empty when nothing is. */
  problem: z.string(),
});

/** What a host found about a network. */
export const networkCheckSchema = z.object({
  host: z.string(),
  /** One result for each other host that was probed. */
  items: z.array(pathProbeSchema),
  /** Other problems, one line each: the host's own links, the router, duplicate addresses, other DHCP servers. */
  problems: z.array(z.string()),
  /** Findings that do no harm, but are worth knowing. */
  notes: z.array(z.string()),
});
/** What a host found about a network. */
export type NetworkCheck = z.infer<typeof networkCheckSchema>;

/** Where a host sends packets. */
export const hostRoutesSchema = z.object({
  host: z.string(),
  /** The subnets that it routes through other links than n3x's, without default routes. */
  subnets: z.array(z.object({ subnet: z.string(), link: z.string() })),
  /** Its paths to the other hosts, each with its largest packet in bytes. A host without others names its own address. */
  paths: z.array(z.object({ address: z.string(), link: z.string(), mtu: z.int() })),
});
export type HostRoutes = z.infer<typeof hostRoutesSchema>;

/** The routes by operation id. */
export const HOST_NETWORK_ROUTES = routeTable('hosts', {
  getHostRoutes: {
    method: 'GET',
    path: '/v1/hosts/:name/routes',
    summary: 'Show the subnets that a host routes, and its paths to the other hosts',
    description: 'A new network must fit these.',
    access: { action: 'read', resource: 'host', verb: 'check' },
    params: z.strictObject({ name: nameSchema }),
    answer: { type: 'json', schema: hostRoutesSchema },
    errors: [...READ, 'N3X_NOT_FOUND', 'N3X_UNREACHABLE', 'N3X_DRIVER'],
  },
  checkNetwork: {
    method: 'GET',
    path: '/v1/hosts/:name/networks/:network/check',
    slow: SLOW.probes,
    summary: 'Find out whether a host reaches all others over a network, and with which packets',
    description:
      'The host sends pings to the addresses that the other hosts have on the network. On a VLAN it also looks for the router, duplicate addresses and other DHCP servers.',
    access: { action: 'read', resource: 'host', verb: 'check' },
    params: z.strictObject({ name: nameSchema, network: nameSchema }),
    answer: { type: 'json', schema: networkCheckSchema },
    errors: [...READ, 'N3X_NOT_FOUND', 'N3X_UNREACHABLE', 'N3X_DRIVER', 'N3X_REFUSED'],
  },
});
