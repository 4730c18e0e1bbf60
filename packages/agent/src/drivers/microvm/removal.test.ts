/** Removals on real file systems. Needs root, for mounts. */
import { execFileSync } from 'node:child_process';
import { promises as fs } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { rm } from '../../base/disk.ts';
import { mountPointsIn } from '../../base/mounts.ts';
import { setAsideIn } from '../../base/set-aside.ts';
import { scratch } from '../../base/test-scratch.ts';
import { Layout } from './layout.ts';
import type { Marker } from './marker.ts';

const MARKER: Marker = { format: 1, uid: 'u', epoch: 1, builtGeneration: 0, restarts: 0, volumes: [], run: null };
const OWN = `touch flake console.log.1 web.pid .built.json.tmp; mkfifo console.in; mkdir -p definition disks empty/er
  touch definition/flake.nix; ln -s /pool/v1-0/volume.img disks/data.img`;

async function claim(layout: Layout): Promise<void> {
  if ((await layout.names()).includes('web')) await layout.createInExistingDirectory('web', MARKER);
  else await layout.create('web', MARKER);
}

/** A host with the VM `web`, and a file in `nas`. `prepare` runs before the VM is created. */
async function setUp(t: Test, prepare = '') {
  const root = await scratch(t);
  t.teardown(async () => {
    for (const mount of (await mountPointsIn(root)).reverse()) execFileSync('umount', [mount]);
  });
  const sh = (script: string) => execFileSync('sh', ['-ec', script], { cwd: root, encoding: 'utf8' }).trim();
  sh(`mkdir vms nas; echo precious >nas/file; ${prepare}`);
  const stateDir = join(root, 'vms');
  const layout = new Layout({ stateDir, gcrootsDir: join(root, 'roots'), owner: undefined });
  await claim(layout);
  await layout.install('web', '/nix/store/runner');
  sh(`cd vms/web; ${OWN}`);
  const tree = (path = 'none') => sh(`find ${path} -mindepth 1 -printf '%P\\n' | LC_ALL=C sort | xargs`);
  return { root, stateDir, layout, sh, tree };
}

t.test('a VM without data leaves nothing', async (t) => {
  const { layout, tree } = await setUp(t);
  t.equal(await layout.remove('web'), undefined);
  t.equal(tree('vms'), '');
});

t.test('data is set aside whole, also under names that n3x uses', async (t) => {
  const { layout, sh, tree } = await setUp(t);
  sh('cd vms/web; mkdir -p db/empty old seed; touch var.img db/db.pid old/a seed/b; ln -s ../../nas link');
  await t.rejects(layout.removeFolder('web', 'seed'), { code: 'N3X_REFUSED' });
  t.equal(tree(await layout.remove('web')), 'db db/db.pid db/empty link old old/a seed seed/b var.img');
  t.same(await layout.names(), []);
});

t.test('each removal of a name keeps its own data', async (t) => {
  const { layout, sh } = await setUp(t, 'mkdir vms/.web.removed; echo 0 >vms/.web.removed/var.img');
  for (const round of [1, 2, 3]) {
    sh(`echo ${round} >vms/web/var.img`);
    await layout.remove('web');
    await claim(layout);
  }
  t.equal(sh('cat vms/.web*/var.img | sort | xargs'), '0 1 2 3');
});

t.test('only the paths that were given up are deleted', async (t) => {
  const { layout, sh, tree, root } = await setUp(t);
  sh('cd vms/web; mkdir -p share/nas; touch a.img a.img.bak disks/b.img share/c; ln -s ../../nas link');
  sh('mount --bind nas vms/web/share/nas');
  const givenUp = ['a.img', './disks/b.img', 'share/', 'share/nas/file', 'link/file', '', '..', '/', join(root, 'nas')];
  t.equal(tree(await layout.remove('web', givenUp)), 'a.img.bak link share');
  t.equal(tree('vms/web'), 'share share/nas share/nas/file');
});

t.test('mounts stay in place, and the name can be used again', async (t) => {
  const { layout, sh, tree } = await setUp(t);
  sh(`cd vms/web; mkdir -p 'a b/bind' tmp; touch 'a b/data' build.log; mount -t tmpfs none tmp; touch tmp/x.pid
    mount --bind ../../nas 'a b/bind'; mount --bind ../../nas/file build.log`);
  const mounted = 'a b a b/bind a b/bind/file build.log tmp tmp/x.pid';
  t.equal(tree(await layout.remove('web')), 'a b a b/data');
  t.equal(tree('vms/web'), mounted);
  t.equal((await layout.claim('web')).kind, 'free');
  await claim(layout);
  t.equal((await layout.claim('web')).kind, 'managed');
  for (const path of ['', 'a b/bind', 'tmp'])
    await t.rejects(rm(layout.path('web', path), { recursive: true, force: true }), { code: 'EBUSY' });
  t.equal(tree('vms/web'), mounted);
});

t.test('a directory that is a mount point keeps the data inside', async (t) => {
  const { layout, sh, tree, stateDir } = await setUp(t, 'mkdir own vms/web; mount --bind own vms/web');
  sh('touch own/var.img; umount vms/web');
  t.same(await layout.claim('web'), { kind: 'foreign' }, 'no VM starts empty while it is not mounted');
  sh('mount --bind own vms/web');
  const kept = await layout.remove('web');
  t.equal((await layout.claim('web')).kind, 'free');
  await claim(layout);
  await layout.remove('web', ['.']);
  t.equal(tree(kept), 'var.img');
  t.same(
    (await setAsideIn(stateDir)).map(({ path }) => path),
    [kept],
  );
});

t.test('a link in place of the directory is not followed', async (t) => {
  const { layout, sh, tree } = await setUp(t);
  sh('mv vms/web elsewhere; ln -s ../elsewhere vms/web');
  const before = tree('elsewhere');
  t.equal(sh(`readlink ${await layout.remove('web', ['.'])}`), '../elsewhere');
  t.equal(tree('elsewhere'), before);
});

t.test('a subvolume is never emptied', async (t) => {
  const { layout, sh, tree } = await setUp(t, 'truncate -s 128M disk; mkfs.btrfs -q disk; mount -o loop disk vms');
  sh('btrfs subvolume create vms/web/persist; touch vms/web/persist/file');
  const kept = (await layout.remove('web', ['persist'])) ?? '';
  await t.rejects(rm(kept, { recursive: true }), { message: /persist is a subvolume/ });
  t.equal(tree(kept), 'persist persist/file');
});

t.test('it works on a full disk', async (t) => {
  const { layout, sh, tree } = await setUp(t, 'truncate -s 8M disk; mkfs.ext4 -q disk; mount -o loop disk vms');
  t.match(sh('LC_ALL=C dd if=/dev/zero of=vms/web/var.img bs=1k 2>&1 || true'), /No space left/);
  t.equal(tree(await layout.remove('web')), 'var.img');
});

for (const mount of ['', 'mkdir share/nas; mount --bind ../../nas share/nas']) {
  t.test(`a removal that breaks off can be repeated, ${mount ? 'with' : 'without'} a mount`, async (t) => {
    const { layout, sh } = await setUp(t);
    sh(`cd vms/web; mkdir share; echo 1 >var.img; echo 2 >share/db.img; ${mount}`);
    // Each attempt gets one change further.
    let allowed = 0;
    for (const name of ['unlink', 'rmdir', 'rename'] as const) {
      const real = fs[name];
      t.capture(fs, name, async (...args: unknown[]) => {
        await Reflect.apply(real, fs, args);
        allowed -= 1;
        if (allowed === 0) throw new Error('killed');
      });
    }
    let attempts = 0;
    while ((await layout.claim('web')).kind === 'managed' && attempts < 50) {
      allowed = 1;
      attempts += 1;
      await layout.remove('web').catch((error: unknown) => t.match(error, { message: /^killed$/ }));
    }
    allowed = Number.POSITIVE_INFINITY;
    t.ok(attempts > 10);
    t.equal((await layout.claim('web')).kind, 'free');
    t.equal(sh("cat $(find vms/.web@* -name '*.img') | sort | xargs"), '1 2');
  });
}
