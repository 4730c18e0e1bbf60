/** No guest starts on an empty image or share in the place of its data. Needs root, for mounts. */
import type { DataPlace } from '@n3x/core/model/volume/data-place';
import t, { type Test } from 'tap';
import { changePlacesRecord } from '../microvm/places-file.ts';
import { DataHost, MARKER } from '../storage/declared/test-host.ts';
import { IMAGE, SHARE, wiki } from '../storage/declared/test-wiki.ts';
import { installPlaces, noteCreatedImages, preparePlaces } from './data-places.ts';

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

await t.test('no guest begins to keep data in memory', async (t) => {
  const { host, install, start } = await setUp(t);
  const { spec } = wiki();
  host.sh('mkdir memory; mount -t tmpfs none memory; mkdir memory/empty memory/keys; touch memory/keys/key');
  const memory = host.host.layout.path('wiki', 'memory');
  const tried = async (place: DataPlace, run = () => start()) => {
    await changePlacesRecord(host.host.layout, 'wiki', { places: undefined, seen: [] });
    await install([place]);
    await run();
  };
  const image = { ...VAR, path: `${memory}/new/var.img` };
  for (const place of [image, share('memory/empty'), share('memory/new')])
    await t.rejects(tried(place), { reason: 'VolumeMissing', message: /of wiki is in memory, so a reboot would/ });
  t.equal(host.sh('ls memory | xargs'), 'empty keys');
  await t.resolves(tried(share('memory/keys')), 'files of the host');
  await t.resolves(tried({ ...share('memory/empty'), mountPoint: '/var/log/journal' }));
  for (const more of [{ disposable: true }, { backupExclude: ['/var'] }])
    await t.resolves(tried(image, () => start(wiki([], { spec: { ...spec, ...more } }))));
  await tried(share('memory/empty'), () => preparePlaces(host.host.layout, wiki(), MARKER, true));
  await t.resolves(start(), 'a guest that has run like that starts again');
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
    message: /so \/var would be empty: .* move \S+\/var.img to \S+\/data.img$/,
  });
  await t.rejects(install([], wiki([IMAGE], { neededVolumes: ['var'] })), {
    message: /no longer has the image var.img/,
  });
  host.sh('mv var.img data.img');
  await t.resolves(install(renamed), 'the way out works');
});

await t.test('an image that the first run has created is not made again', async (t) => {
  const { host, install, start } = await setUp(t);
  const image = { ...VAR, path: `${host.root}/vms/outside.raw` };
  await install([image]);
  await start();
  await t.resolves(start(), 'the runner has not got that far');
  host.sh(`touch ${image.path}`);
  await noteCreatedImages(host.host.layout, 'wiki');
  host.sh(`rm ${image.path}`);
  await t.rejects(start(), { message: /is missing on this host/ });
});

await t.test('a place that has lost its volume does not start empty', async (t) => {
  const { host, install, start } = await setUp(t);
  const vm = wiki([], { detachedPaths: ['data'] });
  await install([share('data')], vm);
  host.sh('mkdir -p data/empty');
  await t.rejects(start(vm), { message: /share data of wiki has lost its volume, and would be empty/ });
  host.sh('touch data/mine');
  await t.resolves(start(vm));
});

await t.test('a VM comes to no host that lacks its read-only share or its shared storage', async (t) => {
  const { host, install, start } = await setUp(t);
  const keys = { ...share(`${host.root}/keys`), readOnly: true, isOccupied: true } as const;
  const nas = share(`${host.root}/nas`);
  const made = { runner: '/nix/store/runner', pins: [] };
  const vm = wiki([], { made, spec: { ...wiki().spec, sharedStorage: [nas.path] } });
  await t.rejects(install([nas], vm), { message: /nas of wiki is missing on this host/ });
  for (const prepare of ['true', `mkdir ${keys.path}`]) {
    host.sh(prepare);
    await t.rejects(install([keys], vm), { message: /keys of wiki is missing or empty on this host/ });
  }
  host.sh(`touch ${keys.path}/age.txt`);
  await install([keys], vm);
  host.sh(`rm -r ${keys.path}`);
  await t.rejects(start(vm), { message: /keys of wiki is missing on this host/ });
});

await t.test("no VM gets another one's image, and no folder that another one uses becomes a volume", async (t) => {
  const { host, install } = await setUp(t);
  const { layout } = host.host;
  await install([VAR, share('persist')]);
  await layout.create('twin', MARKER);
  const ofTwin = (place: DataPlace) =>
    installPlaces(layout, wiki([], { name: 'twin' }), '/nix/store/runner', [
      { ...place, path: layout.path('wiki', place.path) },
    ]);
  await t.rejects(ofTwin(VAR), { message: /var.img belongs to VM wiki: give twin a relative path/ });
  await ofTwin(share('persist/db'));
  await t.rejects(host.adopt(SHARE), { message: /is also used by the microVM twin/ });
});
