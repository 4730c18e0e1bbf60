/** n3xd reads flakes through n3xctl, with the real Nix and Git. */
import { chmodSync, existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { scratch } from '@n3x/agent/base/test-scratch';
import { type FlakeRequest, readFlake } from '@n3x/agent/nix/flake-reader';
import type { Declaration } from '@n3x/core/api/collection-routes';
import t, { type Test } from 'tap';
import { until } from '../e2e/until.ts';
import { type Content, flakeText, OFFLINE, TestFlake, TINY_GUEST } from './test-flake.ts';

t.setTimeout(600_000);

const ENDLESS = 'n3x = let go = n: if n == 0 then 0 else go (n - 1) + go (n - 1); in builtins.seq (go 64) { };';
const OWN_GUEST = `nixosConfigurations.own = inputs.nixpkgs.lib.nixosSystem {
  system = "x86_64-linux";
  modules = [ inputs.microvm.nixosModules.microvm ./own.nix ];
};`;
const module = (word: string) => `{ microvm.kernelParams = [ "${word}" ]; }\n`;

/** A repository, and a Nix that notes the first word of each call. */
async function setUp(t: Test) {
  const directory = await scratch(t);
  process.env['XDG_CACHE_HOME'] = join(directory, 'cache');
  const binary = join(directory, 'nix');
  const log = join(directory, 'calls');
  writeFileSync(binary, `#!/bin/sh\necho "$3 $$" >>${log}\nexec nix "$@"\n`);
  chmodSync(binary, 0o755);
  const nix = { binary, extraConfig: OFFLINE, buildTimeoutMs: 1 };
  const calls = () => (existsSync(log) ? readFileSync(log, 'utf8').trim().split('\n') : []);
  const evaluations = () => calls().filter((line) => line.startsWith('eval '));
  const read = (flake: string, more: Partial<FlakeRequest> = {}) => {
    rmSync(log, { force: true });
    const { signal } = new AbortController();
    return readFlake({ nix, directory, flake, existing: [], timeoutMs: 300_000, signal, ...more });
  };
  const objects = async (flake: string, existing: Declaration[] = [], more: Partial<FlakeRequest> = {}) =>
    (await read(flake, { existing, ...more })).collections.flatMap((one) => one.objects);
  return { directory, nix, repository: new TestFlake(join(directory, 'infra')), read, objects, evaluations };
}

/** The names of the objects that differ. */
function changed(before: readonly Declaration[], after: readonly Declaration[]): string[] {
  return after.flatMap((one, at) => (JSON.stringify(one) === JSON.stringify(before[at]) ? [] : one.name));
}

t.test('a guest gets the new commit only if it must be built again', async (t) => {
  const { repository, read, objects, evaluations } = await setUp(t);
  const content = (db: object = {}): Content => ({
    collections: { home: { vms: { db, own: { flake: '.#own' } }, sets: { 'shop.web': { count: 2 } } } },
    guestModules: { db: './db.nix', 'shop.web': '{ imports = [ ./web.nix ]; }' },
    outputs: OWN_GUEST,
  });
  repository.write({ 'db.nix': module('db'), 'web.nix': module('web'), 'own.nix': module('own') });
  repository.declare(content()).commit();
  const { collections, hosts } = await read(repository.pinned);
  const first = collections[0]?.objects ?? [];
  const ref = repository.pinned;
  t.same(hosts, ['own']);
  t.equal(evaluations().length, 4, 'new guests are evaluated');
  t.match(first, [
    {
      name: 'db',
      spec: { source: { modules: [{ ref, attribute: 'n3x.guestModules.db' }], nixpkgs: /tiny-guest\?narHash=/ } },
    },
    { name: 'own', spec: { source: { kind: 'flake', ref, attribute: 'own' } } },
    { name: 'shop.web', template: { source: { modules: [{ ref, attribute: 'n3x.guestModules.shop_web' }] } } },
  ]);

  repository.write({ 'README.md': 'hello' }).commit();
  t.same(await objects(repository.pinned, first), first, 'a README changes nothing');
  t.equal(evaluations().length, 4);

  repository.write({ 'web.nix': module('web2'), 'own.nix': module('own2') }).commit();
  t.same(changed(first, await objects(repository.pinned, first)), ['own', 'shop.web']);
  t.equal(evaluations().length, 4, 'the old systems are remembered');

  repository.declare(content({ labels: { a: 'b' } })).commit();
  t.match((await objects(repository.pinned, first.slice(0, 1)))[0], {
    spec: { labels: { a: 'b' }, source: { modules: [{ ref }] } },
  });

  repository.declare(content({ memory: '256M', net: ['lan', 'tap,network=dmz,routed'] })).commit();
  t.match((await objects(repository.pinned, first.slice(0, 1)))[0], {
    spec: { source: { modules: [{ ref: repository.pinned }] } },
  });
  t.equal(evaluations().length, 4, 'a guest that is built anyway is not compared');

  repository.write({ 'db.nix': '{ microvm.nope = 1; }' }).declare(content()).commit();
  for (const existing of [first, []]) {
    await t.rejects(objects(repository.pinned, existing), {
      retriable: false,
      message: /^the guest db does not evaluate: the option `microvm.nope` does not exist/,
    });
  }
});

t.test('the URL of its own branch means the flake itself', async (t) => {
  const { repository, objects } = await setUp(t);
  const url = `git+file://${repository.directory}?ref=refs/heads/main`;
  const vms = { own: { flake: `${url}#own` }, other: { flake: `${url.replace(/main$/, 'testing')}#own` } };
  repository.write({ 'own.nix': module('own') });
  repository.declare({ collections: { home: { vms } }, outputs: OWN_GUEST }).commit();
  const first = await objects(repository.pinned);
  t.match(
    first.find(({ name }) => name === 'own'),
    { spec: { source: { ref: repository.pinned } } },
  );
  repository.write({ 'own.nix': module('own2') }).commit();
  t.same(changed(first, await objects(repository.pinned, first)), ['own']);
});

t.test('a flake in a folder, without inputs, in a repository that moves', async (t) => {
  const { directory, nix, repository, objects } = await setUp(t);
  const content = { collections: { home: { vms: { db: {} } } }, guestModules: { db: '../db.nix' }, inputs: {} };
  repository
    .write({ 'db.nix': module('db') })
    .declare(content, 'sub')
    .commit();
  const at = (flake: TestFlake) => `${flake.pinned}&dir=sub`;
  const first = await objects(at(repository));
  t.match(first, [{ spec: { source: { modules: [{ ref: at(repository) }], nixpkgs: undefined } } }]);

  repository.commit();
  const known = { nix: { ...nix, nixpkgs: TINY_GUEST, microvm: TINY_GUEST } };
  t.same(await objects(at(repository), first, known), first);
  t.same(changed(first, await objects(at(repository), first)), ['db'], 'without sources, nothing can be compared');

  const moved = new TestFlake(join(directory, 'moved'));
  moved.git('pull', '--quiet', repository.directory, 'main');
  t.same(await objects(at(moved), first, known), first, 'the old address still works');
  renameSync(repository.directory, join(directory, 'gone'));
  t.match(await objects(at(moved), first, known), [{ spec: { source: { modules: [{ ref: at(moved) }] } } }]);

  const lost = JSON.parse(
    JSON.stringify(first)
      .replace('/infra?', '/moved?')
      .replace(/rev=\w{4}/, 'rev=0123'),
  );
  t.same(changed(lost, await objects(at(moved), lost, known)), ['db'], 'a commit that is gone counts as different');
});

t.test('a wrong commit is one line, and is not worth another try', async (t) => {
  const { repository, read } = await setUp(t);
  const refused = async (content: Content | string, message: RegExp) => {
    const text = typeof content === 'string' ? content : flakeText({ inputs: {}, ...content });
    repository.write({ 'flake.nix': text }).commit();
    await t.rejects(read(repository.pinned), { name: 'DriverFailure', retriable: false, message });
  };
  repository.declare({ inputs: {} }).commit();
  t.same(await read(repository.pinned), { collections: [], hosts: [] });
  await refused(
    '{ outputs = _: { n3x = nope; }; }',
    /^\S+ does not evaluate: undefined variable 'nope' at flake.nix:1:\d+$/,
  );
  await refused({ outputs: 'n3x.version = 2;' }, /does not have version 1: upgrade n3x/);
  await refused(
    { collections: { a: { vms: { db: { memroy: '1G' } } } } },
    /^n3x.collections.a.vms.db: .*memroy.*memory/,
  );
  await refused(
    { collections: { a: { vms: { db: {} } }, b: { sets: { db: { count: 1 } } } } },
    /db is already used at/,
  );
  await refused({ inputs: { nixpkgs: TINY_GUEST } }, /does not lock all inputs: run `nix flake lock`/);
});

t.test('a server that is away is worth another try, also if Nix has a copy of it', async (t) => {
  const { repository, read } = await setUp(t);
  const overSsh = () => repository.pinned.replace('git+file://', 'git+ssh://git.invalid');
  const refused = 'echo "ssh: connect to host git.invalid port 22: Connection refused" >&2; false';
  const away = { retriable: true, message: /^cannot fetch .*: ssh: connect to host .* refused$/ };
  t.teardown(() => delete process.env['GIT_SSH_COMMAND']);
  repository.declare({ inputs: {}, outputs: `# ${repository.directory}` }).commit();
  Object.assign(process.env, { GIT_SSH_VARIANT: 'simple', GIT_SSH_COMMAND: refused });
  await t.rejects(read(overSsh()), away);
  process.env['GIT_SSH_COMMAND'] = 'serve() { sh -c "$2"; }; serve';
  t.same(await read(overSsh()), { collections: [], hosts: [] });
  process.env['GIT_SSH_COMMAND'] = refused;
  repository.commit();
  await t.rejects(read(overSsh()), away);
  await t.rejects(read(overSsh().replace(/&rev=.*/, '')), away, 'a branch is not taken from the cache');
});

t.test('a flake that never ends is stopped by the time, the memory or a signal', async (t) => {
  const { directory, repository, read, evaluations } = await setUp(t);
  const isOver = () => !evaluations().some((line) => existsSync(`/proc/${line.split(' ')[1]}/cwd`));
  process.env['TMPDIR'] = directory;
  repository.declare({ inputs: {}, outputs: ENDLESS }).commit();
  await t.rejects(read(repository.pinned, { timeoutMs: 3000 }), { reason: 'BuildTimedOut', message: /limit of 3 s$/ });
  await until('Nix has ended', 30_000, async () => isOver());

  const ending = new AbortController();
  const reading = read(repository.pinned, { signal: ending.signal });
  await until('Nix evaluates', 60_000, async () => evaluations().length > 0);
  ending.abort(new Error('enough'));
  await t.rejects(reading, { message: /^enough$/ });
  await until('Nix has ended', 30_000, async () => isOver());
  t.same(
    readdirSync(directory).filter((name) => name.startsWith('n3x-flake-')),
    [],
  );

  process.env['GC_MAXIMUM_HEAP_SIZE'] = '512M';
  repository
    .declare({ inputs: {}, outputs: 'n3x.version = builtins.length (builtins.genList (n: n) 999999999);' })
    .commit();
  await t.rejects(read(repository.pinned), { retriable: false, message: /more memory than its limit of 512M/ });
});
