import t from 'tap';
import { sampleFacts, sampleSettings } from '../sample.ts';
import { said } from '../snapshot/test-cluster.ts';
import { clusterWarnings } from '../warning/warnings.ts';
import { SAMPLE_LAYOUT, sampleMachine } from './sample.ts';
import { NetbootCluster } from './test-cluster.ts';

const labels = ['disk-main-root'];
const withDisks = (...disks: Parameters<typeof sampleMachine>[0]) => ({ machine: sampleMachine(disks) });
const withLayout = (changes: Partial<typeof SAMPLE_LAYOUT>) => ({ layout: { ...SAMPLE_LAYOUT, ...changes } });

t.test('wrong input is refused, and leaves no install', async (t) => {
  const cases: [Parameters<NetbootCluster['accept']>[0], string, RegExp][] = [
    [
      { wipe: { main: '/dev/sda' } },
      'INVALID',
      /after each boot: write --wipe main=SERIAL. The machine has A \(512G\), B/,
    ],
    [{ wipe: { main: 'C' } }, 'INVALID', /no disk has the serial number C/],
    [{ wipe: { constructor: 'A' } }, 'INVALID', /the layout has no disk/],
    [withDisks({ serial: 'A' }, { serial: 'A' }), 'INVALID', /two disks/],
    [withLayout({ disks: { main: labels, data: ['d'] } }), 'INVALID', /also needs a disk "data"/],
    [
      { ...withLayout({ disks: { main: labels, data: ['d'] } }), wipe: { main: 'A', data: 'A' } },
      'INVALID',
      /named twice/,
    ],
    [{ wipe: {} }, 'REFUSED', /nothing to mount: write --wipe main=SERIAL/],
    [withDisks({ serial: 'A' }, { serial: 'B', labels }), 'REFUSED', /disk B .* has a partition disk-main-root/],
    [{ ...withDisks({ serial: 'A', labels }, { serial: 'B', labels }), wipe: {} }, 'REFUSED', /disk B/],
    [
      withDisks({ serial: 'A', pools: ['lvm:pve'] }, { serial: 'B', pools: ['lvm:pve'] }),
      'REFUSED',
      /B .* pool lvm:pve/,
    ],
    [
      { ...withDisks({ serial: 'A' }, { serial: 'B', pools: ['zfs:n3x'] }), ...withLayout({ pools: ['zfs:n3x'] }) },
      'REFUSED',
      /zfs:n3x/,
    ],
    [withDisks({ serial: 'A', isMounted: true }), 'REFUSED', /is mounted/],
    [withDisks({ serial: 'A', sizeMib: 512 }), 'INVALID', /has less than 4G/],
    [{ name: 'n1' }, 'CONFLICT', /has a host n1 already/],
    [withLayout({ system: 'aarch64-linux' }), 'INVALID', /is for aarch64-linux/],
    [withLayout({ firmware: ['bios'] }), 'INVALID', /needs the firmware bios/],
    [withLayout({ name: 'other' }), 'INVALID', /names its host other/],
    [{ ...withLayout({ mounts: ['/var'] }), files: { '/various': 'k' } }, 'INVALID', /various is on no disk/],
    [{ files: { '/etc/key': 'k' } }, 'NOT_FOUND', /secret k does not exist/],
  ];
  for (const [changes, code, message] of cases) {
    const lab = new NetbootCluster();
    t.match([lab.accept(changes), lab.state.table('install').size], [{ error: { code: `N3X_${code}`, message } }, 0]);
  }
});

t.test('a disk of a member is refused, with the VMs that have volumes there', async (t) => {
  const lab = new NetbootCluster();
  const { system, vcpu, memoryMib, ...board } = sampleMachine([]);
  const hardware = { ...board, disks: [{ name: 'sda', serial: 'other', model: '', sizeMib: 1, uuid: 'u' }] };
  lab.apply({
    type: 'hostReport',
    hostId: 1,
    addresses: [],
    settings: sampleSettings(),
    facts: sampleFacts({ hardware }),
  });
  lab.create('db', { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 64, mountPoint: '/data' }] } });
  lab.assign('db');
  t.match(said(lab.accept(withDisks({ serial: 'A', uuid: 'u' }))), 'belongs to host n1, which has the volumes of db');
  t.equal(lab.boot(), 'disk');
});

t.test('only a machine with the same MACs takes over the name of an install', async (t) => {
  const lab = new NetbootCluster();
  const machine = sampleMachine([{ serial: 'A' }]);
  lab.accept();
  const other = { ...machine, macs: [...machine.macs, '02:00:00:00:00:02'] };
  t.match(said(lab.accept({ peerId: 'other', machine: other })), 'another machine is already accepted as n3');
  t.has(lab.accept({ peerId: 'restarted', machine }), { changed: true });
});

t.test('a token admits one key under one name, even after a repeated request', async (t) => {
  const lab = new NetbootCluster();
  lab.accept();
  t.has(lab.accept(), { changed: false });
  t.match(said(lab.accept({ wipe: { main: 'B' } })), 'this machine is already accepted as n3');
  t.match(said(lab.report('writing')), 'may not write');
  for (const step of ['ready', 'writing'] as const) lab.report(step);
  lab.report('writing', '1'.repeat(16));
  for (const thief of [lab.joinWithToken('other'), lab.joinWithToken('key', 'n9')])
    t.has(thief, { error: { code: 'N3X_TOKEN_INVALID' } });
  lab.joinWithToken();
  t.has(lab.state.hostByName('n3'), { ownLabels: { class: 'edge' }, settings: { role: 'agent' }, netboot: undefined });
  t.equal(lab.state.table('install').size, 0);
});

t.test('unknown machines get the installer for a while, and only an installed one goes to its disk', async (t) => {
  const lab = new NetbootCluster();
  lab.apply({ type: 'discoveryStart', name: 'installer', flake: 'path:/a', locked: 'path:/a', forMs: 60_000 });
  t.equal(lab.boot(), 'disk');
  lab.serve();
  t.same([lab.boot(), lab.boot(true, 60_000), lab.boot(true, -86_400_000)], ['0', 'disk', 'disk']);
  lab.accept();
  for (const step of ['ready', 'writing', 'failed'] as const) lab.report(step);
  t.match([lab.boot(), said(lab.report('writing', '1'.repeat(16)))], ['0', 'its step is failed']);
  t.ok([...clusterWarnings(lab.state)].some(({ code }) => code === 'InstallFailed'));
  lab.report('installed');
  t.equal(lab.boot(), 'disk');
});
