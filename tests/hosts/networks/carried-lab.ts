/**
 * Three hosts on a LAN, with a firewall like that of NixOS, and guests behind real taps. n3xd's own code learns on n1 where
 * the taps lead, and connects the guests that move away.
 */
import { fork } from 'node:child_process';
import { on, once } from 'node:events';
import { chmod, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setupOf } from '@n3x/core/host/needs/attachments';
import { connectionsOf } from '@n3x/core/host/needs/connections';
import { lacksOf, type Site } from '@n3x/core/host/needs/lacks';
import { hostNetworks } from '@n3x/core/host/networks/host-networks';
import type { Command } from '@n3x/core/machine/command';
import { SampleCluster, sampleFacts, sampleSettings } from '@n3x/core/machine/sample';
import type { Vm } from '@n3x/core/model/vm/vm';
import type { Connections } from '@n3x/core/ports/needs';
import type { Test } from 'tap';
import { until } from '../../e2e/until.ts';
import type { Findings, Orders } from './carried-child.ts';
import { Place, switched } from './test-host.ts';

const PATIENCE_MS = 60_000;
const IDS = [1, 2, 3];
/** The LAN's router, and a public address that it has too. Both answer `router`. */
export const ROUTER = '192.168.1.254';
export const INTERNET = '203.0.113.9';

/** A guest of microvm.nix. `network` has the commands of `ip` that set its `eth0` up. */
export interface Guest {
  readonly name: string;
  readonly tap: string;
  readonly mac: string;
  readonly addresses: readonly string[];
  readonly network: readonly string[];
}

/** NixOS's table for nftables with port 80 open, and with the lines that `nix/module.nix` adds. */
const FIREWALL = `table inet nixos-fw {
  chain rpfilter {
    type filter hook prerouting priority mangle + 10; policy drop;
    meta nfproto ipv4 udp sport . udp dport { 67 . 68, 68 . 67 } accept
    fib saddr . mark . iif oif exists accept
    iifname "n3-br*" fib daddr type != local accept
    iifname "n3-br*" meta nfproto ipv6 accept
  }
  chain input-allow {
    tcp dport 80 accept
    icmp type echo-request accept
    icmpv6 type != { nd-redirect, 139 } accept
    iifname "n3-br*" meta l4proto { tcp, udp } th dport 53 accept
    iifname "n3-br*" udp dport 67 accept
    meta mark 0x6e3378 accept
  }
  chain input {
    type filter hook input priority filter; policy drop;
    iifname "lo" accept
    icmpv6 type echo-reply accept
    ct state vmap { invalid : drop, established : accept, related : accept, new : jump input-allow, untracked : jump input-allow }
  }
}`;

/** What `networking.firewall.filterForward` adds to that table, with the rules of its admin and of modules. */
export function filterForward(...rules: string[]): string {
  return `table inet nixos-fw {
    chain forward-allow {
      icmpv6 type != { router-renumbering, 139 } accept
      ct status dnat accept
      ${rules.join('\n')}
    }
    chain forward {
      type filter hook forward priority filter; policy drop;
      ct state vmap { invalid : drop, established : accept, related : accept, new : jump forward-allow, untracked : jump forward-allow }
    }
  }`;
}

export function soon(what: string, holds: () => Promise<boolean> | boolean): Promise<boolean> {
  return until(what, PATIENCE_MS, async () => await holds());
}

/** Waits until the machine or guest `name` answers at an address. */
export async function answers(t: Test, from: Place, address: string, name: string): Promise<void> {
  const what = `${name} answers at ${address}`;
  t.ok(await soon(what, async () => (await from.ask(address, 80)) === name), what);
}

/** Waits until a ping is answered. */
export async function pings(t: Test, from: Place, address: string): Promise<void> {
  const what = `${address} answers a ping`;
  t.ok(await soon(what, () => from.reaches(address)), what);
}

export async function sysctl(place: Place, ...settings: string[]): Promise<void> {
  await place.must('busybox', 'sysctl', '-w', ...settings);
}

/** Does what `networking.nat` does, for the packets that `match`. */
export async function addNat(host: Place, match: string): Promise<void> {
  await sysctl(host, 'net.ipv4.conf.all.forwarding=1', 'net.ipv4.conf.default.forwarding=1');
  await host.must(
    'nft',
    `table ip nixos-nat { chain post { type nat hook postrouting priority srcnat; ${match} masquerade; }; }`,
  );
}

type End = readonly [place: Place, link: string];

export class CarriedLab {
  readonly #cluster = new SampleCluster();
  readonly #directory: string;
  readonly #hosts = new Map<number, Place>();
  /** The machines without n3x. */
  readonly #others: Place[] = [];
  readonly #guests = new Map<Guest, Place>();
  #wires = 0;

  private constructor(directory: string) {
    this.#directory = directory;
  }

  /** The lab ends with the test. With `hasNetfilter`, the hosts' firewalls also get what only crosses a bridge. */
  static async start(t: Test, { hasNetfilter = false } = {}): Promise<CarriedLab> {
    const lab = new CarriedLab(await mkdtemp('/run/n3x-carried-'));
    t.teardown(() => lab.#stop());
    // The name server is another user.
    await chmod(lab.#directory, 0o755);
    const router = await lab.machine('router');
    await lab.#plug(router, 254);
    await router.ip(`address add ${INTERNET}/32 dev lo`);
    for (const name of ['n2', 'n3']) lab.#cluster.join(name);
    lab.#cluster.members(IDS);
    await Promise.all(IDS.map((id) => lab.#startHost(id, hasNetfilter)));
    return lab;
  }

  get router(): Place {
    const [router] = this.#others;
    if (router === undefined) throw new Error('there is no router');
    return router;
  }

  host(id: number): Place {
    const host = this.#hosts.get(id);
    if (host === undefined) throw new Error(`there is no host ${id}`);
    return host;
  }

  /** A machine without links, which answers with its name. */
  async machine(name: string): Promise<Place> {
    const place = await Place.alone();
    this.#others.push(place);
    await place.ip('link set lo up');
    await sysctl(place, 'net.ipv6.conf.default.accept_dad=0');
    await place.serve(80, name);
    return place;
  }

  /** Joins two places with a program, as a VMM does with a `tap` and a VPN with a `tun`. */
  async wire(mode: 'tap' | 'tun', ...ends: [End, End]): Promise<void> {
    const socket = join(this.#directory, `wire${this.#wires++}`);
    for (const [at, [place, link]] of ends.entries()) {
      await place.ip(`tuntap add ${link} mode ${mode}`, `link set ${link} up`);
      // Sockets of type 5 keep the packets apart.
      const other = at === 0 ? `UNIX-LISTEN:${socket},type=5` : `UNIX-CONNECT:${socket},type=5,forever,interval=0.05`;
      place.start('socat', other, `TUN,tun-type=${mode},tun-name=${link},iff-no-pi,iff-up`);
    }
    for (const [place, link] of ends)
      await soon(`${link} has a carrier`, async () => / state UP /.test(await place.must('ip', 'link', 'show', link)));
  }

  /** Starts a guest on n1, which connects its tap with these commands of `ip`. */
  async create(guest: Guest, ...commands: string[]): Promise<Place> {
    const { name, tap, mac, addresses } = guest;
    this.#cluster.create(name, { source: { kind: 'flake', ref: 'github:acme/vms', attribute: name }, failover: 'off' });
    this.#cluster.assign(name, 1);
    const { uid, assignment, generation, status: before } = this.#vm(guest);
    const evaluated = {
      vcpu: 1,
      memoryMib: 512,
      places: [],
      taps: [{ name: tap, mac }],
      guest: { addresses: [...addresses] },
    };
    const status = {
      ...before,
      phase: 'running' as const,
      reason: '',
      pid: 7,
      observedGeneration: generation,
      evaluated,
    };
    this.#apply({ type: 'vmReport', hostId: 1, reports: [{ name, uid, epoch: assignment?.epoch ?? 0, status }] });
    const place = await this.#boot(guest, 1);
    await this.host(1).ip(...commands);
    const setup = setupOf(this.#vm(guest), 1, (await this.#look(1)).found, () => true);
    if (setup === undefined) throw new Error(`the tap ${tap} leads nowhere`);
    this.#apply({ type: 'vmSetupSeen', hostId: 1, name, uid, setup });
    return place;
  }

  /** Gives a guest a `tap-up` on n1. */
  async writeTapUp({ name }: Guest, script: string): Promise<void> {
    const folder = join(this.#directory, 'n1', name, 'current/bin');
    await mkdir(folder, { recursive: true });
    await writeFile(join(folder, 'tap-up'), script);
  }

  /** What a host lacks for a guest. */
  async lacks(guest: Guest, hostId: number): Promise<string[]> {
    return lacksOf(await this.#look(hostId), this.#vm(guest)).map(({ why }) => why);
  }

  /** Ends a guest on n1, and starts it on another host. As in n3xd, its tap comes after the links of its network. */
  async move(guest: Guest, targetId: number): Promise<Place> {
    const lacks = await this.lacks(guest, targetId);
    if (lacks.length > 0) throw new Error(`n${targetId} ${lacks.join(', ')}`);
    const { name, uid, assignment } = this.#vm(guest);
    const epoch = assignment?.epoch ?? 0;
    this.#apply({ type: 'vmMove', name, uid, epoch, cause: 'migrate', targetId });
    const { index } = this.#cluster.state;
    this.#apply({ type: 'vmMoveBuilt', hostId: targetId, name, uid, index });
    this.#guests.get(guest)?.end();
    await this.host(1).ip(`link delete ${guest.tap}`);
    this.#apply({ type: 'vmRemoved', hostId: 1, name, uid, epoch, moveIndex: index });
    await this.#connect(IDS);
    const place = await this.#boot(guest, targetId);
    await this.#connect([targetId]);
    return place;
  }

  /** Cuts n1 off. The host with the lowest id that has a guest stands in. */
  async loseOrigin(): Promise<void> {
    await switched('link', 'set', 'port1', 'down');
    this.#apply({ type: 'hostReachable', hostId: 1, reachable: false });
    // A stand-in announces itself only for some seconds, so it comes last.
    await this.#connect([3, 2]);
  }

  #apply(command: Command): void {
    const result = this.#cluster.apply(command);
    if (!result.ok) throw new Error(`${command.type}: ${result.error.message}`);
  }

  #vm({ name }: Guest): Vm {
    const vm = this.#cluster.state.vm(name);
    if (vm === undefined) throw new Error(`there is no VM ${name}`);
    return vm;
  }

  async #plug(place: Place, number: number): Promise<void> {
    await switched(...`link add port${number} up master switch type veth peer name eth0 netns ${place.pid}`.split(' '));
    await place.ip(
      'link set eth0 up',
      `address add 192.168.1.${number}/24 dev eth0`,
      `address add fd01::${number}/64 dev eth0 nodad`,
    );
  }

  async #startHost(id: number, hasNetfilter: boolean): Promise<void> {
    const directory = join(this.#directory, `n${id}`);
    await mkdir(directory);
    const host = new Place(
      fork(join(import.meta.dirname, 'carried-child.ts'), [`n${id}`, directory], {
        execPath: '/usr/bin/env',
        execArgv: ['unshare', '--net', process.execPath, '--no-warnings'],
      }),
    );
    this.#hosts.set(id, host);
    await once(host.process, 'message');
    await sysctl(
      host,
      ...['iptables', 'ip6tables'].map((one) => `net.bridge.bridge-nf-call-${one}=${Number(hasNetfilter)}`),
      // systemd's default.
      ...['all', 'default'].map((one) => `net.ipv4.conf.${one}.rp_filter=2`),
      'net.ipv4.conf.all.forwarding=0',
      'net.ipv6.conf.default.accept_dad=0',
    );
    await this.#plug(host, id);
    await host.ip('link set lo up', `route add default via ${ROUTER}`);
    await host.must('nft', FIREWALL);
    await host.serve(80, `n${id}`);
    this.#apply({ type: 'hostReachable', hostId: id, reachable: true });
    await this.#look(id);
  }

  async #boot(guest: Guest, hostId: number): Promise<Place> {
    const place = await this.machine(guest.name);
    this.#guests.set(guest, place);
    await this.wire('tap', [this.host(hostId), guest.tap], [place, 'eth0']);
    // So a guest never finds a gateway's new MAC by itself.
    await sysctl(place, ...['ipv4', 'ipv6'].map((one) => `net.${one}.neigh.eth0.base_reachable_time_ms=3600000`));
    await place.ip(`link set eth0 address ${guest.mac}`, ...guest.network);
    return place;
  }

  /** Lets a host look at itself and report, after it has set these connections up. */
  async #look(hostId: number, connections?: Connections): Promise<Site> {
    const { state } = this.#cluster;
    const guests = [...this.#guests.keys()];
    const orders: Orders = {
      needs: {
        tokens: [],
        paths: [],
        units: guests.map(({ name, tap }) => ({ vm: name, taps: [tap] })),
        watchesLinks: true,
        neighbours: guests.flatMap(({ mac, addresses }) => [mac, ...addresses]),
        ...(connections && { connections }),
      },
      networks: hostNetworks(state, hostId),
    };
    const child = this.host(hostId).process;
    child.send(orders);
    for await (const [findings] of on(child, 'message', { close: ['exit'] })) {
      const { found, facts }: Findings = findings;
      if (found === undefined) break;
      const problems = [...Object.values(found.problems), ...(facts?.networkProblems ?? []).map((one) => one.message)];
      if (problems.length > 0) throw new Error(`n${hostId}: ${problems.join(', ')}`);
      const addresses = [`/ip4/192.168.1.${hostId}/tcp/7420`];
      const own = sampleFacts(facts?.listeners && { listeners: facts.listeners });
      this.#apply({ type: 'hostReport', hostId, addresses, settings: sampleSettings(), facts: own });
      return { state, hostId, found };
    }
    throw new Error(`n${hostId} has found nothing`);
  }

  async #connect(ids: readonly number[]): Promise<void> {
    for (const id of ids) await this.#look(id, connectionsOf(await this.#look(id)));
  }

  async #stop(): Promise<void> {
    for (const number of [...IDS, 254]) await switched('link', 'delete', `port${number}`);
    const ends = [...this.#hosts.values()].map(({ process }) => once(process, 'exit'));
    for (const { process } of this.#hosts.values()) process.disconnect();
    for (const place of this.#others) place.end();
    await Promise.all(ends);
    await rm(this.#directory, { recursive: true, force: true });
  }
}
