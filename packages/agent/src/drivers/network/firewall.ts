/** Keeps the firewall tables of a host's networks in its kernel. */

import { isDeepStrictEqual } from 'node:util';
import {
  allNetworks,
  type ClusterPort,
  type HostNetworks,
  needsNoNetworking,
  type PublishedPort,
} from '@n3x/core/ports/networks';
import type { Exec } from '../../base/exec.ts';
import { ofFamily, withoutPrefix } from './addresses.ts';
import { externalAddresses, isPortFree } from './free-ports.ts';
import type { HostSituation } from './limit-rules.ts';
import { findHindrance } from './other-firewalls.ts';
import { call, run } from './programs.ts';
import { removalScript, savedPath, saveTables } from './saved-tables.ts';
import { GUEST_SETS, TABLE, tablesOf } from './tables.ts';

const BRIDGE_TABLE = `bridge ${TABLE}`;
const REMOVE_INET = removalScript('inet', TABLE);
const REMOVE_BOTH = removalScript('bridge', TABLE) + REMOVE_INET;

/**
 * Returns `nft` input that empties the bridge table, but keeps the state that the kernel has recorded there, such as
 * expected answers. Returns undefined if the table does not exist. It takes the output of `nft list chains`, and the
 * text of the new tables.
 */
function clearingScript(chains: string, newTables: string): string | undefined {
  const table = chains.split(/^(?=table )/m).find((part) => part.startsWith(`table ${BRIDGE_TABLE} {`));
  if (table === undefined) return undefined;
  const obsoleteChains = [...table.matchAll(/chain (\w+) \{/g)].filter(([head]) => !newTables.includes(head));
  return [
    `flush table ${BRIDGE_TABLE}`,
    ...GUEST_SETS.map((name) => `flush set ${BRIDGE_TABLE} ${name}`),
    ...obsoleteChains.map(([, name]) => `delete chain ${BRIDGE_TABLE} ${name}`),
    '',
  ].join('\n');
}

/** The tables of one host. */
export class Firewall {
  readonly #exec: Exec;
  #ports: readonly PublishedPort[] = [];
  #clusterPorts: readonly ClusterPort[] = [];
  readonly #copy: string;

  /** `directory` is that of n3xd's socket. */
  constructor(exec: Exec, directory: string) {
    this.#exec = exec;
    this.#copy = savedPath(directory, 'networks.nft');
  }

  /**
   * Installs the tables for these networks, unless they are already current. Returns why another firewall or program
   * blocks the host's guests, or undefined.
   */
  async keep(all: HostNetworks, situation: HostSituation): Promise<string | undefined> {
    const inUse = await portsInUse(all);
    // A running VM can get more ports, and must not take over the host's ssh. A port that it has already stays its own.
    const taken = inUse.filter((port) => !includesPort(this.#ports, port));
    const wanted = { ...all, ports: all.ports.filter((port) => !taken.includes(port)) };
    const exec = this.#exec;
    const load = ['nft', '-f', '-'] as const;
    if (needsNoNetworking(wanted)) {
      await saveTables(this.#copy, undefined);
      await run(exec, load, REMOVE_BOTH);
      this.#ports = [];
      await this.#deleteStaleClusterFlows(wanted);
      return undefined;
    }
    const { chain, text } = tablesOf(wanted, situation);
    const chains = await run(exec, ['nft', 'list', 'chains']);
    // The name of `chain` stands for these exact tables, so finding it shows that they are current. Look for its rule
    // too, because `nft flush table` leaves the chains.
    const isCurrent = async (family: string) =>
      (await call(exec, ['nft', '--terse', 'list', 'chain', family, TABLE, chain])).stdout.includes('return');
    if ((await isCurrent('bridge')) && (await isCurrent('inet'))) {
      // A new n3xd leaves the flows of current tables alone.
      this.#clusterPorts = wanted.clusterPorts ?? [];
    } else {
      const clear = clearingScript(chains, text);
      // Try to replace the rules in place. That fails if the table has another form, for example from another version
      // of n3xd.
      const wasUpdatedInPlace = clear !== undefined && (await call(exec, load, clear + REMOVE_INET + text)).code === 0;
      if (!wasUpdatedInPlace) await run(exec, load, REMOVE_BOTH + text);
      await this.#deleteStaleFlows(wasUpdatedInPlace ? this.#ports : undefined, wanted);
      await this.#deleteStaleClusterFlows(wanted, !wasUpdatedInPlace);
    }
    this.#ports = wanted.ports;
    await saveTables(this.#copy, REMOVE_BOTH + text);
    const [port] = [...taken, ...inUse];
    if (port === undefined) return (await findHindrance(exec, chains, wanted))?.message;
    const guest = allNetworks(all)
      .flatMap(({ guests }) => guests)
      .find(({ addresses }) => addresses.includes(port.address));
    const name = `port ${port.hostPort}/${port.protocol}`;
    return taken.length > 0
      ? `${name} is not forwarded to VM ${guest?.vm}, because a program on the host uses it: publish another port`
      : `a program on the host listens on ${name}, but its clients reach VM ${guest?.vm}, which publishes that port: give one of them another port`;
  }

  /** Whether somebody has removed the table with the rules. Costs much less than `keep`. */
  async isLost(): Promise<boolean> {
    // For `list tables`, nftables 1.0.6 reads all rules and sets.
    const { code, stdout } = await call(this.#exec, ['nft', 'list', 'chains', 'bridge']);
    return code === 0 && !stdout.includes(`table ${BRIDGE_TABLE} {`);
  }

  /**
   * Deletes the UDP conntrack entries that the new rules make stale. The kernel treats a UDP flow like its first
   * packet, for as long as the client keeps sending. `before` has the published ports so far, or is undefined if the
   * tables were made anew.
   */
  async #deleteStaleFlows(
    before: readonly PublishedPort[] | undefined,
    { ports, networks }: HostNetworks,
  ): Promise<void> {
    const used = networks.filter(({ guests }) => guests.length > 0);
    const addresses = [
      ...externalAddresses(),
      ...ofFamily(
        used.flatMap(({ own }) => own),
        'ipv4',
      ).map(withoutPrefix),
    ];
    // The UDP ports that were added or removed.
    const changed = [...(before ?? []), ...ports].filter(
      (port) => port.protocol === 'udp' && includesPort(before ?? [], port) !== includesPort(ports, port),
    );
    // Without the tables, flows of guests began without NAT.
    const subnets =
      before === undefined
        ? ofFamily(
            used.flatMap((one) => one.subnets),
            'ipv4',
          )
        : [];
    const flows = [
      ...changed.flatMap(({ hostPort }) =>
        addresses.map((one) => ['--orig-dst', one, '--orig-port-dst', String(hostPort)]),
      ),
      ...subnets.map((subnet) => ['--orig-src', subnet]),
    ];
    // Ignore failures, because conntrack also fails if there is no such flow.
    for (const flow of flows) await call(this.#exec, ['conntrack', '-D', '-p', 'udp', ...flow]);
  }

  /**
   * Deletes stale UDP conntrack entries for the ports of the cluster's virtual IP. Flows to the remaining members of a
   * set are kept.
   */
  async #deleteStaleClusterFlows({ clusterPorts = [] }: HostNetworks, wereTablesLost = false): Promise<void> {
    const byFlow = (ports: readonly ClusterPort[]) =>
      new Map(ports.filter(({ protocol }) => protocol === 'udp').map((one) => [`${one.address}:${one.port}`, one]));
    const before = byFlow(this.#clusterPorts);
    const after = byFlow(clusterPorts);
    this.#clusterPorts = clusterPorts;
    // For a port in both maps, the value is the old one.
    for (const [key, one] of new Map([...after, ...before])) {
      if (!wereTablesLost && isDeepStrictEqual(before.get(key), after.get(key))) continue;
      const flow = ['--orig-dst', one.address, '--orig-port-dst', String(one.port)];
      const removedTargets = one.targets.filter(
        (old) => !after.get(key)?.targets.some((now) => isDeepStrictEqual(old, now)),
      );
      // Delete the flows that lead to a removed target. Also those that lead to the virtual IP itself, because they
      // began without the tables. For a new port, delete all flows.
      const replyFilters = [one, ...removedTargets].map(({ address, port }) => [
        '--reply-src',
        address,
        '--reply-port-src',
        `${port}`,
      ]);
      for (const end of before.has(key) ? replyFilters : [[]])
        await call(this.#exec, ['conntrack', '-D', '-p', 'udp', ...flow, ...end]);
    }
  }
}

/** Returns the published ports that a program of the host uses too. */
async function portsInUse({ ports }: HostNetworks): Promise<PublishedPort[]> {
  const taken: PublishedPort[] = [];
  const addresses = ports.length === 0 ? [] : externalAddresses();
  for (const port of ports) {
    for (const address of addresses) {
      if (!(await isPortFree({ protocol: port.protocol, address, port: port.hostPort }))) taken.push(port);
    }
  }
  return taken;
}

function includesPort(list: readonly PublishedPort[], port: PublishedPort): boolean {
  return list.some((one) => one.hostPort === port.hostPort && JSON.stringify(one) === JSON.stringify(port));
}
