/** Image-based VMs: their rules, hosts, runner and seed. */
import t from 'tap';
import { identityNotes } from '../machine/backup/identity-notes.ts';
import { SampleCluster } from '../machine/sample.ts';
import { initialIdentity } from '../machine/vm/identity.ts';
import { needsBuild } from '../machine/vm/spec-changes.ts';
import { volumeSpecs } from '../machine/volume/volumes.ts';
import { commonMachine, type QemuFacts, qemuProblem } from '../model/host/qemu.ts';
import { bootChangeProblem, bootProblem } from '../model/vm/boot-rules.ts';
import { vmSpecSchema } from '../model/vm/vm.ts';
import { disksOf, type Machine, qemuOptions } from './qemu-arguments.ts';
import { programsText, writeRunner } from './runner-writer.ts';
import { seedFiles } from './seed.ts';

const disk = (name: string, more = {}) => ({ name, sizeMib: 64, fsType: 'none', ...more });
const QEMU: QemuFacts = { oldest: '5.0', newest: '10.1', firmwares: ['bios', 'uefi'], tpm: false };

function machine(boot: object = {}, more: object = {}): Machine {
  const spec = vmSpecSchema.parse({
    source: { kind: 'inline', boot, volumes: [disk('root')], interfaces: [{ type: 'user' }], ...more },
  });
  const { source } = spec;
  if (source.kind !== 'inline' || source.boot === undefined) throw new Error('no machine');
  const allocation = { cid: 7, macs: ['02:6e:00:00:01:00'], interfaceNames: ['n3x1x0'], hostPorts: [] };
  return {
    name: 'shop.no',
    spec,
    source,
    boot: source.boot,
    allocation,
    machineType: 'pc-q35-9.2',
    hardware: 2,
    instanceId: 'i',
  };
}

t.test('a machine gets its own volumes once, in the pool of its first disk', async (t) => {
  const { spec, source } = machine({ tpm: true }, { volumes: [disk('root', { pool: 'fast' }), disk('data')] });
  t.same(
    source.volumes.map(({ name, pool }) => `${name} ${pool}`),
    ['root fast', 'n3x-efi fast', 'n3x-tpm fast', 'data undefined'],
  );
  t.same(vmSpecSchema.parse(spec), spec);
  t.equal(bootProblem(source), undefined);
  t.match(bootChangeProblem('a', machine().source, source), /volume create a name=n3x-tpm/);
});

t.test('settings that cannot work are named', async (t) => {
  const many = (count: number) => ({ volumes: Array.from({ length: count }, (_, at) => disk(`d${at}`)) });
  const cases: [object, object, RegExp][] = [
    [{ userData: 'packages: [git]' }, {}, /first line must be #cloud-config/],
    [{ userData: '#!/bin/sh', cloudInit: false }, {}, /--cloud-init on/],
    [{ firmware: 'secure', machine: 'i440fx' }, {}, /needs --machine q35/],
    [{ diskBus: 'ide' }, many(3), /ide takes 2 disks/],
    [{}, many(16), /needs one more/],
    [{ order: ['net'] }, { interfaces: [] }, /add --net/],
    [{}, { volumes: [{ name: 'a', sizeMib: 64, image: 'x', mountPoint: '/a' }] }, /has no file system/],
    [{}, { volumes: [disk('n3x-efi', { fsType: 'ext4' })] }, /belongs to the machine/],
    [{}, { nixpkgs: 'github:a/b' }, /Nix builds nothing/],
  ];
  for (const [boot, more, words] of cases) t.match(bootProblem(machine(boot, more).source), words);
});

t.test('a machine type is one that all hosts have, and binds later hosts', async (t) => {
  const { boot } = machine();
  t.equal(commonMachine(boot, QEMU, [QEMU, { ...QEMU, newest: '9.2' }, { ...QEMU, newest: '4.2' }]), 'pc-q35-9.2');
  t.equal(qemuProblem(QEMU, boot, { machineType: 'pc-q35-9.2' }), undefined);
  t.equal(qemuProblem(QEMU, boot, { machineType: 'pc-q35-10.2' })?.lacks, 'the machine type pc-q35-10.2');
  t.equal(qemuProblem(QEMU, machine({ tpm: true }).boot, undefined)?.lacks, 'swtpm');
  t.match(qemuProblem(undefined, boot, undefined)?.wayOut, /qemu.enable/);
});

t.test('CD-ROMs and user-data are no part of a runner', async (t) => {
  const plain = machine();
  const loaded = machine({ cdroms: ['tools'], userData: '#!/bin/sh' });
  t.same(writeRunner(loaded), writeRunner(plain));
  t.notOk(needsBuild(plain.spec, loaded.spec));
  t.ok(needsBuild(plain.spec, machine({ nic: 'e1000' }).spec));
});

t.test('another disk moves no device, and QEMU guesses no format', async (t) => {
  const lines = (one: Machine) => writeRunner(one)['bin/microvm-run']?.split('\n') ?? [];
  const more = lines(machine({}, { volumes: [disk('root'), disk('data'), disk('old', { bus: 'sata' })] }));
  t.same(
    lines(machine()).filter((line) => !more.includes(line)),
    [],
  );
  t.same(
    more.filter((line) => line.includes(',file=') && !line.includes('format=raw')),
    [],
  );
  t.match(
    programsText({ qemu: "/a'b", swtpm: '', firmware: '', variables: '', accelerator: 'kvm' }),
    "qemu='/a'\\''b'\n",
  );
});

t.test('the seed has the name, the address and the user-data as they are', async (t) => {
  const one = machine({ userData: '#!/bin/sh\n$(x)' }, { interfaces: [{ type: 'tap', network: 'lan' }] });
  const addresses = [
    { position: 0, network: 'lan', mtu: 1450, ipv4: { address: '10.0.0.2', prefix: 24, gateway: '10.0.0.1' } },
  ];
  const files = seedFiles({ ...one, allocation: { ...one.allocation, addresses } });
  t.equal(files['user-data'], '#!/bin/sh\n$(x)');
  t.match(JSON.parse(files['meta-data'] ?? ''), { 'instance-id': 'i', 'local-hostname': 'no' });
  t.match(JSON.parse(files['network-config'] ?? '').ethernets.eth0, {
    addresses: ['10.0.0.2/24'],
    mtu: 1450,
    routes: [{ via: '10.0.0.1' }],
  });
  const bridged = { ...one.allocation, addresses: [{ position: 0, network: 'home', bridge: 'br0' }] };
  const { ethernets } = JSON.parse(seedFiles({ ...one, allocation: bridged })['network-config'] ?? '');
  t.match(ethernets.eth0, { dhcp4: true, 'dhcp-identifier': 'mac', addresses: undefined });
});

t.test('a copy asks for its address by MAC, and any other guest keeps its lease', async (t) => {
  const one = machine({}, { interfaces: [{ type: 'bridge', bridge: 'br0' }] });
  const asksBy = (origin: object) =>
    JSON.parse(seedFiles({ ...one, ...origin })['network-config'] ?? '').ethernets.eth0['dhcp-identifier'];
  t.same([{}, { isClone: true }, { isRestored: true }].map(asksBy), [undefined, 'mac', 'mac']);
});

t.test('a VM from an image counts as a clone, because the image may have booted', async (t) => {
  const identityWith = (root: object) => {
    const { spec } = machine({}, { volumes: [disk('root', root)] });
    return initialIdentity(spec)?.identity;
  };
  t.same([{}, { image: 'base' }, { from: 'v1-0' }].map(identityWith), [
    undefined,
    { isClone: true },
    { isClone: true },
  ]);
});

t.test('a restore tells of a new MAC, and of the identity that a copy keeps', async (t) => {
  const notes = (name: string, card: object) =>
    identityNotes(new SampleCluster().state, 'db', name, machine({}, { interfaces: [card] }).spec).join('\n');
  const bridge = { type: 'bridge', bridge: 'br0' };
  t.match(notes('db', bridge), /^the VM gets a new MAC.*$/);
  t.equal(notes('db', { ...bridge, mac: '52:54:00:00:00:01' }), '');
  t.match(notes('old', { type: 'user' }), /^the guest keeps the machine id and ssh host keys of db/);
});

t.test('a long name gives the same serial number at any place', async (t) => {
  const serials = (...names: string[]) =>
    disksOf(machine({}, { volumes: names.map((name) => disk(`a-very-long-volume-name-${name}`)) }).source).map(
      (one) => one.serial,
    );
  const [first, second] = serials('a', 'b');
  t.same(serials('b'), [second]);
  t.not(first, second);
  t.equal(first?.length, 20);
});

t.test('a root that comes later is the first disk', async (t) => {
  const cluster = new SampleCluster();
  const { spec } = machine({ firmware: 'bios' }, { volumes: [disk('data')] });
  cluster.apply({ type: 'vmCreate', name: 'a', uid: 'a', spec, power: 'stopped' });
  cluster.apply({ type: 'volumeCreate', name: 'a', volume: { name: 'root', sizeMib: 64, fsType: 'none' } });
  const vm = cluster.state.vm('a');
  for (const list of [vm?.volumes, vm && volumeSpecs(vm.spec)]) t.has(list, [{ name: 'root' }, { name: 'data' }]);
});

t.test('a set is refused if its VMs would be', async (t) => {
  const template = machine({ userData: 'packages: [git]' }).spec;
  const set = {
    name: 's',
    uid: 's',
    template,
    replicas: 1,
    power: 'stopped',
    maxUnavailable: 1,
    onFailure: 'pause',
  } as const;
  t.match(new SampleCluster().apply({ type: 'vmSetCreate', ...set }), { error: { message: /first line/ } });
});

t.test(
  'a card of revision 2 has the MTU of its network, and a queue for each vCPU on a tap that allows them',
  async (t) => {
    const one = machine({}, { interfaces: [{ type: 'tap', network: 'lan' }] });
    const allocation = { ...one.allocation, addresses: [{ position: 0, network: 'lan', mtu: 1430 }] };
    const found = (changes: Partial<Machine>, vcpu = 3) => {
      const files = writeRunner({ ...one, allocation, spec: { ...one.spec, vcpu }, ...changes });
      return `${files['bin/microvm-run']}${files['bin/tap-up']}`.match(/(?:queues|vectors|host_mtu)=\d+|multi_queue/g);
    };
    t.same(found({}), ['queues=3', 'vectors=8', 'host_mtu=1430', 'multi_queue']);
    t.same(found({}, 64), ['queues=8', 'vectors=18', 'host_mtu=1430', 'multi_queue']);
    t.same(found({ boot: { ...one.boot, netQueues: 1 } }), ['host_mtu=1430']);
    t.equal(found({ boot: { ...one.boot, nic: 'e1000e' } }), null);
    t.equal(found({ hardware: 1 }), null);
  },
);

t.test('new VMs get the newest hardware, and a limit on their disks restarts them', async (t) => {
  const cluster = new SampleCluster();
  cluster.create('a', { source: { kind: 'inline' } });
  t.equal(cluster.state.vm('a')?.hardware, 3);
  const update = (more: object) =>
    cluster.apply({
      type: 'vmUpdate',
      name: 'a',
      rebuild: false,
      spec: vmSpecSchema.parse({ source: { kind: 'inline', ...more } }),
    });
  t.ok(update({ diskCache: 'none' }).ok);
  t.equal(cluster.state.vm('a')?.restarts, 0);
  update({ diskIops: 100 });
  t.equal(cluster.state.vm('a')?.restarts, 1);
  t.match(update({ diskIops: 100, hypervisor: 'crosvm' }), { error: { code: 'N3X_INVALID', message: /need qemu/ } });
});

t.test('revision 3 adds only a panic device, and nothing for Windows', async (t) => {
  const added = (os: string) => {
    const optionsOf = (hardware: number) =>
      qemuOptions({ ...machine({ os }), hardware }, []).map((one) => one.join(' '));
    return optionsOf(3).filter((option) => !optionsOf(2).includes(option));
  };
  t.same(added('linux'), ['-device pvpanic,events=3', '-action panic=pause']);
  t.same(added('windows'), []);
});
