/**
 * Networks of guests with the kernel's own links, on two hosts in namespaces of this machine. Compares their speed with the
 * same links made by hand, without firewall tables, and measures a host with many networks and rules.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { type HostNetwork, type HostNetworks, NO_NETWORKS } from '@n3x/core/ports/networks';
import { until } from '../e2e/until.ts';
import { switched, type TestGuest, TestHost } from '../hosts/networks/test-host.ts';
import type { Figure } from './figure.ts';
import { treeCpuMs } from './process-cpu.ts';
import { median, round } from './statistics.ts';

const ROUNDS = 15;
const SECONDS = 1;
/** Both ends on one core. Otherwise the result depends on where the kernel puts them. */
const PINNED = ['--affinity', '0,0'];
const PINGS = 2_000;
const PATIENCE_MS = 120_000;
const NETWORKS = 200;
const RULES = 2_000;
const REST_MS = 30_000;
const MTU = 1_430;
/** How often n3xd looks at everything. */
const LOOK_MS = 10_000;

const LAN: HostNetwork = {
  name: 'lan',
  createdIndex: 1,
  carrier: { kind: 'vxlan', id: 42 } as const,
  mtu: MTU,
  dns: [],
  subnets: ['10.7.0.0/24'],
  own: [],
  gateways: ['10.7.0.1/24'],
  guests: [],
};

/** Megabits per second from one guest to another. */
async function throughput(from: TestGuest, to: TestGuest, address: string): Promise<number> {
  const server = to.run('iperf3', '--server', '--one-off', '--json');
  let bits = 0;
  // Until the server listens, the client fails.
  await until('iperf3 has measured', PATIENCE_MS, async () => {
    const { stdout } = await from.run('iperf3', '--client', address, '--time', String(SECONDS), '--json', ...PINNED);
    bits = JSON.parse(stdout).end.sum_received?.bits_per_second ?? 0;
    return bits > 0;
  });
  await server;
  return bits / 1e6;
}

/** Microseconds to a guest and back. */
async function roundTrip(from: TestGuest, address: string): Promise<number> {
  const text = await from.must('ping', '-q', '-f', '-c', String(PINGS), address);
  return Number(/ = [\d.]+\/([\d.]+)\//.exec(text)?.[1]) * 1_000;
}

/** Two hosts with the links of a network, made by hand. */
async function connectByHand(host: TestHost, peer: TestHost, guests: readonly TestGuest[]): Promise<void> {
  const commands = [
    `link add name hand mtu ${MTU} type bridge`,
    `link add name far mtu ${MTU} type vxlan id 42 dstport 4789 local ${host.address} remote ${peer.address}`,
    'link set far master hand up',
    'link set hand up',
    ...guests.map(({ link }) => `link set ${link.tap} mtu ${MTU} master hand up`),
  ];
  for (const command of commands) await host.must('ip', ...command.split(' '));
}

const hosts: TestHost[] = [];

async function started(number: number): Promise<TestHost> {
  const host = await TestHost.start(number, LOOK_MS);
  hosts.push(host);
  return host;
}

/** Ends all hosts. Their name servers would go on otherwise. */
async function stopAll(): Promise<void> {
  for (const host of hosts.splice(0)) await host.stop();
}

/** Speed of n3x' links, and of the same made by hand. */
async function speeds(): Promise<Figure[]> {
  const one = await started(1);
  const two = await started(2);
  const three = await started(3);
  const four = await started(4);
  const pairs = [];
  for (const [here, there] of [
    [one, two],
    [three, four],
  ] as const) {
    const guests = [
      await here.guest(2, ['10.7.0.2'], '10.7.0.1'),
      await here.guest(3, ['10.7.0.3'], '10.7.0.1'),
      await there.guest(4, ['10.7.0.4'], '10.7.0.1'),
    ] as const;
    for (const guest of guests) await guest.must('ip', 'link', 'set', 'eth0', 'mtu', String(MTU));
    pairs.push(guests);
  }
  const [ours, theirs] = pairs;
  if (ours === undefined || theirs === undefined) throw new Error('there are no guests');
  const of = (host: TestHost, peer: TestHost, guests: readonly TestGuest[]): HostNetworks => ({
    networks: [{ ...LAN, guests: guests.map(({ link }) => link) }],
    local: host.address,
    peers: [peer.address],
    ports: [],
    names: [],
  });
  one.keep(of(one, two, ours.slice(0, 2)));
  two.keep(of(two, one, ours.slice(2)));
  await connectByHand(three, four, theirs.slice(0, 2));
  await connectByHand(four, three, theirs.slice(2));
  const figures: Figure[] = [];
  for (const [where, address] of [
    ['on one host', '10.7.0.3'],
    ['across two hosts', '10.7.0.4'],
  ] as const) {
    const at = address === '10.7.0.3' ? 1 : 2;
    const speed: [number[], number[]] = [[], []];
    const delay: [number[], number[]] = [[], []];
    // Alternate, so that other work on the machine affects both.
    for (let round = 0; round < ROUNDS; round++) {
      for (const [side, guests] of [ours, theirs].entries()) {
        await until(`a guest reaches ${address}`, PATIENCE_MS, () => guests[0].reaches(address));
        speed[side]?.push(await throughput(guests[0], guests[at], address));
        delay[side]?.push(await roundTrip(guests[0], address));
      }
    }
    const [mbits, byHand] = speed.map(median) as [number, number];
    const [there, thereByHand] = delay.map(median) as [number, number];
    figures.push(
      { name: `TCP ${where}`, value: round(mbits, 0), unit: 'Mb/s' },
      { name: `TCP ${where}, by hand`, value: round(byHand, 0), unit: 'Mb/s' },
      { name: `TCP ${where}, ratio`, value: round(mbits / byHand, 2), unit: '', aim: 'at least 0.95' },
      { name: `ping ${where}`, value: round(there), unit: 'µs' },
      { name: `ping ${where}, by hand`, value: round(thereByHand), unit: 'µs' },
    );
  }
  await stopAll();
  return figures;
}

/** Many networks and rules on one host. */
async function scale(): Promise<Figure[]> {
  const host = await started(1);
  const allowed = (network: number) =>
    Array.from({ length: RULES / NETWORKS }, (_, rule) => ({
      from: [`10.${network}.0.${rule + 10}`],
      to: [`10.${network}.0.${rule + 30}`],
      ports: [{ protocol: 'tcp', first: 80 + rule, last: 80 + rule } as const],
    }));
  const networks = Array.from({ length: NETWORKS }, (_, at): HostNetwork => {
    const number = at + 1;
    return {
      name: `net${number}`,
      createdIndex: number,
      carrier: { kind: 'vxlan', id: number } as const,
      mtu: MTU,
      dns: [],
      guests: [],
      subnets: [`10.${number}.0.0/24`],
      own: [],
      gateways: [`10.${number}.0.1/24`],
      allowed: allowed(number),
    };
  });
  const wanted = { networks, local: host.address, peers: ['192.0.2.2'], ports: [], names: [] };
  const took = async (order: HostNetworks): Promise<number> => {
    const began = performance.now();
    host.keep(order);
    await host.has(Object.fromEntries(order.networks.map(({ name }) => [name, ''])));
    return performance.now() - began;
  };
  const madeMs = await took(wanted);
  const before = treeCpuMs(Number(host.pid));
  await new Promise((resolve) => setTimeout(resolve, REST_MS));
  const restMs = treeCpuMs(Number(host.pid)) - before;
  const removedMs = await took(NO_NETWORKS);
  const what = `${NETWORKS} networks with ${RULES} rules`;
  return [
    { name: `${what}, until the host has them`, value: round(madeMs / 1_000), unit: 's' },
    { name: `${what}, share of a core at rest`, value: round((restMs / REST_MS) * 100), unit: '%' },
    { name: `${what}, until they are gone`, value: round(removedMs / 1_000), unit: 's' },
  ];
}

/** Runs the measurements in a separate network. */
export async function benchNetworks(): Promise<Figure[]> {
  const child = fork(fileURLToPath(import.meta.url), [], {
    execPath: '/usr/bin/env',
    execArgv: ['unshare', '--net', process.execPath, '--no-warnings'],
  });
  const [figures] = await Promise.race([once(child, 'message'), once(child, 'exit')]);
  if (!Array.isArray(figures)) throw new Error('the measurements ended early');
  return figures;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  await switched('link', 'add', 'switch', 'type', 'bridge');
  await switched('link', 'set', 'switch', 'up');
  const figures: Figure[] = [];
  try {
    figures.push(...(await speeds()), ...(await scale()));
  } finally {
    await stopAll();
  }
  process.send?.(figures, () => process.exit());
}
