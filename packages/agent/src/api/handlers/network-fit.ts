/** Asks the hosts whether a network fits their routes and links. Those change without n3x, so the log does not have them. */
import { type HostRoutes, hostRoutesSchema } from '@n3x/core/api/host-network-routes';
import { N3xError } from '@n3x/core/base/errors';
import { underlayOf } from '@n3x/core/host/networks/paths';
import type { Host } from '@n3x/core/model/host/host';
import { FAMILIES, overlaps, parseSubnet } from '@n3x/core/model/network/ip';
import type { NetworkSpec } from '@n3x/core/model/network/network';
import { MTU_RANGE, vxlanRoom } from '@n3x/core/model/network/network-limits';
import type { Call } from '../calls/call.ts';
import { documentOf, firstAnswer } from '../calls/forward.ts';
import { openTunnel } from './vm-streams.ts';

/** Time limit in ms for reaching a host, and for its answer. */
const ANSWER_MS = 3_000;
/** Maximum number of hosts that are asked. */
const HOSTS_MAX = 64;

type FitCall = Pick<Call, 'stateNow' | 'backend' | 'request'>;

/** The routes of the host that has this call. */
export async function ownRoutes(call: Pick<Call, 'stateNow' | 'backend'>): Promise<HostRoutes> {
  const state = call.stateNow();
  const { hostId, name } = call.backend.local();
  const self = state.host(hostId);
  const { local, peers = [] } = self === undefined ? {} : underlayOf(state, self);
  return { host: name, ...(await call.backend.networks.routes(local, peers)) };
}

async function askForRoutes({ backend, request }: FitCall, { id, name }: Host): Promise<HostRoutes> {
  const tunnel = await openTunnel(backend, { type: 'there', hostId: id, hostName: name }, ANSWER_MS, '');
  try {
    const question = { method: 'GET', path: `/v1/hosts/${name}/routes`, body: '' };
    const answer = await documentOf(await firstAnswer(tunnel, request, ANSWER_MS, question));
    return { ...hostRoutesSchema.parse(answer), host: name };
  } finally {
    tunnel.destroy();
  }
}

/** The routes of all hosts that answer. A host that is down or runs an older release must not block a new network. */
async function allRoutes(call: FitCall): Promise<HostRoutes[]> {
  const { hostId } = call.backend.local();
  const others = [...call.stateNow().hosts()].filter(({ id, reachable }) => reachable && id !== hostId);
  const questions = [ownRoutes(call), ...others.slice(0, HOSTS_MAX).map((host) => askForRoutes(call, host))];
  return (await Promise.allSettled(questions)).flatMap((one) => (one.status === 'fulfilled' ? one.value : []));
}

/** Why a host cannot give these subnets to a bridge of its own. */
function subnetProblem({ host, subnets }: HostRoutes, spec: NetworkSpec): string | undefined {
  const wanted = FAMILIES.flatMap((family) => parseSubnet(spec[family]?.subnet ?? '') ?? []);
  const clash = subnets.find(({ subnet }) => {
    const routed = parseSubnet(subnet);
    return routed !== undefined && wanted.some((one) => overlaps(one, routed));
  });
  return (
    clash &&
    `host ${host} routes ${clash.subnet} through ${clash.link}, and would lose that route. Choose another subnet`
  );
}

/** Why a VXLAN cannot have this MTU. The smallest MTU fits everywhere, because hosts then split what is too large. */
function mtuProblem(all: readonly HostRoutes[], mtu: number): string | undefined {
  const [narrowest] = all
    .flatMap(({ host, paths }) => paths.map((path) => ({ ...path, host, room: vxlanRoom(path.mtu, path.address) })))
    .sort((a, b) => a.room - b.room);
  const largest = Math.max(MTU_RANGE[0], narrowest?.room ?? mtu);
  if (narrowest === undefined || mtu <= largest) return undefined;
  const { link, host, room } = narrowest;
  return `${link} of host ${host} carries ${narrowest.mtu}, and the VXLAN takes ${narrowest.mtu - room}. Use --mtu ${largest}, or raise the MTU of the hosts`;
}

function refusal(name: string, why: string): N3xError {
  return new N3xError('N3X_REFUSED', `network ${name} ${why}`, { details: { kind: 'network', name } });
}

/** Throws `N3X_REFUSED` if a VXLAN with this MTU does not fit a path between the hosts. */
export async function assertMtuFits(call: FitCall, name: string, mtu: number, known?: readonly HostRoutes[]) {
  const problem = mtuProblem(known ?? (await allRoutes(call)), mtu);
  if (problem !== undefined) throw refusal(name, `cannot have packets of ${mtu} bytes: ${problem}`);
}

/** Throws `N3X_REFUSED` if a host routes the subnet of a new network elsewhere, or cannot carry its MTU. */
export async function assertNetworkFits(call: FitCall, { name, spec }: Call<'createNetwork'>['body']): Promise<void> {
  const { link } = spec;
  // With an external gateway, hosts keep their routes to the subnet.
  const takesSubnets = link !== undefined && link.bridge === undefined && link.gateway === undefined;
  if (!takesSubnets || call.stateNow().table('network').get(name) !== undefined) return;
  const all = await allRoutes(call);
  const problem = all.map((routes) => subnetProblem(routes, spec)).find(Boolean);
  if (problem !== undefined) throw refusal(name, `cannot be created: ${problem}`);
  if (link.vxlan !== undefined && link.mtu !== undefined) await assertMtuFits(call, name, link.mtu, all);
}
