import { bootOf } from '@n3x/core/model/vm/vm';
import t from 'tap';
import { WAIT_TIMEOUT_MS } from '../../invocation/context.ts';
import { withKeptMacs } from './network.ts';
import { changedSpec } from './vm-change.ts';
import { withExistingSettings } from './vm-defaults.ts';
import { driveTexts } from './vm-flag-texts.ts';
import { checkedSpec, vmRequest } from './vm-request.ts';

const BASE = { cwd: '/', home: '/' };
const specOf = async (flags: object) => checkedSpec((await vmRequest('a', { start: true, ...flags }, BASE)).spec);

t.test('an image, an ISO and the network each get their defaults', async (t) => {
  t.match(await specOf({ image: 'debian/13' }), {
    source: {
      volumes: [{ name: 'root', sizeMib: 10_240, image: 'debian/13', fsType: 'none' }],
      boot: { cloudInit: true },
    },
    readiness: { type: 'console' },
  });
  t.match(await specOf({ iso: ['win'], os: 'windows', disk: '80G', nic: 'virtio' }), {
    source: { volumes: { length: 3 }, boot: { cloudInit: false, firmware: 'secure', diskBus: 'sata', nic: 'virtio' } },
    memoryMib: 4096,
    readiness: { type: 'process' },
    restart: { policy: 'on-failure' },
  });
  t.match(await specOf({ boot: 'net' }), { source: { boot: { order: ['disk', 'net'] } } });
});

t.test('an update changes only what it names', async (t) => {
  const flags = { image: 'own', volume: ['data:1G'] };
  const spec = await specOf({ ...flags, iso: ['a', 'b'] });
  const changed = (given: object) => checkedSpec(changedSpec(spec, 'a', given, BASE));
  t.same(await changed(flags), spec);
  t.same(await changed({ volume: ['none'] }), await specOf({ image: 'own', iso: ['a', 'b'] }));
  t.same(await changed({ iso: ['none'], disk: '20G' }), await specOf({ ...flags, disk: '20G' }));
  t.same(await changed({ image: 'other' }), await specOf({ ...flags, image: 'other', iso: ['a', 'b'] }));
});

t.test('an empty drive keeps its position', async (t) => {
  const spec = await specOf({ iso: ['a', 'b'] });
  const drives = async (...images: (string | null)[]) =>
    bootOf((await checkedSpec(changedSpec(spec, 'a', { iso: driveTexts(images) }, BASE))).source)?.cdroms;
  t.same(await drives(null, 'b'), [null, 'b']);
  t.same(await drives('a', null), ['a']);
  t.same(driveTexts([null, null]), []);
});

t.test('a whole system has minutes to boot and to shut down, and an existing one keeps its timeouts', async (t) => {
  const long = { readyTimeoutSeconds: 300, stopTimeoutSeconds: 480 };
  const short = { readyTimeoutSeconds: 120, stopTimeoutSeconds: 60 };
  for (const flags of [{ image: 'haos' }, { iso: ['win'], os: 'windows' }, { boot: 'net' }])
    t.has(await specOf(flags), long);
  t.has(await specOf({}), short);
  const spec = await specOf({ image: 'haos' });
  const stored = { ...spec, ...short };
  const changed = (given: object) => changedSpec(stored, 'a', given, BASE);
  t.has(changed({ memory: '4G' }), short);
  t.has(await checkedSpec(changed({ readyTimeout: 'default', stopTimeout: 'default' })), long);
  t.same(withExistingSettings(spec, {}, stored), stored, 'a repeated create is no conflict');
  t.ok(WAIT_TIMEOUT_MS > (spec.stopTimeoutSeconds + spec.readyTimeoutSeconds) * 1000, '--wait outlasts a restart');
});

t.test('wrong flags are named', async (t) => {
  await t.rejects(specOf({ firmware: 'bios' }), /add --image, --iso or --boot/);
  await t.rejects(specOf({ boot: 'usb' }), /--boot/);
  await t.rejects(specOf({ image: 'own', machine: 'virt' }), /--machine: a machine is/);
  await t.rejects(specOf({ iso: ['a', 'b', 'c'] }), /--iso/);
  await t.rejects(specOf({ image: 'own', userData: '/dev/zero' }), /larger than 64 KiB/);
  await t.rejects(specOf({ image: 'own', userData: '/dev/null' }), /is empty/);
});

t.test('a disk keeps the settings that an update leaves out', async (t) => {
  const disks = (size: string) => ({
    image: 'own',
    volume: [`name=root,size=${size},bus=sata,pool=fast,keep`, `name=data,size=${size},mount=/data,fs=xfs`],
  });
  const changed = changedSpec(await specOf(disks('1G')), 'a', { volume: ['root:2G', 'data:2G'] }, BASE);
  t.same(await checkedSpec(changed), await specOf(disks('2G')));
});

t.test('an interface keeps its chosen MAC', async (t) => {
  const mac = '52:54:00:00:00:01';
  const other = '52:54:00:00:00:02';
  const spec = await specOf({ net: [`user,mac=${mac}`] });
  const macs = async (...net: string[]) => {
    const { source } = await checkedSpec(changedSpec(spec, 'a', { net }, BASE));
    return source.kind === 'inline' && source.interfaces.map((one) => one.mac);
  };
  t.same(await macs('bridge:br0', 'user'), [mac, undefined]);
  t.same(await macs(`tap,mac=${other}`), [other]);
  t.same(await macs('tap,mac=auto'), [undefined]);
  t.same(await macs('tap', `user,mac=${mac}`), [undefined, mac]);
});

t.test('a chosen MAC follows its network to another position', async (t) => {
  const mac = '52:54:00:00:00:01';
  const before = [
    { type: 'tap', network: 'home', mac },
    { type: 'tap', network: 'lan' },
  ] as const;
  const macs = (...texts: string[]) => withKeptMacs(before, texts).map((one) => one.mac);
  t.same(macs('lan', 'home'), [undefined, mac]);
  t.same(macs('dmz', 'home'), [undefined, mac]);
  t.same(macs('lan'), [undefined]);
});

t.test('a password is taken only as a hash, and turns cloud-init on', async (t) => {
  const passwordHash = `$6$salt$${'a'.repeat(86)}`;
  t.match(await specOf({ iso: ['own'], passwordHash }), { source: { boot: { cloudInit: true, passwordHash } } });
  await t.rejects(specOf({ image: 'own', passwordHash: 'sesame' }), { message: /^(?!.*sesame).*openssl passwd/ });
});
