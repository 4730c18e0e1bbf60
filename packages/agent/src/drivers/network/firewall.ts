/** Keeps the firewall tables of a host's networks in its kernel. */

import { isDeepStrictEqual } from 'node:util';
import {
  allNetworks,
  type ClusterPort,
  type HostNetworks,
  needsNothing,
  type PublishedPort,
} from '@n3x/core/ports/networks';
import type { Exec } from '../../base/exec.ts';
import { ofFamily, withoutPrefix } from './addresses.ts';
import { isFree, outerAddresses } from './free-ports.ts';
import { findHindrance } from './other-firewalls.ts';
import { call, run } from './programs.ts';
import { GUEST_SETS, TABLE, tablesOf } from './tables.ts';

const BRIDGE = `bridge ${TABLE}`;

/**
 * Returns `nft` input that removes a table. It declares the table first, so that the deletion also works on a host
 * without it.
 */
function removalScript(family: string): string {
  return `table ${family} ${TABLE}\ndelete table ${family} ${TABLE}\n`;
}

/**
 * Returns `nft` input that empties the bridge table, but keeps the state that the kernel has recorded there, such as
 * expected answers. Returns undefined if the table does not exist.
 */
function clearingScript(chains: string, next: string): string | undefined {
  const table = chains.split(/^(?=table )/m).find((part) => part.startsWith(`table ${BRIDGE} {`));
  if (table === undefined) return undefined;
  const old = [...table.matchAll(/chain (\w+) \{/g)].filter(([head]) => !next.includes(head));
  return [
    `flush table ${BRIDGE}`,
    ...GUEST_SETS.map((name) => `flush set ${BRIDGE} ${name}`),
    ...old.map(([, name]) => `delete chain ${BRIDGE} ${name}`),
    '',
  ].join('\n');
}

/** The tables of one host. */
export class Firewall {
  readonly #exec: Exec;
  #ports: readonly PublishedPort[] = [];
  #clusterPorts: readonly ClusterPort[] = [];

  constructor(exec: Exec) {
    this.#exec = exec;
  }

  /**
   * Installs the tables for these networks, unless they are already current. Returns why another firewall or program
   * blocks the host's guests, or undefined.
   */
  async keep(all: HostNetworks): Promise<string | undefined> {
    const taken = await this.#portsInUse(all);
    const wanted = { ...all, ports: all.ports.filter((port) => !taken.includes(port)) };
    const exec = this.#exec;
    const load = ['nft', '-f', '-'] as const;
    if (needsNothing(wanted)) {
      await run(exec, load, removalScript('bridge') + removalScript('inet'));
      this.#ports = [];
      await this.#redirectFlows(wanted);
      return undefined;
    }
    const { chain, text } = tablesOf(wanted);
    const chains = await run(exec, ['nft', 'list', 'chains']);
    // `nft flush table` leaves the chains, but not the rule in them.
    const has = async (family: string) =>
      (await call(exec, ['nft', '--terse', 'list', 'chain', family, TABLE, chain])).stdout.includes('return');
    if ((await has('bridge')) && (await has('inet'))) {
      // A new n3xd leaves the flows of current tables alone.
      this.#clusterPorts = wanted.clusterPorts ?? [];
    } else {
      const clear = clearingScript(chains, text);
      // This fails if the table has another form, for example from another version of n3xd.
      const isDone = clear !== undefined && (await call(exec, load, clear + removalScript('inet') + text)).code === 0;
      if (!isDone) await run(exec, load, removalScript('bridge') + removalScript('inet') + text);
      await this.#forgetFlows(isDone ? this.#ports : undefined, wanted);
      await this.#redirectFlows(wanted, !isDone);
    }
    this.#ports = wanted.ports;
    const [port] = taken;
    if (port === undefined) return (await findHindrance(exec, chains, wanted))?.message;
    const guest = allNetworks(all)
      .flatMap(({ guests }) => guests)
      .find(({ addresses }) => addresses.includes(port.address));
    return `port ${port.hostPort}/${port.protocol} is not forwarded to VM ${guest?.vm}, because a program on the host uses it: publish another port`;
  }

  /** Whether somebody has removed the table with the rules. Costs much less than `keep`. */
  async isLost(): Promise<boolean> {
    const { code, stdout } = await call(this.#exec, ['nft', 'list', 'tables']);
    return code === 0 && !stdout.includes(`table ${BRIDGE}\n`);
  }

  /**
   * Deletes the UDP conntrack entries that the new rules make stale. The kernel treats a UDP flow like its first
   * packet, for as long as the client keeps sending.
   */
  async #forgetFlows(before: readonly PublishedPort[] | undefined, { ports, networks }: HostNetworks): Promise<void> {
    const used = networks.filter(({ guests }) => guests.length > 0);
    const addresses = [
      ...outerAddresses(),
      ...ofFamily(
        used.flatMap(({ own }) => own),
        'ipv4',
      ).map(withoutPrefix),
    ];
    const changed = [...(before ?? []), ...ports].filter(
      (port) => port.protocol === 'udp' && isIn(before ?? [], port) !== isIn(ports, port),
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
    // It also fails if there is no such flow.
    for (const flow of flows) await call(this.#exec, ['conntrack', '-D', '-p', 'udp', ...flow]);
  }

  /**
   * Deletes stale UDP conntrack entries for the ports of the cluster's address. Flows to the remaining members of a set
   * are kept.
   */
  async #redirectFlows({ clusterPorts = [] }: HostNetworks, wereTablesLost = false): Promise<void> {
    const byFlow = (ports: readonly ClusterPort[]) =>
      new Map(ports.filter(({ protocol }) => protocol === 'udp').map((one) => [`${one.address}:${one.port}`, one]));
    const before = byFlow(this.#clusterPorts);
    const after = byFlow(clusterPorts);
    this.#clusterPorts = clusterPorts;
    for (const [key, one] of new Map([...after, ...before])) {
      if (!wereTablesLost && isDeepStrictEqual(before.get(key), after.get(key))) continue;
      const flow = ['--orig-dst', one.address, '--orig-port-dst', String(one.port)];
      const gone = one.targets.filter((old) => !after.get(key)?.targets.some((now) => isDeepStrictEqual(old, now)));
      // A flow that began without the tables leads to the cluster's address itself.
      const ends = [one, ...gone].map(({ address, port }) => ['--reply-src', address, '--reply-port-src', `${port}`]);
      for (const end of before.has(key) ? ends : [[]])
        await call(this.#exec, ['conntrack', '-D', '-p', 'udp', ...flow, ...end]);
    }
  }

  /**
   * Returns the newly published ports that a program of the host already uses. A running VM can get more ports, and
   * must not take over the host's ssh.
   */
  async #portsInUse({ ports }: HostNetworks): Promise<PublishedPort[]> {
    const taken: PublishedPort[] = [];
    for (const port of ports.filter((one) => !isIn(this.#ports, one))) {
      for (const address of outerAddresses()) {
        if (!(await isFree({ protocol: port.protocol, address, port: port.hostPort }))) taken.push(port);
      }
    }
    return taken;
  }
}

function isIn(list: readonly PublishedPort[], port: PublishedPort): boolean {
  return list.some((one) => one.hostPort === port.hostPort && JSON.stringify(one) === JSON.stringify(port));
}
