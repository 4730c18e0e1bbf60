/**
 * Tries `services.n3x.hostNetwork` on two machines, with the files from `nix/host-network` and a real systemd-networkd.
 * `cluster` and `storage` are VLANs on the lab's second switch. `external` is a separate card with DHCP.
 */
import assert from 'node:assert/strict';
import { describeError } from '@n3x/core/base/errors';
import { until } from '../../e2e/until.ts';
import type { Host } from '../host.ts';
import { type Files, NETWORK_FILE } from '../host-root.ts';
import { LAB_ADDRESS, Lab } from '../lab.ts';
import { STATE_DIRECTORY } from '../microvm-units.ts';
import { n3xdConfiguration } from '../n3xd-unit.ts';
import { must } from '../run-command.ts';
import { filesOf, planned, tableOf } from './network-plan.ts';
import { CARDS, JUMBO, plug, setSwitchMtu } from './switch.ts';

const SLOW = { timeoutMs: 400_000 };
/** Random bytes in the volume. */
const DATA_KIB = 8192;

interface Pair {
  readonly lab: Lab;
  readonly n1: Host;
  readonly n2: Host;
}

function say(text: string): void {
  process.stdout.write(`${text}\n`);
}

const shell = async (host: Host, script: string): Promise<string> =>
  (await host.must(['sh', '-ec', script], SLOW)).trim();
const ping = (host: Host, address: string): Promise<unknown> =>
  until(`${host.name} reaches ${address}`, SLOW.timeoutMs, () => shell(host, `ping -c 1 -W 2 ${address}`));
const online = (host: Host): Promise<string> => shell(host, '/lib/systemd/systemd-networkd-wait-online --timeout=300');

async function filesFor(
  number: number,
  { profile = 'bonding-vlans', cluster = 10, storage = 20 } = {},
): Promise<Files> {
  const interfaces = {
    cluster: { vlan: cluster, address: `10.77.10.${number}/24` },
    storage: { vlan: storage, address: `10.77.20.${number}/24`, mtu: JUMBO },
    external: { link: 'host0', dhcp: true },
  };
  const [plan] = await planned([{ profile, links: profile === 'vlans' ? [CARDS[0]] : CARDS, interfaces }]);
  assert(plan !== undefined);
  // networkd ignores an empty file.
  return { [NETWORK_FILE]: '', ...filesOf(plan), ...n3xdConfiguration(`n${number}`, tableOf(plan)) };
}

async function comeOnline({ lab, n1 }: Pair): Promise<string> {
  const server = ['--conf-file=/dev/null', '--port=0', '--interface=lab', '--leasefile-ro', '--pid-file', '--no-ping'];
  // Among the lab's processes, so that it ends with them.
  await must([...lab.enter(), '--pid', '--mount', 'dnsmasq', ...server, '--dhcp-range=10.77.0.100,10.77.0.199']);
  await Promise.all(lab.hosts.flatMap((host) => [online(host), host.answers()]));
  const route = await shell(n1, 'ip route show default');
  assert(route.startsWith(`default via ${LAB_ADDRESS} dev host0`), route);
  assert.equal(
    await shell(n1, 'cd /sys/class/net; echo $(cat cluster/mtu storage/mtu eth3/mtu)'),
    `1500 ${JUMBO} ${JUMBO}`,
  );
  return 'both hosts are online, with their default route from DHCP';
}

async function wrongVlan({ n1, n2 }: Pair): Promise<string> {
  await shell(n1, 'n3xctl cluster init --timeout 120s');
  await ping(n2, '10.77.20.1');
  const { token } = await n1.json<{ token: string }>(['token', 'create'], SLOW);
  const { code, stderr } = await n2.ctl(['cluster', 'join', token, '--timeout', '60s'], SLOW);
  assert.notEqual(code, 0, 'n2 has joined from the wrong VLAN');
  assert.match(stderr, /10\.77\.10\.1/);
  return `from a wrong VLAN n2 cannot join, although storage works: ${stderr.trim()}`;
}

async function join({ n1, n2 }: Pair): Promise<string> {
  await n2.write(await filesFor(2));
  await n2.reboot();
  await Promise.all([online(n2), n2.answers()]);
  await ping(n2, '10.77.10.1');
  const { token } = await n1.json<{ token: string }>(['token', 'create'], SLOW);
  await n2.must(['n3xctl', 'cluster', 'join', token, '--timeout', '120s'], SLOW);
  await until('both hosts announce only their cluster addresses', SLOW.timeoutMs, async () => {
    const { items } = await n2.ask<{ items: { addresses: string[] }[] }>('/v1/hosts');
    return items.flatMap(({ addresses }) => addresses).join() === '/ip4/10.77.10.1/tcp/7420,/ip4/10.77.10.2/tcp/7420';
  });
  return 'with the right VLAN on a bond it joins, and both announce only their cluster addresses';
}

/** Fails unless the hosts have the same TCP connections after `fault`, and n2 can read from the leader. */
async function staysConnected({ n1, n2 }: Pair, fault: () => Promise<void>): Promise<void> {
  const connections = () => shell(n1, `ss -Htn state established dst 10.77.10.2 | awk '{ print $3, $4 }' | sort`);
  const before = await connections();
  assert.notEqual(before, '');
  await fault();
  await ping(n2, '10.77.10.1');
  assert.equal((await n2.ask<{ stale: boolean }>('/v1/hosts')).stale, false);
  assert.equal(await connections(), before, 'the hosts had to connect again');
}

async function loseLinks(pair: Pair): Promise<string> {
  const { lab, n1, n2 } = pair;
  const results: string[] = [];
  for (const host of [n1, n2]) {
    const active = () => shell(host, 'cat /sys/class/net/trunk/bonding/active_slave');
    const card = await active();
    await staysConnected(pair, async () => {
      await shell(
        n2,
        ': >/run/pings; ping -c 100 -i 0.1 10.77.10.1 >/run/pings 2>&1 & until grep -q ttl /run/pings; do sleep 0.1; done',
      );
      await plug(lab.place, host.name, card, false);
      await until('the bond takes its other link', SLOW.timeoutMs, async () => ![card, ''].includes(await active()));
      const received = await shell(n2, 'until grep -o "[0-9]* received" /run/pings; do sleep 1; done');
      results.push(`${host.name} without ${card}: ${received}`);
    });
    await plug(lab.place, host.name, card, true);
  }
  return `each bond loses its active link, and the connection stays. Of 100 pings, 10 a second: ${results.join(', ')}`;
}

async function restartNetworkd(pair: Pair): Promise<string> {
  await staysConnected(pair, async () => {
    await shell(pair.n1, 'systemctl restart systemd-networkd');
    await online(pair.n1);
  });
  return 'networkd restarts, and the connection stays';
}

async function volumeOf(host: Host): Promise<{ uid: string; state: string }> {
  const [volume] = (await host.ask<{ items: { uid: string; state: string }[] }>('/v1/volumes')).items;
  assert(volume !== undefined, 'there is no volume');
  return volume;
}

/** The path of the only image on a host, for its shell. */
const IMAGE = `"$(find ${STATE_DIRECTORY}/.volumes -type f -name '*.img')"`;

/** A volume needs a VM to be created. That VM need not boot. */
async function makeVolume({ n1 }: Pair): Promise<string> {
  await shell(
    n1,
    'n3xctl vm create db --host n1 --memory 96M --volume data:16M:/data --stop-timeout 1s --timeout 120s',
  );
  await until('the volume is created', SLOW.timeoutMs, async () => (await volumeOf(n1)).state !== 'planned');
  await shell(n1, 'n3xctl vm delete db --keep-volumes --yes --wait --timeout 300s');
  await shell(n1, `head -c ${DATA_KIB}K /dev/urandom | dd of=${IMAGE} bs=1M seek=4 conv=notrunc`);
  return `n1 has a volume with ${DATA_KIB} KiB of random data`;
}

/** Moves the volume. Checks its data, the kernel's byte counts of both VLANs, and the target's log. */
async function move(from: Host, to: Host, over: 'cluster' | 'storage', logged: RegExp): Promise<string> {
  const kib = async (link: string) => Number(await to.read(`sys/class/net/${link}/statistics/rx_bytes`)) >> 10;
  const other = over === 'cluster' ? 'storage' : 'cluster';
  const digest = await shell(from, `sha256sum <${IMAGE}`);
  const overBefore = await kib(over);
  const otherBefore = await kib(other);
  await shell(from, `n3xctl volume move ${(await volumeOf(from)).uid} --to ${to.name} --wait --timeout 300s`);
  const most = (await kib(over)) - overBefore;
  const rest = (await kib(other)) - otherBefore;
  const line = await shell(to, `journalctl -u n3xd -o cat | grep 'transport.storage.*Used' | tail -n 1`);
  const result = `${most} KiB over ${over}, ${rest} KiB over ${other}\n  ${line}`;
  assert(most >= DATA_KIB && rest < DATA_KIB / 4 && logged.test(line), result);
  await until('the data is the same', SLOW.timeoutMs, async () => (await shell(to, `sha256sum <${IMAGE}`)) === digest);
  return result;
}

async function copy({ n1, n2 }: Pair): Promise<string> {
  return `the volume moves: ${await move(n1, n2, 'storage', /storageUsed/)}`;
}

async function copyWithoutJumbo({ lab, n1, n2 }: Pair): Promise<string> {
  await setSwitchMtu(lab.place, ['n1', 'n2'], 1500);
  const result = await move(n2, n1, 'cluster', /check the MTU/);
  await setSwitchMtu(lab.place, ['n1', 'n2'], JUMBO);
  return `with a switch that drops jumbo frames: ${result}`;
}

async function copyWithWrongVlan({ n1, n2 }: Pair): Promise<string> {
  await n2.write(await filesFor(2, { storage: 21 }));
  await shell(n2, 'ip link delete storage; systemctl restart systemd-networkd');
  await until('n2 has the VLAN', SLOW.timeoutMs, () => shell(n2, 'ip address show storage | grep 10.77.20.2/'));
  return `with a wrong storage VLAN: ${await move(n1, n2, 'cluster', /cannot be reached/)}`;
}

const STEPS = [
  ...[comeOnline, wrongVlan, join, loseLinks, restartNetworkd],
  ...[makeVolume, copy, copyWithoutJumbo, copyWithWrongVlan],
];

/** Brings two machines up and takes them through all steps. False when one fails. `isKept` keeps the lab's files. */
export async function runHostNetworks(isKept: boolean): Promise<boolean> {
  const beganMs = performance.now();
  const files = { n1: await filesFor(1), n2: await filesFor(2, { profile: 'vlans', cluster: 11 }) };
  const lab = await Lab.start({ kind: 'machine', hosts: 2, hasSwitch: true, files, say });
  process.once('SIGTERM', () => {
    void lab.destroy(isKept).then(() => process.exit(1));
  });
  try {
    for (const step of STEPS) {
      const result = await step({ lab, n1: lab.host('n1'), n2: lab.host('n2') });
      say(`${((performance.now() - beganMs) / 1000).toFixed(0)} s: ${result}`);
    }
    return true;
  } catch (error) {
    say(`FAILED: ${describeError(error)}`);
    const look = 'ip -br address; journalctl -u n3xd -u systemd-networkd -n 30 -o cat';
    for (const host of lab.hosts) say(`${host.name}:\n${await shell(host, look).catch(describeError)}`);
    return false;
  } finally {
    await lab.destroy(isKept);
  }
}
