import t from 'tap';
import { changedSpec } from './vm-change.ts';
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
    ...{ memoryMib: 4096, readiness: { type: 'process' }, restart: { policy: 'on-failure' } },
  });
  t.match(await specOf({ boot: 'net' }), { source: { boot: { order: ['disk', 'net'] } } });
});

t.test('an update changes only what it names', async (t) => {
  const flags = { image: 'own', volume: ['data:1G'] };
  const spec = await specOf({ ...flags, iso: ['a', 'b'] });
  const changed = (given: object) => checkedSpec(changedSpec(spec, 'a', given, BASE));
  t.same(await changed(flags), spec);
  t.same(await changed({ iso: ['none'], disk: '20G' }), await specOf({ ...flags, disk: '20G' }));
  t.throws(() => changed({ image: 'other' }), /create another VM/);
});

t.test('wrong flags are named', async (t) => {
  await t.rejects(specOf({ firmware: 'bios' }), /add --image, --iso or --boot/);
  await t.rejects(specOf({ boot: 'usb' }), /--boot/);
  await t.rejects(specOf({ image: 'own', machine: 'virt' }), /--machine: a machine is/);
  await t.rejects(specOf({ iso: ['a', 'b', 'c'] }), /--iso/);
  await t.rejects(specOf({ image: 'own', userData: '/dev/zero' }), /larger than 64 KiB/);
  await t.rejects(specOf({ image: 'own', userData: '/dev/null' }), /is empty/);
});
