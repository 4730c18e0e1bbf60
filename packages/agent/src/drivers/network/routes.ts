/**
 * Sets the host's routes on networks with an external gateway: one to each guest and host, and none to the subnet.
 * Other machines there reach the host through their router. If the host answered them directly, firewalls would see
 * only one direction and drop the traffic.
 */
import { FAMILIES } from '@n3x/core/model/network/ip';
import type { HostNetwork } from '@n3x/core/ports/networks';
import { z } from 'zod';
import type { Exec } from '../../base/exec.ts';
import { ofFamily } from './addresses.ts';
import { namesOf } from './links.ts';
import { batch, run } from './programs.ts';

/** Marks the routes of n3xd. iproute2 has no name for this number. */
const PROTOCOL = '74';
const routesSchema = z.array(z.looseObject({ dst: z.string(), dev: z.string().optional() }));

/** Gives the host the routes of these networks, whose bridges exist. */
export async function keepRoutes(exec: Exec, networks: readonly HostNetwork[]): Promise<void> {
  for (const family of FAMILIES) {
    const routed = networks.filter(
      ({ external, subnets }) => external !== undefined && ofFamily(subnets, family).length > 0,
    );
    if (routed.length === 0) continue;
    const ip = ['ip', family === 'ipv4' ? '-4' : '-6'] as const;
    const bridges = new Set(routed.map((network) => namesOf(network).bridge));
    const found = routesSchema.parse(
      JSON.parse((await run(exec, [...ip, '-json', 'route', 'show', 'proto', PROTOCOL])) || '[]'),
    );
    const existing = new Set(
      found.filter(({ dev = '' }) => bridges.has(dev)).map(({ dst, dev }) => `${dst} dev ${dev}`),
    );
    const wanted = new Set(
      routed.flatMap((network) =>
        ofFamily(network.external?.members ?? [], family).map((one) => `${one} dev ${namesOf(network).bridge}`),
      ),
    );
    await batch(exec, ip, [
      ...[...existing].filter((route) => !wanted.has(route)).map((route) => `route delete ${route} proto ${PROTOCOL}`),
      ...[...wanted].filter((route) => !existing.has(route)).map((route) => `route replace ${route} proto ${PROTOCOL}`),
    ]);
  }
}
