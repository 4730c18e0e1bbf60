/** `npm install -g` of the tarball needs no network, warns of nothing, and brings all that a user needs. */

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { call } from '@n3x/agent/api/test-cluster';
import t from 'tap';
import { Cluster, until } from '../e2e/cluster.ts';
import { Session } from '../e2e/session.ts';
import { bootsGuest } from './first-guest.ts';
import { pack, usersEnvironment } from './npm-package.ts';

const ROOT = resolve(import.meta.dirname, '..', '..');
const run = promisify(execFile);

const directory = await mkdtemp(join(tmpdir(), 'n3x-install-'));
t.teardown(() => rm(directory, { recursive: true }));
const prefix = join(directory, 'prefix');
const installed = join(prefix, 'lib/node_modules/n3x');
const manifest = await readFile(join(ROOT, 'package.json'), 'utf8');
const { version, bin } = JSON.parse(manifest) as { version: string; bin: Record<string, string> };

await t.test('npm packs and installs it', async (t) => {
  const { tarball, sources } = await pack(directory);
  t.equal(await readFile(join(sources, 'package.json'), 'utf8'), manifest, 'packing leaves the manifest as it was');
  t.notOk(existsSync(join(sources, 'packages/node_modules')));
  await rm(sources, { recursive: true });
  const env = usersEnvironment();
  const { stderr } = await run('npm', ['install', '-g', '--offline', '--prefix', prefix, tarball], { env });
  t.equal(stderr, '', 'without a warning');
  for (const name of ['n3xctl', 'n3xd']) {
    t.same(await run(join(prefix, 'bin', name), ['--version'], { env }), { stdout: `${version}\n`, stderr: '' }, name);
  }
});

await bootsGuest(t, prefix);

t.test('it brings the units, the alerts and the dashboards', async (t) => {
  for (const folder of ['packages/agent/systemd', 'packages/agent/monitoring']) {
    const files = (root: string) => readdir(join(root, folder), { recursive: true });
    t.same(await files(installed), await files(ROOT), folder);
  }
});

t.test('its units are those of service.nix', async (t) => {
  const parameters = 'n3x = "/usr/local"; path = [ "/usr/local" "/nix/var/nix/profiles/default" "/usr" ];';
  const expression = `(import ${installed}/nix/service.nix { ${parameters} }).files`;
  const { stdout } = await run('nix-instantiate', ['--eval', '--strict', '--json', '-E', expression]);
  for (const [name, text] of Object.entries(JSON.parse(stdout) as Record<string, string>)) {
    t.equal(await readFile(join(installed, 'packages/agent/systemd', name), 'utf8'), text, name);
  }
});

function program(name: string, args: readonly string[]) {
  return run(process.execPath, [join(installed, bin[name] ?? ''), ...args], { cwd: directory });
}

t.test('the programs start', async (t) => {
  t.match((await program('n3xctl', ['--help'])).stdout, /Usage: n3xctl/);
  t.equal((await program('n3x-sim', ['--version'])).stdout, `${version}\n`);
  t.match((await program('n3x-sim', ['list'])).stdout, /planted bugs/);
});

t.test('n3xd finds what it loads late: Cedar, and the remote API after a reload', async (t) => {
  const cluster = await Cluster.create(1);
  t.teardown(() => cluster.destroy());
  const host = cluster.host(0);
  host.program = join(installed, bin['n3xd'] ?? '');
  await cluster.form();
  const whatif = ['--socket', host.socket, 'whatif', 'host', host.name, 'dies', '--runs', '1'];
  t.match((await program('n3xctl', whatif)).stdout, /simulated runs/, 'n3xctl finds the simulator');
  const ui = new Session(process.execPath, [
    join(installed, bin['n3xctl'] ?? ''),
    '--socket',
    host.socket,
    'ui',
    '--no-open',
  ]);
  t.teardown(() => ui.kill());
  await ui.prints(/#code=/);
  for (const path of [
    '',
    'assets/main.js',
    'assets/watch-worker.js',
    'assets/style.css',
    'manual/',
    'manual/pages.js',
  ]) {
    const { status } = await fetch(`${/http:[^#]+/.exec(ui.printed)?.[0]}${path}`, { method: 'HEAD' });
    t.equal(status, 200, `n3xctl finds /${path} of its page`);
  }
  const text = 'forbid(principal is Key, action, resource is Host);';
  t.match(await call(host.socket, 'PUT', '/v1/policies/hosts', { text }), { json: { changed: true } });
  const ports = async () => (await run('ss', ['-Hltnp'])).stdout.split(`pid=${host.pid},`).length - 1;
  t.equal(await ports(), 1, 'a new host listens only for other hosts');
  for (const isOn of [true, false]) {
    host.api = isOn ? 'listen = ["127.0.0.1:0"]' : '';
    await host.configure();
    await host.kill('SIGHUP');
    await until(
      'the cluster knows',
      60_000,
      async () => ((await call(host.socket, 'GET', '/v1/hosts/n1')).at('facts.api') !== undefined) === isOn,
    );
    t.equal(await ports(), isOn ? 2 : 1);
    if (!isOn) continue;
    const page = (await call(host.socket, 'GET', '/v1/whoami')).at('cluster.pageUrl');
    for (const path of ['assets/main.js', 'manual/']) {
      t.match(
        (await run('curl', ['-skI', '--noproxy', '*', `${page}/${path}`])).stdout,
        /^HTTP\S+ 200/,
        `n3xd finds /${path}`,
      );
    }
  }
});

t.test('the simulator plants bugs in the sources that came along', async (t) => {
  const { stdout } = await program('n3x-sim', ['mutants', '--only', 'apply-twice', '--searches', '1', '--json']);
  t.match(JSON.parse(stdout), [{ name: 'apply-twice', seeds: [Number] }]);
});

t.test('npm can read every manifest, and all have one version', async (t) => {
  for (const name of await readdir(join(ROOT, 'packages'))) {
    const text = await readFile(join(ROOT, 'packages', name, 'package.json'), 'utf8');
    t.notMatch(text, /"(workspace|link|catalog):/, name);
    t.equal(JSON.parse(text).version, version, name);
  }
});
