import t from 'tap';
import { inlineOf } from '../guest/flake-writer.ts';
import { vmSpecSchema } from '../model/vm/vm.ts';
import { type IoSupport, ioArguments } from './io-arguments.ts';

const TAP = 'tap,id=n3x1x0,ifname=n3x1x0,script=no,downscript=no';
const BRIDGE = 'bridge,id=n3x1x0,br=br0,helper=/run/wrappers/bin/qemu-bridge-helper';

/** The start of a generated guest. Its script has the form of microvm.nix's. */
function start(hardware: number, backend: string, support: Partial<IoSupport> = {}) {
  const script = [
    "-drive 'id=store,format=raw,read-only=on,file=/nix/store/a-data.img,if=none,aio=io_uring'",
    "'-drive' 'id=vdb,format=raw,file=data.img,if=none,aio=io_uring,discard=unmap,read-only=off'",
    `-netdev '${backend}'`,
  ].join(' ');
  const vm = {
    uid: 'u',
    hardware,
    spec: vmSpecSchema.parse({ source: { kind: 'inline' } }),
    allocation: { cid: 7, macs: [], interfaceNames: ['n3x1x0'], hostPorts: [] },
  };
  const host = { kvm: true, volumes: [{ name: 'data', pool: 'default' }], ...support };
  const { words, ...io } = ioArguments(vm, inlineOf(vm), script, host);
  return { values: words.filter((word) => !word.startsWith('-')), ...io };
}

const DISK = ['drive.vdb.cache.direct=on', 'drive.vdb.aio=io_uring'];

t.test('with KVM, a new guest gets all of it', async (t) => {
  t.same(start(2, `${TAP},queues=2`), {
    values: [
      ...DISK,
      'iothread,id=n3x-io',
      'virtio-blk-device.iothread=n3x-io',
      'netdev.n3x1x0.vhost=on',
      'virtio-net-device.mq=on',
    ],
    uses: ['direct-io', 'io_uring', 'iothread', 'vhost-net'],
    fallbacks: [],
  });
});

t.test('the first revision gets only what its guest cannot see', async (t) => {
  t.same(start(1, `${TAP},queues=2`).values, DISK);
});

t.test('what a guest sees does not depend on its host', async (t) => {
  t.same(start(2, `${TAP},queues=2`, { kvm: false }).values, [...DISK, 'virtio-net-device.mq=on']);
  t.same(start(2, TAP, { kvm: false }).values, DISK);
});

t.test('each lack of a host has its line', async (t) => {
  const { values, ...io } = start(2, TAP, {
    whyNoVhostNet: 'A',
    volumes: [{ name: 'data', pool: 'p', whyNoIoUring: 'B' }],
  });
  t.same(io, { uses: ['direct-io', 'iothread'], fallbacks: ['no io_uring, because B', 'no vhost-net, because A'] });
  t.same(
    values.filter((value) => /vhost|aio/.test(value)),
    ['drive.vdb.aio=threads'],
  );
  t.same(start(2, 'user,id=n3x1x0', { whyNoVhostNet: 'A' }).fallbacks, []);
});

t.test("a card on a bridge gets the host's helper, and vhost-net", async (t) => {
  t.same(start(2, BRIDGE, { bridgeHelper: '/usr/lib/helper' }).values.slice(-3), [
    'netdev.n3x1x0.helper=/usr/lib/helper',
    'netdev.n3x1x0.type=tap',
    'netdev.n3x1x0.vhost=on',
  ]);
});
