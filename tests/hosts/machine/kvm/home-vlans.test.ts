/**
 * Guests on two VLANs of the home network. n1 has a plain bridge, and n2 one that filters VLANs. The router is dnsmasq in a
 * network namespace of n1, because the lab's own kernel may lack VLANs. It routes nothing.
 */
import { readFile } from 'node:fs/promises';
import t from 'tap';
import { until } from '../../../e2e/until.ts';
import { COMMAND_MS, KvmCluster } from './cluster.ts';
import { guestImage } from './image.ts';
import { KVM_CPU } from './nesting.ts';
import { Shell, SLOW_MS } from './shell.ts';

const VLANS = { iot: 20, lab: 30 } as const;
const timeout = COMMAND_MS;
t.setTimeout(5 * timeout);
const cluster = await KvmCluster.start([KVM_CPU, KVM_CPU]);
const { lab } = cluster;
t.teardown(() => lab.destroy());
await cluster.form();
const on = (host: string, script: string) => lab.host(host).must(['sh', '-ec', script], { timeoutMs: SLOW_MS });

await on(
  'n1',
  `ip netns add router; ip link add router address fe:ff:ff:ff:ff:fe master br0 up type veth peer name wan netns router
  ip -n router link set wan up
  for vlan in 20 30; do
    ip -n router link add link wan name wan.$vlan up type vlan id $vlan
    ip -n router address add 10.77.$vlan.1/24 dev wan.$vlan
  done
  systemd-run --property=NetworkNamespacePath=/run/netns/router dnsmasq --no-daemon --conf-file=/dev/null --port=0 \\
    --user=root --leasefile-ro --no-ping --dhcp-sequential-ip --dhcp-range=10.77.20.100,10.77.20.150 --dhcp-range=10.77.30.100,10.77.30.150`,
);
await on('n2', 'ip link set br0 type bridge vlan_filtering 1; bridge vlan add dev host0 vid 20');

/** Logs into a guest from the router. Each later answer comes through this one connection. */
async function login(address: string): Promise<Shell> {
  const options = '-T -F none -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o ConnectionAttempts=60';
  const ssh = `ip netns exec router ssh ${options} -i /etc/guest-key root@${address} sh`;
  return new Shell(await lab.host('n1').enter(['sh', '-c', `exec ${ssh}`]));
}

await t.test('a host whose bridge lacks a VLAN says so, and its advice works', { timeout }, async (t) => {
  const create = (name: keyof typeof VLANS) =>
    cluster.ctl(`network create ${name} --bridge br0 --vlan ${VLANS[name]} --dhcp external --wait`);
  await create('iot');
  await t.rejects(create('lab'), { message: /accepted, but not confirmed for network lab on n2 .*lacks VLAN 30/ });
  const [, advice = ''] = await cluster.shows(
    'host show n2',
    /network lab does not fully work.*lacks VLAN 30: run `(.*)`/,
  );
  t.match(
    await cluster.ctl(`vm create x --net lab --memory 128M --ssh-key ${cluster.key}.pub --dry-run -o wide`),
    /n2 .*lacks VLAN 30/,
  );
  await on('n2', advice);
  await cluster.shows('host show n2', /^(?!.*lacks VLAN)/s);
  t.match(await cluster.ctl('network check lab'), /n2/);
});

await t.test(
  'each guest gets the address of its VLAN, and keeps it across a live migration',
  { timeout },
  async (t) => {
    const { outside: disk } = await guestImage(lab);
    await lab.host('n1').write({ 'etc/guest-key': await readFile(cluster.key, 'utf8') });
    await on('n1', 'chmod 600 /etc/guest-key');
    await cluster.ctl('host set n1 --label first=yes');
    await cluster.ctl(`image create tiny ${disk}`);
    const guests = [];
    for (const [name, vlan] of Object.entries(VLANS)) {
      const ready = '--ready console:n3x-guest-ready --ready-timeout 20m --prefer first=yes:1000 --wait';
      const machine = '--image tiny --firmware bios --disk 256M --memory 192M';
      await cluster.ctl(`vm create ${name} ${machine} --net ${name} --ssh-key ${cluster.key}.pub ${ready}`);
      const address = `10.77.${vlan}.100`;
      await cluster.shows('vm list', new RegExp(`^${name} .*${address}`, 'm'));
      guests.push({
        name,
        address,
        other: `10.77.${50 - vlan}.100`,
        router: `10.77.${vlan}.1`,
        shell: await login(address),
      });
    }
    for (const host of ['n1', 'n2']) {
      for (const { name } of guests) {
        if (host === 'n2') await cluster.ctl(`vm migrate ${name} --live --to n2 --wait`);
        t.equal((await cluster.vm(name)).hostName, host);
      }
      for (const { name, address, other, router, shell } of guests) {
        // ARP needs no route, so only the VLANs can keep the guests apart.
        const hears = (whom: string) =>
          shell.ask(`arping -f -w 10 -I eth0 -s ${address} ${whom} >/dev/null && echo yes || echo no`);
        t.match(await shell.ask('ip -o -4 address show eth0'), `inet ${address}/24`, `${name} on ${host}`);
        await until(`${name} hears its router`, SLOW_MS, async () => (await hears(router)) === 'yes');
        t.same([await hears(other), await hears('10.77.0.1'), await hears('10.77.0.2')], ['no', 'no', 'no']);
        t.equal((await cluster.vm(name)).seenAddresses?.[0]?.leased, address);
      }
    }
    for (const { shell } of guests) await shell.close();
  },
);

await t.test('the bridges are as before once the networks are gone', { timeout }, async (t) => {
  await cluster.ctl('vm delete iot lab --yes --wait');
  for (const name of Object.keys(VLANS)) await cluster.ctl(`network delete ${name} --wait`);
  for (const host of ['n1', 'n2'])
    await t.resolves(
      until(`${host} has no switch`, SLOW_MS, async () => !/n3-s/.test(await on(host, 'ip -brief link'))),
    );
});
