/** A network over two hosts with a real systemd and real guests: it works by name, and nothing that happens to a host cuts it off. */
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { Lab } from '../lab.ts';

const BOOT_MS = 240_000;
const PATIENCE_MS = 60_000;
const NODE = '/opt/n3x/lib/node';
const FETCH = 'fetch(process.argv[1]).then((answer) => answer.text()).then(console.log)';
const GUEST = '/opt/n3x/lib/n3x/examples/tiny-guest';
/** The largest packets of these guests, without the headers of IP and ICMP. */
const FULL = 1430 - 28;

const lab = await Lab.start({ hosts: 2 });
t.teardown(() => lab.destroy());
const n1 = lab.host('n1');
const n2 = lab.host('n2');

/** Whether a host reaches both guests. */
async function reachesBoth(from: typeof n1): Promise<boolean> {
  for (const address of ['10.7.0.4', '10.7.0.5']) {
    if ((await from.run(['busybox', 'ping', '-c', '1', '-W', '2', '-s', String(FULL), address])).code !== 0)
      return false;
  }
  return true;
}

await t.test('two guests get on the network from two hosts', async (t) => {
  await lab.form();
  await n1.must(['sh', '-c', 'mkdir -p ~/.ssh && ssh-keygen -q -t ed25519 -N "" -f ~/.ssh/id_ed25519']);
  const made = await n1.ctl(['network', 'create', 'lan', '--ipv4', '10.7.0.0/24', '--vxlan', 'auto', '--wait']);
  t.equal(made.code, 0, made.stderr);
  for (const host of lab.hosts)
    t.match(await host.must(['ip', 'address']), 'inet 10.7.0.', `${host.name} has its links`);
  for (const [vm, host] of [
    ['a', 'n1'],
    ['b', 'n2'],
  ] as const) {
    const flags = [
      '--net',
      'network=lan',
      '--publish',
      '8080:80',
      `--label=role=${vm}`,
      '--memory',
      '128M',
      '--host',
      host,
      '--ready-timeout',
      '200s',
    ];
    const { code, stderr } = await n1.ctl(['vm', 'create', vm, ...flags]);
    t.equal(code, 0, stderr);
  }
  for (const vm of ['a', 'b']) {
    await until(
      `${vm} runs`,
      BOOT_MS,
      async () => (await n1.ask<{ phase: string }>(`/v1/vms/${vm}`)).phase === 'running',
    );
  }
});

await t.test('every host reaches every guest, and knows its name', async (t) => {
  for (const host of lab.hosts) {
    await until(`${host.name} reaches both`, PATIENCE_MS, () => reachesBoth(host));
    const found = await host.must(['busybox', 'nslookup', 'b.lan.n3x.internal', '10.7.0.1']);
    t.match(found, /Address: 10\.7\.0\.5/);
  }
});

await t.test('guests reach each other by name, as far as the rules allow', async (t) => {
  const fetches = (from: string, to: string, answer: 'yes' | 'no') =>
    until(`${from} reaches ${to}: ${answer}`, PATIENCE_MS, async () => {
      const script = `timeout 3 wget -qO /dev/null http://${to}/metadata.json && echo yes || echo no`;
      const { code, stdout, stderr } = await n1.ctl(['vm', 'ssh', from, '--', script]);
      if (code !== 0) throw new Error(stderr);
      return stdout.trim() === answer;
    });
  const acl = async (line: string) => (await n2.ctl(['network', 'acl', ...line.split(' '), '--wait'])).code;
  t.equal(await acl('allow lan from=label:role=a to=label:role=b port=80/tcp'), 0);
  await fetches('b', 'a', 'no');
  await fetches('a', 'b', 'yes');
  t.equal(await acl('default lan open'), 0);
  await fetches('b', 'a', 'yes');
});

await t.test('a VM is shaped, or its host says why not', async (t) => {
  const isShaped = async () => (await n1.must(['tc', 'qdisc'])).includes('netem');
  const { code, stdout, stderr } = await n2.ctl(['vm', 'shape', 'a', 'constrained', '--wait']);
  if (code === 0) t.same([stdout.startsWith('vm a: constrained (10 to 40 ms, 8 Mb/s'), await isShaped()], [true, true]);
  else {
    t.match(stderr, /vm a on n1 \(links of VMs are not shaped: its kernel/);
    await until('the host shows why', PATIENCE_MS, async () =>
      /Shaping: +links of VMs are not shaped/.test((await n1.ctl(['host', 'show', 'n1'])).stdout),
    );
  }
  t.equal((await n2.ctl(['vm', 'shape', 'a', 'default', '--wait'])).code, 0);
  t.notOk(await isShaped());
  await until('that is over', PATIENCE_MS, async () => !/Shaping:/.test((await n1.ctl(['host', 'show', 'n1'])).stdout));
});

await t.test('`network check` finds that the hosts reach each other', async (t) => {
  const { code, stdout, stderr } = await n1.ctl(['network', 'check', 'lan']);
  t.match(stdout, /^HOST +REACHES +PROBLEM\nn1 +1 of 1 +none\nn2 +1 of 1 +none\n$/);
  t.same([code, stderr], [0, '']);
});

await t.test("a flake of the user's gets its address by asking for it", async (t) => {
  const script = `cp -r ${GUEST} /srv/own && sed -i 's/type = "user"/type = "tap"/; s/"hello0"/"vm-own"/; /forwardPorts/,/];/d' /srv/own/flake.nix`;
  await n1.must(['sh', '-c', script]);
  const flags = ['--flake', 'path:/srv/own#hello', '--network', 'lan', '--host', 'n1', '--ready-timeout', '200s'];
  const { code, stderr } = await n1.ctl(['vm', 'create', 'own', ...flags]);
  t.equal(code, 0, stderr);
  await until('the other host reaches it by name', BOOT_MS, async () => {
    const found = await n2.must(['busybox', 'nslookup', 'own.lan.n3x.internal', '10.7.0.1']);
    return (
      found.includes('10.7.0.6') && (await n2.run(['busybox', 'ping', '-c', '1', '-W', '2', '10.7.0.6'])).code === 0
    );
  });
});

await t.test('a port of each host leads to its guest', async (t) => {
  for (const [from, to, vm] of [
    [n1, n2, 'b'],
    [n2, n1, 'a'],
  ] as const) {
    const url = `http://${await to.address()}:8080/metadata.json`;
    const got = await until(`${url} answers`, PATIENCE_MS, async () => {
      const { code, stdout } = await from.run([NODE, '-e', FETCH, url]);
      return code === 0 && stdout;
    });
    t.equal((JSON.parse(got) as { name: string }).name, vm);
  }
  // The host's own ssh server, for example, must not be replaced.
  await n2.must([
    'systemd-run',
    '--quiet',
    '--unit=web-server',
    'busybox',
    'nc',
    '-ll',
    '-p',
    '2222',
    '-e',
    'echo',
    'host',
  ]);
  const args = [
    'vm',
    'create',
    'thief',
    '--net',
    'network=lan',
    '--forward',
    '2222:80',
    '--memory',
    '128M',
    '--host',
    'n2',
  ];
  t.equal((await n1.ctl(args)).code, 0);
  await until('it does not start', BOOT_MS, async () => {
    const { status } = await n1.ask<{ status: { message: string } }>('/v1/vms/thief');
    return /host port 2222 is in use/.test(status.message);
  });
  t.match(await n1.must(['busybox', 'nc', '-w', '2', await n2.address(), '2222']), /host/);
  t.equal((await n1.ctl(['vm', 'delete', 'thief', '--wait'])).code, 0);
});

await t.test('`host show` tells of a firewall that stops guests', async (t) => {
  const shown = async () => (await n2.ctl(['host', 'show', 'n1'])).stdout;
  t.notMatch(await shown(), /Firewall:/);
  await n1.must(['nft', 'add', 'table', 'ip', 'docker']);
  await n1.must(['nft', 'add', 'chain', 'ip', 'docker', 'f', '{ type filter hook forward priority 0; policy drop; }']);
  await until('it is shown', PATIENCE_MS, async () => /Firewall: +table ip docker drops packets/.test(await shown()));
  await n1.must(['nft', 'delete', 'table', 'ip', 'docker']);
  await until('it is shown no more', PATIENCE_MS, async () => !/Firewall:/.test(await shown()));
});

for (const [what, ...argv] of [
  ['systemd-networkd restarts', 'systemctl', 'restart', 'systemd-networkd'],
  ['n3xd is killed', 'systemctl', 'kill', '--kill-whom=main', '--signal=KILL', 'n3xd'],
  ['n3xd is stopped', 'systemctl', 'stop', 'n3xd'],
] as const) {
  await t.test(`${what}: guests stay connected`, async (t) => {
    await n1.must(argv);
    t.ok(await reachesBoth(n1));
    t.ok(await reachesBoth(n2));
    t.match(await n1.must(['busybox', 'nslookup', 'a.lan.n3x.internal', '10.7.0.1']), /Address: 10\.7\.0\.4/);
    await n1.must(['systemctl', 'start', 'n3xd']);
  });
}

await t.test('the name server has its own unit, which restarts it', async (t) => {
  const pid = async () => (await n1.must(['systemctl', 'show', '--value', '-p', 'MainPID', 'n3x-names-*'])).trim();
  const before = await pid();
  t.match(before, /^[1-9]\d*$/);
  const stoppedEarlier = (await n1.unit('n3x-names-*', ['Before']))['Before']?.split(' ');
  for (const unit of ['n3xd.service', (await n1.unit('microvm@a.service', ['Slice']))['Slice'] ?? ''])
    t.ok(stoppedEarlier?.includes(unit), `a shutdown stops it after ${unit}`);
  const { LimitNOFILESoft: files } = await n1.unit('n3x-names-*', ['LimitNOFILESoft']);
  t.ok(Number(files) > 10 * 1_024, `${files} open files are enough for all networks`);
  await n1.must(['kill', '-KILL', before]);
  await until('it is back', PATIENCE_MS, async () => ![before, '0', ''].includes(await pid()));
});

await t.test('after a reboot the host has its network before its guest', async () => {
  await n2.reboot();
  await until('both guests are back', BOOT_MS, () => reachesBoth(n1));
});

await t.test('a deleted network leaves nothing on its hosts', async (t) => {
  for (const vm of ['a', 'b', 'own']) await n1.must(['n3xctl', 'vm', 'delete', vm, '--wait']);
  t.equal((await n1.ctl(['network', 'set', 'lan', '--hold', '0'])).code, 0);
  t.equal((await n1.ctl(['network', 'delete', 'lan', '--wait'])).code, 0);
  for (const host of lab.hosts) {
    t.notMatch(await host.must(['ip', 'link']), 'n3-');
    t.notMatch(await host.must(['nft', 'list', 'tables']), 'n3x');
    await until(
      'its name server has ended',
      PATIENCE_MS,
      async () => (await host.run(['pgrep', 'dnsmasq'])).code !== 0,
    );
  }
});
