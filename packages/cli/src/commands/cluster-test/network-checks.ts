/** The checks of one network: the links between its hosts, and the traffic between guests on them. */
import type { HostView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { bridgeProblem } from '@n3x/core/model/network/bridge';
import { bridgeText } from '@n3x/core/model/network/bridge-text';
import type { Network } from '@n3x/core/model/network/network';
import { DEFAULT_VLAN_MTU } from '@n3x/core/model/network/network-limits';
import { opensAll } from '@n3x/core/model/network/network-rule';
import { trunkProblem } from '@n3x/core/model/network/trunk';
import { formatBytes } from '../../sdk/texts/memory.ts';
import type { Guest } from './guests.ts';
import { failed, type Outcome, ok, skipped } from './results.ts';
import { guestHosts, hostObstacle, plainPools, type Scope } from './scope.ts';
import type { Trial } from './trial.ts';

/** A guest with an address on the network. */
interface Member {
  readonly guest: Guest;
  readonly host: HostView;
  readonly pool: string;
  readonly address: string;
  readonly mtu: number;
}

/** The guest that all others talk to. */
interface Server extends Member {
  /** The checksum of the sample that it serves. */
  readonly sample: string;
}

/**
 * Checks a host's link to the network, from what the host reports about its bridge, its trunk and its paths to the
 * other tested hosts.
 */
async function checkLink(
  { context, scope }: Trial,
  { name: network, spec }: Network,
  host: HostView,
): Promise<Outcome> {
  const { bridge, vlan, mtu = DEFAULT_VLAN_MTU } = spec.link ?? {};
  const lack =
    bridge === undefined
      ? vlan && trunkProblem(host.facts?.trunk, vlan, mtu)
      : bridgeProblem(host.facts?.bridges, bridge);
  if (lack) return failed(`${lack.why}: ${lack.wayOut}`);
  const found = await context.call('checkNetwork', { params: { name: host.name, network }, pinned: true });
  const paths = found.items.filter(({ to }) => scope.hosts.some((one) => one.name === to && !hostObstacle(one)));
  const broken = Map.groupBy(paths, ({ problem }) => problem);
  broken.delete('');
  const problems = [
    ...[host.facts?.firewall ?? [], host.facts?.shaping ?? [], found.problems].flat(),
    ...[...broken].map(([problem, all]) => `to ${all.map(({ to }) => to).join(', ')}: ${problem}`),
  ];
  if (problems.length > 0) return failed(problems.join('; '));
  if (bridge !== undefined) return ok(`has the ${bridgeText(bridge, spec.link ?? {})}`);
  return ok(paths.length === 0 ? 'is set up' : `reaches the other hosts with packets of ${paths[0]?.bytes} bytes`);
}

/** Boots a guest on the network. Rejects if it gets no address. */
async function bootMember({ guests, scope }: Trial, network: Network, host: HostView): Promise<Member> {
  const [pool] = plainPools(scope, host);
  if (pool === undefined)
    throw new N3xError(ERROR_CODES.refused, 'this check needs a working pool that is not mirrored');
  const guest = await guests.boot({ host: host.name, pool, network: network.name });
  try {
    const [given] = guest.vm.allocation.addresses ?? [];
    const fixed = given?.ipv4 ?? given?.ipv6;
    const settings = fixed === undefined ? '' : ` ${fixed.address}/${fixed.prefix} ${given?.mtu}`;
    const [address = 'none', mtu] = await guest.ask(`address${settings}`);
    if (address !== 'none') return { guest, host, pool, address, mtu: Number(mtu) };
    const { bridge, vlan } = network.spec.link ?? {};
    const way = vlan === undefined ? `${bridge} leads` : `your switch carries VLAN ${vlan} with tags from ${bridge}`;
    const wayOut = `check that ${way} to your router`;
    throw new N3xError(ERROR_CODES.unreachable, `no DHCP server has answered the guest: ${wayOut}`);
  } catch (error) {
    await guest.discard();
    throw error;
  }
}

/** Why packets from one guest do not reach the other. Undefined if the largest ones do. */
async function pathProblem({ spec }: Network, from: Member, to: Member, where: string): Promise<string | undefined> {
  const bytes = Number(await from.guest.askWord(`largest_packet ${to.address}`));
  if (bytes >= from.mtu) return undefined;
  if (bytes > 0) {
    return `only packets of up to ${bytes} bytes reach the guest on ${where}, and VMs send up to ${from.mtu}: correct the MTU between these hosts`;
  }
  const carrier = spec.link?.vxlan === undefined ? 'the switch and the firewalls' : 'that UDP port 7421 is open';
  return `no packet reaches the guest on ${where}: check ${carrier} between these hosts`;
}

async function checkTraffic(network: Network, from: Member, to: Server): Promise<Outcome> {
  const problem = await pathProblem(network, from, to, to.host.name);
  if (problem !== undefined) return failed(problem);
  if ((await from.guest.askWord(`sample ${to.address}`)) !== to.sample) {
    const wayOut = 'check the firewalls, and try without the offloads of the NICs';
    return failed(`pings reach the guest on ${to.host.name}, but a download from it by TCP fails: ${wayOut}`);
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
  moved: Member,
  watcher: Member,
  route: readonly string[],
): Promise<Outcome> {
  await watcher.guest.ask(`watch ${moved.address}`);
  for (const to of route) {
    const whyOffline = await moved.guest.migrate(to);
    if (whyOffline !== undefined) return skipped(`it has moved offline, because ${whyOffline}`);
    const problem = await pathProblem(network, watcher, moved, to);
    if (problem !== undefined) return failed(`after the live migration, ${problem}`);
  }
  const pauseMs = Number(await watcher.guest.askWord('silence'));
  return ok(`live to ${route.join(' and back to ')}, and pings waited up to ${pauseMs} ms`, { pauseMs });
}

/**
 * Returns the hosts to which the guest migrates: a third host, or else the server's host and back. Empty if none of
 * them has the guest's pool.
 */
function routeOf(scope: Scope, moved: Member, server: Member, others: readonly HostView[]): string[] {
  const canTake = (host: HostView) => host !== moved.host && plainPools(scope, host).includes(moved.pool);
  const third = others.find(canTake);
  if (third !== undefined) return [third.name];
  return canTake(server.host) ? [server.host.name, moved.host.name] : [];
}

/** Why the guests of the test cannot use a network. */
function whyWithoutGuests({ spec: { rules, open, link } }: Network): string | undefined {
  if (link?.trunk !== undefined) return 'it is a trunk for routers: the networks of its VLANs get the guests';
  const isClosed = rules !== undefined && open !== true && !rules.some(opensAll);
  return isClosed ? 'its firewall rules keep the guests of the test apart' : undefined;
}

/**
 * Boots the server guest on `host`, as a check. Returns undefined if that fails, for example because the guest gets no
 * address.
 */
async function startServer(trial: Trial, network: Network, host: HostView): Promise<Server | undefined> {
  let server: Server | undefined;
  await trial.checks.run({ host: host.name, check: 'network', network: network.name }, async () => {
    const member = await bootMember(trial, network, host);
    server = { ...member, sample: await member.guest.askWord('serve') };
    return ok(`a guest has the address ${member.address}`);
  });
  return server;
}

/** Checks a guest on each host against the server. The last one also migrates. */
async function checkClients(trial: Trial, network: Network, server: Server, hosts: readonly HostView[]): Promise<void> {
  const { scope, checks } = trial;
  const passedHosts: HostView[] = [];
  for (const host of hosts) {
    const subject = { host: host.name, network: network.name };
    let member: Member | undefined;
    const hasPassed = await checks.run({ ...subject, check: 'network' }, async () => {
      member = await bootMember(trial, network, host);
      return await checkTraffic(network, member, server);
    });
    if (hasPassed) passedHosts.push(host);
    const moved = hasPassed && host === hosts.at(-1) && scope.parts.includes('migration') ? member : undefined;
    const route = moved === undefined ? [] : routeOf(scope, moved, server, passedHosts);
    if (moved !== undefined && route.length > 0) {
      await checks.run({ ...subject, check: 'migration' }, () => checkMigration(network, moved, server, route));
    }
    await member?.guest.discard();
  }
}

/** Checks the links of all hosts, and then a guest on each host whose link works. Only two guests run at a time. */
export async function checkNetwork(trial: Trial, network: Network): Promise<void> {
  const { scope, checks } = trial;
  const subject = (host: HostView) => ({ host: host.name, network: network.name });
  const linked: HostView[] = [];
  for (const host of scope.hosts.filter((one) => hostObstacle(one) === undefined)) {
    const isSound = await checks.run({ ...subject(host), check: 'link' }, () => checkLink(trial, network, host));
    if (isSound && guestHosts(scope).includes(host)) linked.push(host);
  }
  const reason = whyWithoutGuests(network);
  if (reason !== undefined) {
    for (const host of linked) checks.add({ ...subject(host), check: 'network' }, skipped(reason));
    return;
  }
  for (const [at, host] of linked.entries()) {
    const server = await startServer(trial, network, host);
    if (server === undefined) continue;
    await checkClients(trial, network, server, linked.slice(at + 1));
    return await server.guest.discard();
  }
}
