/** `diff --flake`, `apply --flake` and `export --nix`, with a real daemon, Nix and Git. No guest runs. */
import { join } from 'node:path';
import { runCli } from '@n3x/cli/testing/run-cli';
import t from 'tap';
import { type Content, OFFLINE, TestFlake } from '../flakes/test-flake.ts';
import { Cluster } from './cluster.ts';

t.setTimeout(600_000);

const cluster = await Cluster.create(2);
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const empty = cluster.host(1);
for (const host of [n1, empty]) {
  await host.start();
  await host.ok(['cluster', 'init']);
}

const flake = new TestFlake(join(cluster.directory, 'infra'));
const remote = join(cluster.directory, 'infra.git');
flake.git('init', '--quiet', '--bare', '--initial-branch', 'main', remote);
flake.git('remote', 'add', 'origin', remote);
const push = () => flake.git('push', '--quiet', '--set-upstream', 'origin', 'main');

const env = { PATH: process.env['PATH'] ?? '', HOME: cluster.directory, NIX_CONFIG: OFFLINE };
const ctl = (line: string, host = n1) =>
  runCli(['--socket', host.socket, ...line.split(' ')], { cwd: flake.directory, env });
const module = (word: string) => `{ microvm.kernelParams = [ "${word}" ]; }\n`;
/** No host has this label, so nothing is built. */
const IDLE = { power: 'stopped', require: { rack: 'none' } };
const content = (home: object = {}, shop: object = {}): Content => ({
  collections: {
    home: { networks: { lan: { ipv4: '10.9.0.0/24' } }, vms: { db: { ...IDLE, disk: '1G' }, ...home } },
    shop: { projects: { shop: { memory: '8G' } }, sets: { 'shop.web': { ...IDLE, count: 2 } }, ...shop },
  },
  guestModules: { db: './db.nix' },
});
const moduleOfDb = async () => {
  const { source } = (await n1.vm('db')).spec;
  return source.kind === 'inline' && source.modules[0]?.kind === 'flake' ? source.modules[0].ref : undefined;
};

t.test('hosts get the commit from the remote, so it must be there', async (t) => {
  flake.write({ 'db.nix': module('a') }).declare(content());
  const rev = flake.commit();
  const { code, stdout } = await ctl('diff --flake .');
  t.equal(code, 11);
  const [, id] = /collection home: 2 to create\ncollection shop: 2 to create \(plan (\w+)\)\n$/.exec(stdout) ?? [];
  t.match(await ctl('apply --flake .'), {
    code: 2,
    stderr: /^n3xctl: nothing was done, .* for db, but commit \w{7} is not on origin: push it\n$/,
  });
  push();
  t.match(await ctl(`apply --flake . --plan ${id}`), { code: 0, stdout: /home: 2 created\n.*shop: 2 created\n$/ });
  t.equal(await moduleOfDb(), `git+file://${remote}?ref=main&rev=${rev}`);
});

t.test('each spelling of the checkout gives hosts its remote', async (t) => {
  const { directory } = flake;
  const rev = flake.git('rev-parse', 'HEAD');
  const refFor = async (written: string) => {
    const { stdout, stderr } = await ctl(`apply --flake ${written} --collection home --no-guests --prune`, empty);
    const { source } = (await empty.vm('db')).spec;
    await empty.ok(['vm', 'delete', 'db', '--yes']);
    return source.kind === 'inline' && source.modules[0]?.kind === 'flake' ? source.modules[0].ref : stdout + stderr;
  };
  const pinned = `git+file://${remote}?ref=main&rev=${rev}`;
  for (const written of ['.', './', '~/infra', directory, 'git+file:.', `git+file://${directory}`]) {
    t.equal(await refFor(`${written}?submodules=1`), `${pinned}&submodules=1`, written);
  }
  for (const written of ['path:.', `path:${directory}`, '.?ref=main', `.?rev=${rev}`])
    t.equal(await refFor(written), pinned, written);
  t.equal(await refFor(`git+file://${directory}/.git?ref=main`), `git+file://${directory}/.git?ref=main&rev=${rev}`);
  await empty.ok(['network', 'delete', 'lan', '--yes']);
});

t.test('a guest stays at its commit until its system changes', async (t) => {
  const before = await moduleOfDb();
  flake.write({ 'README.md': 'not committed' }).declare(content({ other: IDLE }));
  t.match(
    await ctl('apply --flake .'),
    { code: 0, stdout: /home: 1 created, 2 unchanged/ },
    'no guest needs the changes',
  );
  t.equal(await moduleOfDb(), before);

  flake.write({ 'db.nix': module('b') });
  t.match(await ctl('diff --flake .'), {
    code: 0,
    stderr: /^note: the systems of db were not compared.*add --guests\n$/,
  });
  t.match(await ctl('diff --flake . --guests'), { code: 11, stdout: /^~ vm db\n.*modules.*-dirty/ });
  t.match(await ctl('apply --flake .'), { code: 2, stderr: /for db, but .* has changes that are not committed/ });

  const rev = flake.commit();
  push();
  const skipped = await ctl('apply --flake . --no-guests -o json');
  t.match(JSON.parse(skipped.stdout), { notCompared: ['db'], collections: [{ changed: false }, { changed: false }] });
  t.match(await ctl(`apply --flake git+file://${remote}?ref=main --collection home`), { code: 0, stdout: /1 changed/ });
  t.equal(await moduleOfDb(), `git+file://${remote}?ref=main&rev=${rev}`);
});

t.test('one refusal stops all collections, and an object that moves is not pruned', async (t) => {
  flake.declare(content({ more: IDLE }, { vms: { 'shop.big': { ...IDLE, memory: '64G' } } }));
  t.match(await ctl('apply --flake . --no-guests'), {
    code: 7,
    stderr: /n3x.collections.shop.vms."shop.big": nothing was done, because vm shop.big is refused/,
  });
  t.equal((await ctl('vm show more')).code, 3);

  flake.declare(content({}, { vms: { other: IDLE } }));
  t.match(await ctl('apply --flake . --no-guests --prune --collection home'), {
    code: 7,
    stderr: /would delete vm other, which has moved to collection shop/,
  });
  t.match(await ctl('apply --flake . --no-guests --take'), { code: 0, stdout: /shop: 1 taken over/ });
  t.match(await ctl('diff --flake . --collection shpo'), {
    code: 2,
    stderr: /no collection shpo: it has home and shop|home, shop/,
  });
});

t.test('an export gives an empty cluster the same export', async (t) => {
  await n1.ok([
    'vm',
    'create',
    'by-hand',
    '--no-start',
    '--require',
    'rack=none',
    '--module',
    join(flake.directory, 'db.nix'),
  ]);
  await n1.ok(['network', 'create', 'mesh', '--ipv4', '10.8.0.0/24', '--vxlan', 'auto', '--no-wait']);
  const exported = (await ctl('export --nix')).stdout;
  t.match(exported, /vms.by-hand = {[^}]+}[^}]+nixpkgs = "default";[^}]+extra.spec.source = /);
  const outputs = 'n3x = { version = 1; inherit ((import ./cluster.nix).n3x) collections; };';
  flake.write({ 'cluster.nix': exported }).declare({ outputs });
  t.match(await ctl('apply --flake .', empty), { code: 0, stdout: /cluster: 7 created/ });
  t.equal((await ctl('export --nix', empty)).stdout, exported);
  t.match(
    await ctl('diff --flake . --take'),
    { code: 11, stdout: /^collection cluster: 7 to take over /m },
    'and it changes nothing here',
  );
});

t.test('an export names the flake of its checkout by a dot', async (t) => {
  const create = (name: string, branch: string) =>
    empty.ok(['vm', 'create', name, '--no-start', '--require', 'rack=none', '--flake', `${branch}#n1`]);
  await create('wiki', `git+file://${remote}?ref=main`);
  await create('trial', `git+file://${remote}?ref=testing`);
  const { stdout, stderr } = await ctl('export --nix', empty);
  t.match(stdout, /vms.wiki = {[^}]*flake = "\.#n1";/);
  t.match(stdout, /vms.trial = {[^}]*flake = "git\+file:[^"]*ref=testing#n1";/);
  t.match(stderr, /put this file into git\+file:\S+ref=main, whose commits then update wiki\n/);
});
