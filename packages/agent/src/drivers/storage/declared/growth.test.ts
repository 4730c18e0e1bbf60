/** Images and their file systems grow before a start, with the real e2fsprogs in the real sandbox. */
import type { DataPlace } from '@n3x/core/model/volume/data-place';
import type { DriverVm } from '@n3x/core/ports/driver';
import t, { type Test } from 'tap';
import { Layout } from '../../microvm/layout.ts';
import { changePlacesRecord, readPlacesRecord } from '../../microvm/places-file.ts';
import { LoopStore } from '../pools/blocks/test-loop-store.ts';
import { growImages } from './growth.ts';
import { DataHost } from './test-host.ts';
import { IMAGE, wiki } from './test-wiki.ts';

t.setTimeout(600_000);

const VAR: DataPlace = { type: 'image', path: 'var.img', mountPoint: '/var', fsType: 'ext4' };
const OWNER = { uid: 71, gid: 72 };

/** A host whose `var.img` has 16 MiB, and the file `table`. */
async function withImage(t: Test, options = ''): Promise<DataHost> {
  const host = await DataHost.create(t, { vms: 'ext4' });
  host.sh(`chmod 755 ${host.root}; rm var.img; truncate -s 16M var.img; mkfs.ext4 -q ${options} -d persist/db var.img`);
  return host;
}

/** Prepares a start with this declaration. Returns why the image stays too small. */
async function grow(host: DataHost, place: Partial<DataPlace>, vm: DriverVm = wiki(), layout = host.host.layout) {
  await changePlacesRecord(layout, 'wiki', { places: [{ ...VAR, ...place }] });
  await growImages(layout, host.store, vm);
  return (await readPlacesRecord(layout, 'wiki')).notGrown?.[0]?.why;
}

/** The MiB of the image and of its file system, which must be whole and have its file. */
function sizes(host: DataHost): number[] {
  host.sh('e2fsck -fn var.img >/dev/null 2>&1; debugfs -R "cat table" var.img 2>/dev/null | cmp - persist/db/table');
  const field = (name: string) => Number(host.sh(`dumpe2fs -h var.img 2>/dev/null | sed -n 's/^${name}: *//p'`));
  return [Number(host.sh('wc -c <var.img')), field('Block count') * field('Block size')].map((one) => one / 2 ** 20);
}

await t.test('an image and its ext4 grow, and never shrink', async (t) => {
  const host = await withImage(t);
  t.same([await grow(host, { sizeMib: 64 }), sizes(host)], [undefined, [64, 64]]);
  const changed = host.sh('stat -c %y var.img');
  for (const sizeMib of [64, 16]) t.equal(await grow(host, { sizeMib }), undefined);
  t.equal(host.sh('stat -c %y var.img'), changed);
});

await t.test('an end that ext4 cannot use stays in the image', async (t) => {
  const host = await withImage(t, '-b 4096 -i 4096');
  t.same([await grow(host, { customSizeMib: 129 }), sizes(host)], [undefined, [129, 128]]);
});

await t.test("the programs run as the hypervisor's user, and only on that user's files", async (t) => {
  const host = await withImage(t);
  const layout = new Layout({ stateDir: `${host.directory}/..`, gcrootsDir: `${host.root}/roots`, owner: OWNER });
  t.same([await grow(host, { sizeMib: 32 }, wiki(), layout), sizes(host)], [undefined, [16, 16]]);
  host.sh('chown 71:72 var.img; chmod 600 var.img');
  t.same([await grow(host, { sizeMib: 32 }, wiki(), layout), sizes(host)], [undefined, [32, 32]]);
  t.equal(host.sh("stat -c '%u %a' var.img"), '71 600');
});

await t.test('the file system of a volume grows to it, also on a block device', async (t) => {
  const host = await withImage(t);
  const { pool } = await LoopStore.pool(t, host.pool);
  host.store.driver = () => pool;
  await host.adopt({ ...IMAGE, sizeMib: 16 });
  const volume = { ...IMAGE, sizeMib: 48 };
  await host.store.grow(volume);
  await host.start([volume]);
  t.same([await grow(host, { sizeMib: 100 }, wiki([volume])), sizes(host)], [undefined, [48, 48]]);
});

await t.test('what is not safe is left to the guest', async (t) => {
  const host = await withImage(t, '-O ^resize_inode');
  const advice = /only the guest can grow it safely: add `fileSystems."\/var".autoResize = true;`/;
  t.match(await grow(host, { sizeMib: 200 }), advice, 'data would have to move');
  t.same([await grow(host, { sizeMib: 200, isResizedByGuest: true }), sizes(host)], [undefined, [200, 16]]);

  host.sh('rm var.img; truncate -s 16M var.img; mkfs.ext4 -q -d persist/db var.img');
  const shared = wiki([], { spec: { ...wiki().spec, sharedStorage: ['var.img'] } });
  t.match(await grow(host, { sizeMib: 32 }, shared), advice, 'on shared storage');
  t.same([await grow(host, { mountPoint: undefined }), sizes(host)], [undefined, [32, 16]], 'not mounted');

  for (const [fsType, sizeMib] of [
    ['xfs', 300],
    ['btrfs', 128],
  ] as const) {
    host.sh(`rm var.img; truncate -s ${sizeMib}M var.img; mkfs.${fsType} -q var.img >/dev/null`);
    t.equal(await grow(host, { fsType, sizeMib }), undefined);
    t.match(
      await grow(host, { fsType, sizeMib: sizeMib + 32 }),
      `has ${sizeMib + 32}M, but its file system only ${sizeMib}M`,
    );
  }
});

await t.test('a full host and a damaged file system change nothing', async (t) => {
  const host = await withImage(t);
  t.match(await grow(host, { sizeMib: 4096 }), /^has 16M instead of 4G, because its host has only \d+M free there/);
  t.same(sizes(host), [16, 16]);
  host.sh('debugfs -w -R "clri <2>" var.img 2>/dev/null');
  t.match(await grow(host, { sizeMib: 32 }), /its check has failed/);
  t.match(host.sh('e2fsck -fn var.img 2>&1 || true'), /Root inode is not a directory/, 'only its owner repairs that');
});

await t.test('an interrupted growth is repaired before the guest starts', async (t) => {
  const host = await withImage(t);
  // resize2fs is killed at its first write beyond the old end, and then the sandbox fails.
  const script = `[ ! -e ${host.root}/broken ] || exit 1
    case "$*" in *resize2fs*) if [ ! -e ${host.root}/once ]; then
      touch ${host.root}/once ${host.root}/broken; shift 2; set -- --fsize=16777216 "$@"
    fi; esac`;
  host.precede(t, 'prlimit', script);
  await t.rejects(grow(host, { sizeMib: 200 }), { message: /was interrupted, and e2fsck cannot repair that/ });
  t.match(host.sh('dumpe2fs -h var.img 2>&1'), /with errors/);
  host.sh(`rm ${host.root}/broken`);
  t.same([await grow(host, { sizeMib: 200 }), sizes(host)], [undefined, [200, 200]]);
});
