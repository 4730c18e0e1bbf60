/** The handlers that check a network from one host, and show its routes. Only that host itself can answer. */
import { hostRoutesSchema, type NetworkCheck } from '@n3x/core/api/host-network-routes';
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { hostNetworks } from '@n3x/core/host/networks/host-networks';
import { contains, FAMILIES, parseRange } from '@n3x/core/model/network/ip';
import { isExcluded, type Network } from '@n3x/core/model/network/network';
import { MTU_RANGE, vxlanRoom } from '@n3x/core/model/network/network-limits';
import { commandsText, moveCardCommand, recreateNetworkAdvice } from '@n3x/core/model/vm/ways-around';
import type { HostNetwork, Neighbours } from '@n3x/core/ports/networks';
import type { Call } from '../calls/call.ts';
import { knownObject } from '../calls/unknown-object.ts';
import { ownRoutes } from './network-fit.ts';
import { askNamedHost, forwardTo, remoteHost } from './on-host.ts';

/**
 * Describes the problem of a path between two hosts on which the largest packet that arrives has `bytes`. Empty if that
 * is the `expected` size.
 */
function pathProblem(bytes: number, expected: number, { name, mtu, carrier }: HostNetwork): string {
  if (bytes === expected) return '';
  if (bytes === 0 && carrier.kind === 'vlan') {
    return `no packet arrives: let the switch carry VLAN ${carrier.id} with tags to the trunks of both hosts`;
  }
  if (bytes === 0) return 'no packet arrives: allow UDP port 7421 on both hosts, and see the log of n3xd there';
  const mtuAdvice = bytes < MTU_RANGE[0] ? '' : `, or run \`n3xctl network set ${name} --mtu ${bytes}\``;
  return `only packets of up to ${bytes} bytes arrive, and VMs send up to ${mtu}: allow larger ones between these hosts${mtuAdvice}`;
}

/**
 * Turns the other machines found on a VLAN into problems and notes: duplicate addresses, a silent gateway and other
 * DHCP servers.
 */
function neighbourFindings(
  { name, spec, nameServer }: Network,
  { silentRouter, duplicates, offers }: Neighbours,
): Pick<NetworkCheck, 'problems' | 'notes'> {
  // `--exclude` replaces the whole list, so the suggested command repeats the existing entries.
  const excluded = FAMILIES.flatMap((family) => spec[family]?.exclude ?? []);
  const excludeCommand = (more: string) =>
    `\`n3xctl network set ${name} --exclude ${[...excluded, more].join(' --exclude ')}\``;
  const problems = duplicates.map(({ address, mac, vm }) => {
    const conflict = `machine ${mac} also has the address ${address}`;
    if (vm !== undefined)
      return `${conflict} of VM ${vm}: change that machine, or give the VM a free address with ${commandsText(moveCardCommand(vm, name, `${name},address=ADDRESS`))}, and run ${excludeCommand(address)}`;
    if (address === nameServer?.ipv4)
      return `${conflict} of the name server, so VMs do not reach that machine: ${recreateNetworkAdvice(name, `--exclude ${address}`)}`;
    if (address === spec.ipv4?.gateway)
      return `${conflict} of the gateway: if that is your router, ${recreateNetworkAdvice(name, `--gateway ${address}`)}`;
    return `${conflict} of this host: run ${excludeCommand(address)}, so that the host takes another address`;
  });
  if (silentRouter !== undefined) {
    problems.push(
      `gateway ${silentRouter} does not answer: check its address, and that VLAN ${spec.link?.vlan} leads to it`,
    );
  }
  const notes: string[] = [];
  for (const { server, address } of offers) {
    const subnet = parseRange(spec.ipv4?.subnet ?? '');
    const offered = parseRange(address);
    const text = `DHCP server ${server} offers ${address}`;
    if (subnet && offered && contains(subnet, offered) && !isExcluded(spec, address)) {
      problems.push(
        `${text}, which n3x may give to a VM: exclude the range of that server with ${excludeCommand('FIRST-LAST')}`,
      );
    } else notes.push(`${text}, which n3x gives to no VM`);
  }
  return { problems, notes };
}

/** `GET /v1/hosts/:name/networks/:network/check` */
async function checkNetwork(call: Call<'checkNetwork'>): Promise<RouteResult<'checkNetwork'>> {
  const { name, network: wanted } = call.params;
  const other = await remoteHost(call, name);
  if (other !== undefined) return (await forwardTo(call, other)) as RouteResult<'checkNetwork'>;
  const state = call.stateNow();
  const network = knownObject(state, 'network', wanted);
  if (network.spec.link === undefined) {
    const message = `n3x does not connect the VMs of network ${wanted}, which was created without --vxlan, --vlan or --bridge`;
    throw new N3xError('N3X_REFUSED', message);
  }
  const emptyResult = { host: name, items: [], problems: [], notes: [] };
  // `networks` are this host's VXLAN and VLAN networks. `lans` are those on an existing bridge, where the LAN's own
  // DHCP server gives out addresses.
  const {
    networks,
    lans,
    local = '',
    pathMtu = Number.POSITIVE_INFINITY,
  } = hostNetworks(state, state.hostByName(name)?.id);
  const { bridge } = network.spec.link;
  if (bridge !== undefined) {
    const lan = lans?.find((one) => one.name === wanted);
    if (lan === undefined)
      return { ...emptyResult, notes: [`it has no bridge ${bridge}, so it runs no VMs of this network`] };
    const { vlan, trunk } = lan;
    const linkText =
      vlan === undefined ? `${bridge} leads` : `your switch carries VLAN ${vlan} with tags from ${bridge}`;
    // A guest on a trunk, such as a router, sets its own addresses, so a missing DHCP lease means nothing there.
    const notes = (trunk === undefined ? lan.guests : [])
      .filter(({ vm, addresses }) => addresses.length === 0 && state.vm(vm)?.status.pid !== undefined)
      .map(
        ({ mac }) =>
          `no DHCP server has answered the guest ${mac}: check that it asks, and that ${linkText} to your router`,
      );
    return { ...emptyResult, notes, problems: [call.backend.networks.problemOf(wanted)].filter(Boolean) };
  }
  const hostNetwork = networks.find((one) => one.name === wanted);
  if (hostNetwork === undefined)
    return { ...emptyResult, notes: ['it has no trunk, so it runs no VMs of this network'] };
  const probes = call.backend.networks;
  const localProblem = probes.problemOf(wanted);
  if (localProblem !== '') return { ...emptyResult, problems: [localProblem] };
  // The network gives hosts addresses, but this host has got none.
  if (hostNetwork.own.length === 0 && network.hosts !== undefined) {
    return {
      ...emptyResult,
      problems: ['the network has no free address for it: exclude fewer, or use a larger subnet'],
    };
  }
  const isVlan = hostNetwork.carrier.kind === 'vlan';
  // No network has less than the smallest MTU, so hosts split its larger packets on a narrower path.
  const isSplit = !isVlan && hostNetwork.mtu === MTU_RANGE[0];
  const expected = isSplit ? Math.min(hostNetwork.mtu, vxlanRoom(pathMtu, local)) : hostNetwork.mtu;
  // Measures the largest packet that reaches the host named `to`.
  const checkPathTo = async (to: string, id: number): Promise<NetworkCheck['items'][number]> => {
    const hostAddresses = network.hosts?.find((host) => host.id === id);
    const [address] = FAMILIES.flatMap((family) => hostAddresses?.[family] ?? []);
    if (address === undefined) return { to, bytes: 0, problem: 'it has no address on the network yet' };
    const bytes = await probes.largestPacket(address, expected, call.signal);
    return { to, bytes, problem: pathProblem(bytes, expected, hostNetwork) };
  };
  // A VLAN reaches only the hosts that have a trunk.
  const others = [...state.hosts()].filter(
    (host) => host.name !== name && (!isVlan || host.facts?.trunk !== undefined),
  );
  const [items, neighbours] = await Promise.all([
    Promise.all(others.map((host) => checkPathTo(host.name, host.id))),
    // A VXLAN has only hosts and their guests.
    isVlan ? probes.neighbours(hostNetwork, call.signal) : { duplicates: [], offers: [] },
  ]);
  return { host: name, items, ...neighbourFindings(network, neighbours) };
}

/** `GET /v1/hosts/:name/routes` */
async function getHostRoutes(call: Call<'getHostRoutes'>): Promise<RouteResult<'getHostRoutes'>> {
  const { name } = call.params;
  return name === call.backend.local().name ? await ownRoutes(call) : await askNamedHost(call, name, hostRoutesSchema);
}

/** Handlers for the networks of hosts, by operation id. */
export const HOST_NETWORK_HANDLERS = { checkNetwork, getHostRoutes };
