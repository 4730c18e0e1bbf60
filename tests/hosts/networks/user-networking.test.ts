/**
 * A real guest with user networking is not its host. It begins under the last release, whose n3xd also makes the host a
 * router, and keeps running through the upgrade.
 */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { Cluster, N3XD, run } from '../../e2e/cluster.ts';
import { ReleasedBuild } from '../../e2e/released.ts';
import { until } from '../../e2e/until.ts';
import { inOwnNetwork, Place, switched, TestHost } from './test-host.ts';

const HOST = '192.0.2.1';
const NAS = '192.0.2.50';
const DISKS = '10.98.0.2';
const UDP = [process.execPath, join(import.meta.dirname, 'udp.mjs')];
const SLOW = { timeoutMs: 400_000 };
const soon = async (what: string, holds: () => Promise<boolean>) => void (await until(what, 90_000, holds));

await inOwnNetwork(t, import.meta.url, async (t) => {
  const cluster = await Cluster.create(1, 'linux');
  const host = cluster.host(0);
  // The n3xd runs in this machine. Its own driver gets no networks.
  const machine = await TestHost.start(1, 600_000);
  const nas = await Place.behind('nas');
  const disks = await Place.behind('storage');
  await switched('link', 'set', 'lo', 'up');
  t.teardown(async () => {
    await cluster.destroy();
    await Promise.all([machine.stop(), nas.end(), disks.end()]);
  });
  await switched('link', 'set', 'nas', 'master', 'switch');
  await switched('link', 'set', 'storage', 'netns', machine.pid);
  await nas.ip(`address add ${NAS}/24 dev eth0`, 'route add 10.98.0.0/24 via 192.0.2.1');
  await disks.ip(`address add ${DISKS}/24 dev eth0`, 'route add default via 10.98.0.1');
  await machine.ip('address add 10.98.0.1/24 dev storage', 'link set storage up', `route add default via ${NAS}`);
  // QEMU gives its guest IPv6 only through an address of the host.
  await machine.ip('address add fd00::1/64 dev eth0 nodad');
  await machine.must('sysctl', 'net.ipv4.ip_forward=0');
  await Promise.all([
    nas.serve(80, 'nas'),
    disks.serve(80, 'disks'),
    machine.serve(8099, 'host'),
    machine.serve(9420, 'n3x'),
  ]);
  const datagrams = machine.start(...UDP, '8099');

  // Stands for systemd-resolved, which passes the names of VMs to the host's name server.
  const resolver = ['--conf-file=/dev/null', '--no-resolv', '--pid-file', '--bind-interfaces', '--keep-in-foreground'];
  const zones = ['--host-record=example.test,192.0.2.80', '--server=/n3x.internal/10.7.1.1', '--cache-size=0'];
  machine.start('dnsmasq', ...resolver, '--listen-address=127.0.0.53', ...zones);
  const file = (name: string) => join(cluster.directory, name);
  await run('chmod', ['755', cluster.directory]);
  await writeFile(file('resolv.conf'), 'nameserver 127.0.0.53\n');
  await mkdir(file('bin'));
  const inMachine = `mount --bind ${file('resolv.conf')} /etc/resolv.conf && PATH=${file('bin')}:$PATH exec "$@"`;
  host.prefix = ['nsenter', '--net', '--target', machine.pid, 'unshare', '--mount', 'sh', '-c', inMachine, 'sh'];
  host.listen = `addresses = ["/ip4/${HOST}/tcp/7420"]`;
  await host.configure('[network]\nstorage = "storage"\n[overcommit]\nvcpu = 8');
  const released = await ReleasedBuild.unpack('5c191af5', cluster.directory);
  host.program = released.n3xd;
  await host.start();
  await run('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', file('key')]);
  const before = async (line: string) => {
    const { code, stderr } = await released.ctl(host, line.split(' '), SLOW);
    if (code !== 0) throw new Error(`${line}: ${stderr}`);
  };
  await before('cluster init');
  const neighbours = new Map<string, string>();
  for (const [at, project] of ['shop', 'blog'].entries()) {
    await before(`project create ${project}`);
    await before(`network create ${project} --ipv4 10.7.${at + 1}.0/24 --vxlan auto --wait`);
    await before(`vm create ${project}.db --net ${project} --no-ssh --no-start`);
    // A server stands for its guest.
    const address = `10.7.${at + 1}.3`;
    const db = await machine.guest(at + 1, [address], `10.7.${at + 1}.1`);
    const bridge = /dev (\S+)/.exec(await machine.must('ip', 'route', 'get', address))?.[1];
    await machine.ip(`link set ${db.link.tap} name db${at}`, `link set db${at} master ${bridge} up`);
    await db.serve(80, project);
    neighbours.set(project, address);
  }
  const guest = `--memory 256M --ssh-key ${file('key.pub')} --ready http:80 --ready-timeout 6m --stop-timeout 1s`;
  await before(`vm create shop.web ${guest} --forward 8080:80 --forward 5353:5353/udp --failover stay --wait`);

  const ctl = (line: string) => host.ok(line.split(' '), SLOW);
  const inGuest = (script: string) =>
    host.ok(['vm', 'exec', 'shop.web', '-i', file('key'), '--', 'sh', '-c', script], SLOW);
  const places = {
    loopback: '10.0.2.2 8099',
    loopback6: 'fec0::2 8099',
    storage: `${DISKS} 80`,
    ownStorage: '10.98.0.1 8099',
    n3x: `${HOST} 9420`,
    otherProject: `${neighbours.get('blog')} 80`,
    ownProject: `${neighbours.get('shop')} 80`,
    host: `${HOST} 8099`,
    lan: `${NAS} 80`,
  };
  const ALLOWED = ['ownProject', 'host', 'lan'];
  const reached = async () => {
    const tries = Object.entries(places).map(([name, to]) => `[ -z "$(nc -w 5 ${to} </dev/null)" ] || echo ${name}`);
    return (await inGuest(`ip address add fec0::15/64 dev eth0 nodad; ${tries.join('; ')}`)).trim().split(/\s+/);
  };
  const resolves = async (name: string) =>
    /Name:.*\s+Address.*: ([\d.]+)/.exec(await inGuest(`nslookup -type=a ${name} || true`))?.[1];
  const hasTable = async () => (await machine.must('nft', 'list', 'tables')).includes('n3x_user_');
  const pidOf = async () => (await host.vm('shop.web')).status.pid;

  t.same(await reached(), Object.keys(places), 'under the release, the guest is its host');
  t.equal(await nas.ask(DISKS, 80), 'disks', 'and the host routes for strangers');
  const pid = await pidOf();

  await t.test('the upgrade limits the running guest, and ends the routing', async (t) => {
    await host.kill('SIGTERM');
    host.program = N3XD;
    await host.start();
    await soon('the host has the rules', hasTable);
    t.same(await reached(), ALLOWED);
    t.equal(await pidOf(), pid);
    await soon('the routing ends', async () => (await nas.ask(DISKS, 80)) === '');
    t.equal(await machine.must('sysctl', '-n', 'net.ipv4.ip_forward'), '0\n');
  });

  await t.test('it resolves outside names and those of its project', async (t) => {
    await soon('db has a name', async () => (await resolves('shop.db.shop.n3x.internal')) === neighbours.get('shop'));
    t.equal(await resolves('example.test'), '192.0.2.80');
    t.equal(await resolves('blog.db.blog.n3x.internal'), undefined);
  });

  await t.test('host access is one setting, without a restart', async (t) => {
    await soon(
      'the cluster has the format',
      async () => (await host.ctl('vm update shop.web --host-access'.split(' '))).code === 0,
    );
    await soon('the rules are gone', async () => !(await hasTable()));
    t.same(await reached(), Object.keys(places));
    await ctl('vm update shop.web --no-host-access');
    await soon('the rules are back', hasTable);
    t.equal(await pidOf(), pid);
  });

  await t.test('without nft, the host warns, and the guest does not start', async (t) => {
    await writeFile(file('bin/nft'), '#!/bin/sh\necho broken >&2; exit 1\n', { mode: 0o755 });
    await soon('the host warns', async () =>
      /can act as this host/.test((await host.hosts())[0]?.facts?.firewall ?? ''),
    );
    await ctl('vm stop shop.web --force --wait');
    await ctl('vm start shop.web');
    await soon('the VM says why', async () => /cannot filter user networking/.test(await ctl('vm show shop.web')));
    t.equal(await pidOf(), undefined);
    await rm(file('bin/nft'));
    await until('it runs', 400_000, async () => (await host.vm('shop.web')).status.phase === 'running');
  });

  await t.test('a new guest has its limits, also for UDP, and keeps its published ports', async (t) => {
    await soon('ssh works', async () => (await inGuest('echo up')).includes('up'));
    t.same(await reached(), ALLOWED);
    const send = (address: string, word: string) => `timeout 2 tftp -g -r ${word} ${address} 8099`;
    await inGuest(`cd /tmp; ${send('10.0.2.2', 'forbidden')}; ${send(HOST, 'permitted')}; true`);
    t.match(datagrams.output(), 'permitted');
    t.notMatch(datagrams.output(), 'forbidden');
    for (const [from, address] of [
      [machine, '127.0.0.1'],
      [nas, HOST],
    ] as const)
      t.match(await from.must('busybox', 'wget', '-qO-', `http://${address}:8080/`), '<title>');
    // From the guest's port 5353, QEMU sends with the socket of the published port. Only its clients may get that.
    const client = machine.start(...UDP, '5354', '127.0.0.1', '5353', 'question');
    await machine.listens(5354);
    const pinned = 'cd /tmp; echo 5353 5353 >/proc/sys/net/ipv4/ip_local_port_range';
    await inGuest(`${pinned}; ${send('10.0.2.2', 'forbidden')}; timeout 2 tftp -g -r published 10.0.2.2 5354; true`);
    await inGuest('echo 32768 60999 >/proc/sys/net/ipv4/ip_local_port_range');
    t.match(client.output(), 'published');
    t.notMatch(datagrams.output(), 'forbidden');
  });

  await t.test('the rules outlast n3xd and a flush, and end with the guest', async (t) => {
    await host.kill('SIGKILL');
    const saved = join(host.directory, 'tables');
    await machine.must('nft', `flush ruleset; include "${saved}/*.nft"`);
    await machine.must('nft', `include "${saved}/*.exact"`);
    await host.start();
    await soon('ssh works', async () => (await inGuest('echo up')).includes('up'));
    t.same(await reached(), ALLOWED);
    t.equal(await nas.ask(DISKS, 80), '');
    await ctl('vm stop shop.web --force --wait');
    await soon('the rules are gone', async () => !(await hasTable()));
  });
});
