import { once } from 'node:events';
import { chmod, mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { dirname, join } from 'node:path';
import { MirrorLab } from '@n3x/core/machine/mirror/test-cluster';
import { DataCluster } from '@n3x/core/machine/snapshot/test-cluster';
import t, { type Test } from 'tap';
import { TestCluster, TestHost } from '../../api/test-cluster.ts';
import { scratch } from '../../base/test-scratch.ts';
import { salvageConfig } from '../../config/salvage.ts';
import { createIdentity } from '../../store/identity.ts';
import { answerProbe, PROBE_PROTOCOL } from '../../transport/probe.ts';
import { loopbackNode, TEST_CLUSTER } from '../../transport/test-loopback.ts';
import { spaceVerdicts, syncVerdict } from './checks/disks.ts';
import { CHECKS, examinationOf, type Pending, runChecks } from './examine.ts';
import { bad, shellWord } from './survey/check-result.ts';
import type { Peer } from './survey/peers.ts';
import { identityHashes, type Subject } from './survey/subject.ts';
import { Survey } from './survey/survey.ts';

/** A host of files in a directory, with microvm.nix's units and a running VM `web`. `shown` is the output of `systemctl show`. */
async function hostOf(t: Test, files: Record<string, string> = {}, shown = ''): Promise<Subject> {
  const root = await scratch(t);
  const usual = {
    'n3xd.toml': 'data_dir = "data"\nwrong =\nmicrovm.state_dir = "vms"',
    'run/systemd/system': '',
    'vms/web/flake': '',
  };
  for (const [path, text] of Object.entries({ ...usual, ...files })) {
    await mkdir(dirname(join(root, path)), { recursive: true });
    await writeFile(join(root, path), text);
  }
  await symlink(join(root, 'runner'), join(root, 'vms/web/booted'));
  const { config } = await salvageConfig(join(root, 'n3xd.toml'));
  const ended = { code: 0, signal: null, stderr: '', timedOut: false };
  return {
    root,
    config,
    exec: async ([, verb]) => ({ ...ended, stdout: verb === 'cat' ? `${root}/vms/%i tap-up` : shown }),
  };
}

async function finding(subject: Subject, id: keyof typeof CHECKS, ...others: Partial<Peer>[]): Promise<string> {
  const survey = new Survey(subject);
  const peers = others.map(
    (one): Peer => ({ name: 'n2', peerId: '', addresses: [], port: 'open', passesLarge: true, ...one }),
  );
  survey.peers = async () => ({ isMember: true, twins: [], suspects: [], peers });
  const [found] = examinationOf('n1', [[id, await CHECKS[id](survey)]]).findings;
  return `${found?.status}: ${found?.message} $ ${found?.remedy}`;
}

t.test('copies are fine, late, or out of reach, and a channel lacks its file', async (t) => {
  const lab = new DataCluster({ failover: 'restart', maxLossSeconds: 900 });
  const local = new TestHost(new TestCluster(), 1).local();
  const running = {
    local: { ...local, hostId: 1 },
    state: lab.state,
    hasQuorum: true,
    isConnected: () => true,
    isFrozen: () => false,
  };
  const subject = { ...(await hostOf(t)), running };
  t.match(await finding(subject, 'replicas'), /^warn: VM db: it has no replica of the last 900 s \$ n3xctl vm show db/);
  lab.wallMs = Date.now();
  lab.settle();
  t.match(await finding(subject, 'replicas'), /^ok/);
  lab.reach(2, false);
  t.match(await finding(subject, 'replicas'), /^warn: VM db: n2 holds its replicas, and is unreachable/);
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { snapshotSeconds: 600 } });
  t.match(await finding(subject, 'snapshots'), /^ok/);
  lab.wallMs -= 31 * 3_600_000;
  lab.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  const settings = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };
  lab.run({ type: 'backupScheduleAdd', name: 'nightly', settings });
  t.match(await finding(subject, 'vm-backups'), /^warn: VM db: schedule nightly has made no good backup/);
  const urlFile = join(subject.root, 'url');
  lab.run({ type: 'channelCreate', name: 'ops', settings: { type: 'webhook', urlFile, afterSeconds: 60 } });
  t.match(await finding(subject, 'notify'), /^warn: this host cannot send to channel ops: the file \S+ does not exist/);
  t.match(await finding(subject, 'pools'), /^ok/);
  lab.pool(1, { failure: 'EIO' });
  t.match(await finding(subject, 'pools'), /^bad: pool default has failed: EIO \$ findmnt/);
});

t.test('an overloaded host says so', async (t) => {
  const local = {
    ...new TestHost(new TestCluster(), 1).local(),
    hostId: 1,
    initialised: true,
    overloaded: true,
  } as const;
  const { state } = new DataCluster();
  const running = { local, state, hasQuorum: true, isConnected: () => true, isFrozen: () => false };
  t.match(await finding({ ...(await hostOf(t)), running }, 'overload'), /^bad: this host is overloaded/);
});

t.test('a mirror is in sync or degraded', async (t) => {
  const lab = new MirrorLab();
  lab.running();
  const local = { ...new TestHost(new TestCluster(), 1).local(), hostId: 1 };
  const running = { local, state: lab.state, hasQuorum: true, isConnected: () => true, isFrozen: () => false };
  const subject = { ...(await hostOf(t)), running };
  t.match(await finding(subject, 'mirrors'), /^ok/);
  lab.apply({ type: 'mirrorBehind', hostId: 1, name: lab.mirror().name, ask: 'first' });
  t.match(await finding(subject, 'mirrors'), /^warn: VM db: the second image of volume data on n2 is out of date/);
});

t.test('a full pool of block devices is found, although its directory has room', async (t) => {
  const files = { 'n3xd.toml': '[[pools]]\nname = "tank"\npath = "/tmp"\ntype = "zfs"\ndataset = "tank/vms"' };
  const subject = await hostOf(t, files, `filesystem\t${2 ** 30}\t0\tdev\n`);
  t.match(await finding(subject, 'disk-space'), /^bad: pool tank has only 0 bytes of 1.0 GiB free \$ zfs list/);
});

t.test('data in memory is found, also before its directory exists', async (t) => {
  const onDisk = { 'n3xd.toml': 'data_dir = "/var/n3x-none/data"\nmicrovm.state_dir = "/var/n3x-none/vms"' };
  t.match(await finding(await hostOf(t, onDisk), 'disk-lasts'), /^ok/);
  for (const toml of [
    onDisk['n3xd.toml'].replace('/var/n3x-none/data', '/dev/shm/n3x-none/data'),
    onDisk['n3xd.toml'].replace('/var/n3x-none/vms', '/dev/shm/n3x-none/vms'),
    `${onDisk['n3xd.toml']}\n[[pools]]\nname = "fast"\npath = "/dev/shm/n3x-none/pool"`,
  ]) {
    const found = await finding(await hostOf(t, { 'n3xd.toml': toml }), 'disk-lasts');
    t.match(found, /^bad: \/dev\/shm\/n3x-none\/\w+ is in memory/, toml);
  }
});

t.test('a failing disk is found, and so is a missing smartctl', async (t) => {
  const disk = { 'dev/nvme0n1': '', 'sys/block/nvme0n1/size': '2048', 'proc/self/status': '' };
  t.same(await CHECKS['disk-health'](new Survey(await hostOf(t))), [], 'a host without such disks');
  t.match(await finding(await hostOf(t, disk), 'disk-health'), /^unknown: smartctl is missing.*apt-get/);
  t.match(
    await finding(await hostOf(t, { ...disk, 'etc/static/os-release': '' }), 'disk-health'),
    /smartmontools.*nixos-rebuild/,
  );
  const found = async (bits: number) => {
    const output = { smartctl: { exit_status: 0 }, nvme_smart_health_information_log: { critical_warning: bits } };
    return await finding(await hostOf(t, { ...disk, 'usr/sbin/smartctl': '' }, JSON.stringify(output)), 'disk-health');
  };
  t.match(await found(0), /^ok: healthy: nvme0n1 /);
  t.match(await found(2), /^warn: disk nvme0n1 is too hot/);
  t.match(await found(8), /^bad: disk nvme0n1 has become read-only: .* \$ smartctl --xall \/dev\/nvme0n1$/);
});

t.test('checks of files and units', async (t) => {
  const needsKvm = { 'runner/bin/microvm-run': 'qemu -enable-kvm' };
  const shares = { 'runner/share/microvm/virtiofs/store/socket': 's.sock', 'vms/web/s.sock': '' };
  const cases: [keyof typeof CHECKS, RegExp, Record<string, string>?, string?][] = [
    ['config', /^bad: .*line 2/],
    ['kvm', /^warn: .*firmware/],
    ['kvm', /^bad: .*modprobe kvm_amd/, { ...needsKvm, 'proc/cpuinfo': 'flags: svm' }],
    ['vsock', /^ok/],
    ['vsock', /^ok/, { 'runner/bin/microvm-run': '[ ! -w /dev/vhost-vsock ] || set -- -device vhost-vsock-pci' }],
    [
      'vsock',
      /^bad: .*modprobe -r/,
      { 'runner/bin/microvm-run': 'vhost-vsock', 'proc/modules': 'vmw_vsock_vmci_transport 1' },
    ],
    ['memory-cgroup', /^warn/, { 'sys/fs/cgroup/cgroup.controllers': 'cpu io' }],
    ['memory-cgroup', /^ok/, { 'proc/cgroups': 'memory\t4\t9\t1' }],
    ['limits', /^bad: .*file-max/, { 'proc/sys/fs/file-nr': '999 0 1000' }],
    ['limits', /^warn: .*instances/, { 'proc/sys/fs/inotify/max_user_instances': '16' }],
    ['runner-age', /^bad: .*no tap-up/, { 'runner/share/microvm/tap-interfaces': 'a' }],
    ['runner-age', /^warn: the host module is older/, { 'runner/bin/virtiofsd-run': '' }],
    ['virtiofsd', /^bad: .*s.sock is stale/, shares, 'ActiveState=active\n\nActiveState=failed'],
    ['virtiofsd', /^ok/, shares, 'ActiveState=active\n\nActiveState=active'],
    ['tap-units', /^warn: .*unmask/, {}, 'Id=a@-.service\nLoadState=masked'],
    ['restart-loop', /^bad/, {}, 'Id=n3xd.service\nNRestarts=9\nActiveState=activating'],
  ];
  for (const [id, wanted, files, shown] of cases) t.match(await finding(await hostOf(t, files, shown), id), wanted, id);
  const host = await hostOf(t, { ...needsKvm, 'dev/kvm': '' });
  t.match(await finding(host, 'kvm'), /^bad: .*may not open/);
  await chmod(join(host.root, 'dev/kvm'), 0o666);
  t.match(await finding(host, 'kvm'), /^ok/);
});

t.test('checks against other hosts', async (t) => {
  const host = await hostOf(t, { 'etc/machine-id': 'a', 'proc/sys/kernel/random/boot_id': 'b' });
  const marks = await identityHashes(host);
  t.match(await finding(host, 'clone', { hello: { marks } }), /^ok/, 'two daemons on one machine');
  t.match(await finding(host, 'clone', { hello: { marks: { ...marks, boot: 'c' } } }), /^warn: .*machine id/);
  t.match(await finding(host, 'clock', { aheadMs: 600_000 }), /^bad: the clock is 600 s behind n2/);
  t.match(await finding(host, 'clock', { aheadMs: 600_000 }, { aheadMs: 0 }), /^ok/, 'the other clock is wrong');
  t.match(await finding(host, 'mtu', { passesLarge: false }), /^bad/);
  const far = { name: 'far', isCutShort: true, passesLarge: undefined as never, aheadMs: 0, hello: {} } as const;
  for (const id of ['mtu', 'peer-port'] as const)
    t.match(await finding(host, id, {}, far), /^unknown: .*far is too slow/);
  t.match(await finding(host, 'mtu', { passesLarge: false }, far), /^bad/);
  t.match(await finding(host, 'clock', far), /^ok: the clock agrees with far/);
  const farther = { ...far, hello: undefined as never, aheadMs: undefined as never };
  for (const id of ['mtu', 'peer-port', 'clone'] as const)
    t.match(await finding(host, id, {}, farther), /^unknown: .*far is too slow/, `${id} without any answer`);
});

t.test('no remedy writes to a file that NixOS generates', async (t) => {
  const host = await hostOf(t, { 'etc/static/n3x/n3xd.toml': '' });
  const edit = (file: string) => new Survey({ ...host, config: { ...host.config, file } }).edit;
  t.match(['/etc/n3x/n3xd.toml', '/etc/own.toml'].map(edit), [/^nixos-rebuild edit/, /^\$EDITOR/]);
});

t.test('thresholds of disks', async (t) => {
  const slow = (count: number) =>
    syncVerdict(
      Array.from({ length: 200 }, (_, n) => (n < count ? 300 : 1)),
      500,
    ).status;
  t.same([2, 3, 150].map(slow), ['ok', 'warn', 'bad']);
  const disk = { places: [], path: '/x', bytes: { size: 2 ** 42, free: 2 ** 37 }, inodes: { size: 0, free: 0 } };
  t.same(spaceVerdicts(disk), []);
  const short = { ...disk, bytes: { size: 2 ** 42, free: 2 ** 30 }, inodes: { size: 9000, free: 0 } };
  t.match(spaceVerdicts(short), [{ status: 'warn' }, { status: 'bad' }]);
  t.match(spaceVerdicts({ ...short, places: ['store', 'data'] })[0], {
    message: 'the file system of the Nix store and the data directory has only 1.0 GiB of 4.0 TiB free',
    remedy: 'nix-collect-garbage --delete-older-than 7d',
  });
});

t.test('a check that hangs or fails is unknown, and does not run twice', async (t) => {
  let runs = 0;
  const checks = { hangs: () => new Promise<never>(() => runs++), fails: () => Promise.reject(new Error('no')) };
  const host: Subject = await hostOf(t);
  const pending: Pending = new Map();
  await runChecks(host, pending, checks, 1);
  t.match(examinationOf('n1', await runChecks(host, pending, checks, 1)).findings, [
    { status: 'unknown' },
    { status: 'unknown' },
  ]);
  t.equal(runs, 1);
});

t.test('texts hide VMs of others, and quote the words of commands', async (t) => {
  t.notMatch(
    JSON.stringify(examinationOf('n1', [['x', [bad('shop.db', 'fix shop.db', 'shop.db')]]], () => false)),
    'shop',
  );
  t.equal(shellWord("it's $x"), "'it'\\''s $x'");
});

t.test('the manual lists every check', async (t) => {
  const manual = await readFile(new URL('../../../../../docs/guides/doctor.md', import.meta.url), 'utf8');
  t.same(
    Object.keys(CHECKS).filter((id) => !manual.includes(`\`${id}\``)),
    [],
  );
});

t.test('a host that does not keep up, or is off, is named with the cause', async (t) => {
  const { state } = new DataCluster({ failover: 'restart', maxLossSeconds: 900 });
  const local = { ...new TestHost(new TestCluster(), 1).local(), initialised: true, hostId: 1 };
  const running = { local, state, hasQuorum: true, isConnected: () => true, isFrozen: () => false };
  const subject = { ...(await hostOf(t)), running };
  const host = state.host(2);
  if (host === undefined) throw new Error('no second host');
  state.put({ ...host, reachable: false, trouble: 'disk' });
  t.match(await finding(subject, 'members'), /^bad: \S+ answers, but its disk .* \$ ssh \S+ dmesg/);
  state.put({ ...host, reachable: false, trouble: 'link' });
  t.match(
    await finding(subject, 'members'),
    /^bad: .*its link is slow, loses large packets.* \$ ssh \S+ n3xctl doctor/,
  );
  state.put({ ...host, reachable: false, shutdownIndex: 3 });
  t.match(await finding(subject, 'members'), /^warn: \S+ is off after an orderly shutdown/);
});

t.test('a link without a carrier is not taken for a wrong address', async (t) => {
  const local = { ...new TestHost(new TestCluster(), 1).local(), addresses: ['/ip4/192.0.2.7/tcp/7000'] };
  const running = { local, state: undefined, hasQuorum: false, isConnected: () => false, isFrozen: () => false };
  const inspect = async (flags: string[], address?: string) => {
    const shown = JSON.stringify([{ ifname: 'eth0', flags, addr_info: [{ local: address }] }]);
    return await finding({ ...(await hostOf(t, {}, shown)), running }, 'address');
  };
  t.match(
    await inspect(['NO-CARRIER', 'UP'], '192.0.2.7'),
    /eth0 has no carrier: check the cable.* \$ ip -brief link$/,
  );
  t.match(await inspect([], '192.0.2.7'), /eth0 is down.* \$ ip -brief link$/);
  t.match(await inspect(['NO-CARRIER', 'UP']), /lacks that address, and has no carrier on eth0/);
  t.match(await inspect(['UP', 'LOWER_UP'], '192.0.2.8'), /no longer has that address: change listen.announce/);
});

t.test('frozen VMs are named', async (t) => {
  const { state } = new DataCluster({ failover: 'restart', maxLossSeconds: 900 });
  const local = { ...new TestHost(new TestCluster(), 1).local(), initialised: true, hostId: 1 };
  const running = { local, state, hasQuorum: false, isConnected: () => false, isFrozen: () => true };
  const host = await hostOf(t);
  t.match(await finding({ ...host, running }, 'frozen'), /^bad: these VMs are frozen .*: db \$ n3xctl manual/);
  t.same(await CHECKS.frozen(new Survey({ ...host, running: { ...running, isFrozen: () => false } })), []);
});

t.test('a possible copy whose probe does not finish is not ruled out', async (t) => {
  const host = await hostOf(t);
  const identity = await createIdentity();
  const { node } = await loopbackNode();
  const mute = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  t.teardown(() => node.stop().finally(() => mute.close()));
  await once(mute, 'listening');
  const knownAt = [`/ip4/127.0.0.1/tcp/${(mute.address() as AddressInfo).port}`];
  const answer = async () => ({ nowMs: Date.now(), back: 'open', knownAt }) as const;
  node.allowNonMembers(true);
  await node.serve(PROBE_PROTOCOL, (...opened) => void answerProbe(...opened, answer).catch(() => undefined), {});
  const peers = [{ id: 2, peerId: node.peerId, addresses: node.addresses() }];
  const cluster = { clusterId: TEST_CLUSTER, hostId: 1, name: 'n1', peers };
  await mkdir(host.config.dataDir);
  await writeFile(join(host.config.dataDir, 'identity.json'), JSON.stringify({ ...identity, cluster }));
  const status = async () => examinationOf('n1', [['clone', await CHECKS.clone(new Survey(host))]]).findings[0]?.status;
  t.equal(await status(), 'unknown');
  mute.close();
  t.equal(await status(), 'ok', 'nothing listens there');
});
