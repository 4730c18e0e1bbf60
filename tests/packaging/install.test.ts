/** What npm packs is all that n3xctl, n3xd and n3x-sim need beside the packages that it names. */

import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readFile, realpath, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { call } from '@n3x/agent/api/test-cluster';
import t from 'tap';
import { Cluster, until } from '../e2e/cluster.ts';
import { Session } from '../e2e/session.ts';

const ROOT = resolve(import.meta.dirname, '..', '..');
const run = promisify(execFile);

const directory = await mkdtemp(join(tmpdir(), 'n3x-install-'));
t.teardown(() => rm(directory, { recursive: true }));
const modules = join(directory, 'node_modules');
const installed = join(modules, 'n3x');
const { dependencies, bin } = JSON.parse(await readFile(join(ROOT, 'package.json'), 'utf8')) as {
  dependencies: Record<string, string>;
  bin: Record<string, string>;
};

t.before(async () => {
  const packed = await run('npm', ['pack', '--json', '--ignore-scripts', '--pack-destination', directory], {
    cwd: ROOT,
  });
  const [{ filename }] = JSON.parse(packed.stdout) as [{ filename: string }];
  await mkdir(installed, { recursive: true });
  await run('tar', ['-xzf', join(directory, filename), '-C', installed, '--strip-components=1']);
  for (const name of Object.keys(dependencies)) {
    await mkdir(dirname(join(modules, name)), { recursive: true });
    await symlink(await realpath(join(ROOT, 'node_modules', name)), join(modules, name));
  }
});

function program(name: string, args: readonly string[]) {
  return run(process.execPath, [join(installed, bin[name] ?? ''), ...args], { cwd: directory });
}

t.test('the programs start', async (t) => {
  t.match((await program('n3xctl', ['--help'])).stdout, /Usage: n3xctl/);
  t.match((await program('n3xd', ['--version'])).stdout, /^\d+\.\d+\.\d+$/m);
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
  }
});

t.test('the simulator plants bugs in the sources that came along', async (t) => {
  const { stdout } = await program('n3x-sim', ['mutants', '--only', 'apply-twice', '--searches', '1', '--json']);
  t.match(JSON.parse(stdout), [{ name: 'apply-twice', seeds: [Number] }]);
});

t.test('npm can read every manifest', async (t) => {
  for (const name of ['agent', 'cli', 'core', 'sim']) {
    const path = join(ROOT, 'packages', name, 'package.json');
    t.notMatch(await readFile(path, 'utf8'), /"(workspace|link|catalog):/, dirname(path));
  }
});
