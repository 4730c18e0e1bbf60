/** The checks of one network: the links between its hosts, and the traffic between guests on them. */

import type { HostView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { bridgeProblem } from '@n3x/core/model/network/bridge';
import { bridgeText } from '@n3x/core/model/network/bridge-text';
import type { Network } from '@n3x/core/model/network/network';
import { DEFAULT_VLAN_MTU } from '@n3x/core/model/network/network-limits';
import { problemsOfNetwork } from '@n3x/core/model/network/network-problem';
import { opensAll } from '@n3x/core/model/network/network-rule';
import { trunkProblem } from '@n3x/core/model/network/trunk';
import { formatBytes } from '../../sdk/texts/memory.ts';
import type { Guest } from './guests.ts';
import { failed, type Outcome, ok, skipped } from './results.ts';
import { guestHosts, hostObstacle, type Scope, unmirroredPools } from './scope.ts';
import type { TestRun } from './trial.ts';

/** A guest with an address on the network. */
interface NetworkGuest {
  readonly guest: Guest;
  readonly host: HostView;
  readonly pool: string;
  readonly address: string;
  readonly mtu: number;
}

/** The guest that all others talk to. */
interface Server extends NetworkGuest {
  /** The checksum of the sample that it serves. */
  readonly sample: string;
}

/**
 * Checks a host's link to the network, from what the host reports about its bridge, its trunk and its paths to the
 * other tested hosts.
 */
async function checkLink(
  { context, scope }: TestRun,
  { name: network, spec }: Network,
  host: HostView,
): Promise<Outcome> {
  const { bridge, vlan, mtu = DEFAULT_VLAN_MTU } = spec.link ?? {};
  // A network on an existing bridge needs that bridge. One with only a VLAN needs the host's trunk.
  const missing =
    bridge === undefined
      ? vlan && trunkProblem(host.facts?.trunk, vlan, mtu)
      : bridgeProblem(host.facts?.bridges, bridge);
  if (missing) return failed(`${missing.why}: ${missing.wayOut}`);
  const found = await context.call('checkNetwork', { params: { name: host.name, network } });
  const paths = found.items.filter(({ to }) => scope.hosts.some((one) => one.name === to && !hostObstacle(one)));
  const pathsByProblem = Map.groupBy(paths, ({ problem }) => problem);
  // A working path has an empty problem.
  pathsByProblem.delete('');
  const problems = [
    ...[host.facts?.firewall ?? [], host.facts?.shaping ?? []].flat(),
    ...new Set([...problemsOfNetwork(host.facts, network, bridge), ...found.problems]),
    ...[...pathsByProblem].map(([problem, all]) => `to ${all.map(({ to }) => to).join(', ')}: ${problem}`),
  ];
  if (problems.length > 0) return failed(problems.join('; '));
  if (bridge !== undefined) return ok(`has the ${bridgeText(bridge, spec.link ?? {})}`);
  return ok(paths.length === 0 ? 'is set up' : `reaches the other hosts with packets of ${paths[0]?.bytes} bytes`);
}

/** Boots a guest on the network. Rejects if it gets no address. */
async function bootOnNetwork({ guests, scope }: TestRun, network: Network, host: HostView): Promise<NetworkGuest> {
  const [pool] = unmirroredPools(scope, host);
  if (pool === undefined)
    throw new N3xError(ERROR_CODES.refused, 'this check needs a working pool that is not mirrored');
  const guest = await guests.boot({ host: host.name, pool, network: network.name });
  try {
    const [allocated] = guest.vm.allocation.addresses ?? [];
    const fixed = allocated?.ipv4 ?? allocated?.ipv6;
    // Pass the allocated address to the guest. Without one, the guest uses DHCP.
    const settings = fixed === undefined ? '' : ` ${fixed.address}/${fixed.prefix} ${allocated?.mtu}`;
    const [address = 'none', mtu] = await guest.ask(`address${settings}`);
    if (address !== 'none') return { guest, host, pool, address, mtu: Number(mtu) };
    const { bridge, vlan } = network.spec.link ?? {};
    const requirement =
      vlan === undefined ? `${bridge} leads` : `your switch carries VLAN ${vlan} with tags from ${bridge}`;
    const advice = `check that ${requirement} to your router`;
    throw new N3xError(ERROR_CODES.unreachable, `no DHCP server has answered the guest: ${advice}`);
  } catch (error) {
    await guest.discard();
    throw error;
  }
}

/** Why packets from one guest do not reach the other. Undefined if the largest ones do. */
async function pathProblem(
  { spec }: Network,
  from: NetworkGuest,
  to: NetworkGuest,
  hostName: string,
): Promise<string | undefined> {
  const bytes = Number(await from.guest.askWord(`largest_packet ${to.address}`));
  if (bytes >= from.mtu) return undefined;
  if (bytes > 0) {
    return `only packets of up to ${bytes} bytes reach the guest on ${hostName}, and VMs send up to ${from.mtu}: correct the MTU between these hosts`;
  }
  const whatToCheck = spec.link?.vxlan === undefined ? 'the switch and the firewalls' : 'that UDP port 7421 is open';
  return `no packet reaches the guest on ${hostName}: check ${whatToCheck} between these hosts`;
}

async function checkTraffic(network: Network, from: NetworkGuest, to: Server): Promise<Outcome> {
  const problem = await pathProblem(network, from, to, to.host.name);
  if (problem !== undefined) return failed(problem);
  if ((await from.guest.askWord(`sample ${to.address}`)) !== to.sample) {
    const advice = 'check the firewalls, and try without the offloads of the NICs';
    return failed(`pings reach the guest on ${to.host.name}, but a download from it by TCP fails: ${advice}`);
  }
  const networkBytesPerSecond = Number(await from.guest.askWord(`network_speed ${to.address}`));
  const details = `${formatBytes(networkBytesPerSecond)}/s from a guest on ${to.host.name}, with packets of ${from.mtu} bytes`;
  return ok(details, { networkBytesPerSecond, largestPacket: from.mtu });
}

/**
 * Migrates a guest along `route` while `watcher` pings it. The route ends on a different host from the watcher's, so
 * the switches must learn the guest's new location.
 */
async function checkMigration(
  network: Network,
  moved: NetworkGuest,
  watcher: NetworkGuest,
  route: readonly string[],
): Promise<Outcome> {
  await watcher.guest.ask(`watch ${moved.address}`);
  for (const to of route) {
    const whyOffline = await moved.guest.migrate(to);
    if (whyOffline !== undefined) return skipped(`it has moved offline, because ${whyOffline}`);
    const problem = await pathProblem(network, watcher, moved, to);
    if (problem !== undefined) return failed(`after the live migration, ${problem}`);
  }
  // `silence` asks for the longest time without an answer to the pings, in ms.
  const pauseMs = Number(await watcher.guest.askWord('silence'));
  return ok(`live to ${route.join(' and back to ')}, and pings waited up to ${pauseMs} ms`, { pauseMs });
}

/**
 * Returns the hosts to which the guest migrates: a third host, or else the server's host and back. Empty if none of
 * them has the guest's pool.
 */
function routeOf(scope: Scope, moved: NetworkGuest, server: NetworkGuest, others: readonly HostView[]): string[] {
  const canTake = (host: HostView) => host !== moved.host && unmirroredPools(scope, host).includes(moved.pool);
  const third = others.find(canTake);
  if (third !== undefined) return [third.name];
  return canTake(server.host) ? [server.host.name, moved.host.name] : [];
}

/** Why the guests of the test cannot use a network. */
function whyGuestsCannotUse({ spec: { rules, open, link } }: Network): string | undefined {
  if (link?.trunk !== undefined) return 'it is a trunk for routers: the networks of its VLANs get the guests';
  const isClosed = rules !== undefined && open !== true && !rules.some(opensAll);
  return isClosed ? 'its firewall rules keep the guests of the test apart' : undefined;
}

/**
 * Boots the server guest on `host`, as a check. Returns undefined if that fails, for example because the guest gets no
 * address.
 */
async function startServer(trial: TestRun, network: Network, host: HostView): Promise<Server | undefined> {
  let server: Server | undefined;
  await trial.checks.run({ host: host.name, check: 'network', network: network.name }, async () => {
    const member = await bootOnNetwork(trial, network, host);
    server = { ...member, sample: await member.guest.askWord('serve') };
    return ok(`a guest has the address ${member.address}`);
  });
  return server;
}

/** Checks a guest on each host against the server. The last one also migrates. */
async function checkClients(
  trial: TestRun,
  network: Network,
  server: Server,
  hosts: readonly HostView[],
): Promise<void> {
  const { scope, checks } = trial;
  const passedHosts: HostView[] = [];
  for (const host of hosts) {
    const subject = { host: host.name, network: network.name };
    let member: NetworkGuest | undefined;
    const hasPassed = await checks.run({ ...subject, check: 'network' }, async () => {
      member = await bootOnNetwork(trial, network, host);
      return await checkTraffic(network, member, server);
    });
    if (hasPassed) passedHosts.push(host);
    // Only the guest on the last host migrates, and only if its traffic check has passed.
    const moved = hasPassed && host === hosts.at(-1) && scope.parts.includes('migration') ? member : undefined;
    const route = moved === undefined ? [] : routeOf(scope, moved, server, passedHosts);
    if (moved !== undefined && route.length > 0) {
      await checks.run({ ...subject, check: 'migration' }, () => checkMigration(network, moved, server, route));
    }
    await member?.guest.discard();
  }
}

/** Checks the links of all hosts, and then a guest on each host whose link works. Only two guests run at a time. */
export async function checkNetwork(trial: TestRun, network: Network): Promise<void> {
  const { scope, checks } = trial;
  const subject = (host: HostView) => ({ host: host.name, network: network.name });
  const linked: HostView[] = [];
  for (const host of scope.hosts.filter((one) => hostObstacle(one) === undefined)) {
    const linkWorks = await checks.run({ ...subject(host), check: 'link' }, () => checkLink(trial, network, host));
    if (linkWorks && guestHosts(scope).includes(host)) linked.push(host);
  }
  const reason = whyGuestsCannotUse(network);
  if (reason !== undefined) {
    for (const host of linked) checks.add({ ...subject(host), check: 'network' }, skipped(reason));
    return;
  }
  // The first host on which a guest boots runs the server, and the later hosts run its clients.
  for (const [at, host] of linked.entries()) {
    const server = await startServer(trial, network, host);
    if (server === undefined) continue;
    await checkClients(trial, network, server, linked.slice(at + 1));
    return await server.guest.discard();
  }
}
