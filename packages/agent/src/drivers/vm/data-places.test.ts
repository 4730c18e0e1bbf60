/** No guest starts on an empty image or share in the place of its data. Needs root, for mounts. */
import type { DataPlace } from '@n3x/core/model/data-place';
import t, { type Test } from 'tap';
import { DataHost, IMAGE, MARKER, wiki } from '../storage/declared/test-host.ts';
import { installPlaces, preparePlaces } from './data-places.ts';

const VAR: DataPlace = { type: 'image', path: 'var.img', mountPoint: '/var' };
const share = (path: string): DataPlace => ({ type: 'share', path, mountPoint: `/${path}` });

async function setUp(t: Test) {
  const host = await DataHost.create(t, { vms: 'ext4' });
  const { layout } = host.host;
  return {
    host,
    install: (places: DataPlace[], vm = wiki()) => installPlaces(layout, vm, '/nix/store/runner', places),
    start: (vm = wiki()) => preparePlaces(layout, vm, MARKER),
  };
}

await t.test('a new share gets its source, and an outer share keeps its owner', async (t) => {
  const { host, install, start } = await setUp(t);
  await install(['persist/db/log/today', 'persist', 'new/inner', 'new'].map(share));
  await start();
  t.equal(
    host.sh("stat -c '%u %a' persist persist/db persist/db/log/today new/inner | xargs"),
    '73 750 71 2770 0 775 0 775',
  );

  host.sh('mkdir ../other; ln -s ../../other persist/planted');
  await install(['persist', 'persist/planted/log'].map(share));
  await t.rejects(start());
  t.equal(host.sh('ls -A ../other'), '');
});

await t.test('an image or a share that has gone is not made again', async (t) => {
  const { host, install, start } = await setUp(t);
  await install([VAR, share('persist')]);
  await start();
  for (const path of ['var.img', 'persist']) {
    host.sh(`mv ${path} away`);
    await t.rejects(start(), {
      reason: 'VolumeMissing',
      message: new RegExp(`${path} of wiki is missing on this host`),
    });
    host.sh(`test ! -e ${path}; mv away ${path}`);
  }
  await t.resolves(start());
});

await t.test('a share whose file system is not mounted yet waits for it', async (t) => {
  const { host, install, start } = await setUp(t);
  const mount = 'mount --bind persist dataset';
  host.sh(`mkdir dataset; ${mount}`);
  await install([share('dataset/db')]);
  await start();
  host.sh('umount dataset');
  await t.rejects(start(), {
    message: /share dataset\/db of wiki was on \S+\/dataset, which is not mounted: mount it/,
  });
  t.equal(host.sh('ls -A dataset'), '');
  host.sh(mount);
  await t.resolves(start());
});

await t.test('shared storage is never created', async (t) => {
  const { host, install, start } = await setUp(t);
  const nas = `${host.root}/nas`;
  const vm = wiki([], { spec: { ...wiki().spec, sharedStorage: [nas] } });
  await install([share(`${nas}/wiki`)], vm);
  await t.rejects(start(vm), { reason: 'VolumeMissing', message: /is missing on this host/ });
});

await t.test('a build that renames data, or drops a volume, is not installed', async (t) => {
  const { host, install } = await setUp(t);
  await install([VAR]);
  const renamed = [{ ...VAR, path: 'data.img' }];
  await t.rejects(install(renamed), {
    reason: 'DataDropped',
    message: /so \/var would be empty: .* stop the VM and move/,
  });
  await t.rejects(install([], wiki([IMAGE], { neededVolumes: ['var'] })), {
    message: /no longer has the image var.img/,
  });
  host.sh('mv var.img data.img');
  await t.resolves(install(renamed), 'the way out works');
});
