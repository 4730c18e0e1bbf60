/** The cluster's revision of the guests' sources, with real daemons and the real Nix. */
import { appendFile, cp, readFile, readlink, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { ClusterStatus } from '@n3x/core/api/schemas';
import t from 'tap';
import { Cluster } from './cluster.ts';
import { until } from './until.ts';

t.setTimeout(600_000);

const GUEST = fileURLToPath(new URL('../../examples/tiny-guest', import.meta.url));

const cluster = await Cluster.create(3);
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const n2 = cluster.host(1);
const sourceOf = ({ name }: { name: string }) => join(cluster.directory, `source-of-${name}`);
const change = (host: { name: string }) => appendFile(join(sourceOf(host), 'README.md'), `${sourceOf(host)}\n`);
for (const host of cluster.hosts) {
  await cp(GUEST, sourceOf(host), { recursive: true });
  await change(host);
  const text = await readFile(host.config, 'utf8');
  await writeFile(host.config, text.replace(/^nixpkgs = .*/m, `nixpkgs = "path:${sourceOf(host)}"`));
}
await cluster.form();

const WAIT = ['--wait', '--timeout', '240s'];
const SMALL = ['--memory', '128M', '--no-ssh', '--ready', 'process', '--stop-timeout', '1s'];
const ok = async (...args: string[]) => await n1.json([...args], { timeoutMs: 300_000 });
const nixpkgsOf = async (name: string) => (await n1.vm(name)).status.built?.pins[0]?.stored;
const shared = async () => (await n1.json<ClusterStatus>(['cluster', 'status'])).cluster.sources?.nixpkgs?.pin.stored;

await t.test('hosts with different sources build their first VMs from the same', async (t) => {
  t.match((await n1.call(['cluster', 'status'])).stdout, /nixpkgs:? +not chosen yet/);
  await Promise.all([
    ok('vm', 'create', 'web', ...SMALL, ...WAIT),
    ok('vm', 'create', 'db', '--host', 'n2', ...SMALL, ...WAIT),
  ]);
  const stored = (await shared()) ?? '';
  t.same([await nixpkgsOf('web'), await nixpkgsOf('db')], [stored, stored]);
  const { stdout } = await n1.call(['cluster', 'status']);
  t.match(stdout, /nixpkgs:? +source \w{7}, from path:\S+; n\d, n\d have another nixpkgs, which guests do not use/);
  const path = stored.slice('path:'.length).split('?')[0] ?? '';
  t.equal(await readlink(join(n2.rootsDirectory, '.sources', basename(path))), path);
  await ok('vm', 'delete', 'db', '--yes', ...WAIT);
});

await t.test('one command moves the cluster on, and only a rebuild moves a VM', async (t) => {
  const before = await shared();
  const { status } = await n1.vm('web');
  await change(n2);
  const moved = await n2.call(['cluster', 'update-sources']);
  t.match(
    moved.stdout,
    /^nixpkgs: source \w{7}, from path:\S+source-of-n2 \(was source \w{7}\)\nmicrovm.nix: .*\(unchanged\)\n.*--rebuild/,
  );
  const now = await shared();
  t.not(now, before);
  t.match(await n2.json(['cluster', 'update-sources']), { changed: false, host: 'n2' });
  await until('n1 has rooted the new source', 60_000, async () => {
    const name = basename(now?.split('?')[0] ?? '');
    return await readlink(join(n1.rootsDirectory, '.sources', name)).then(Boolean, () => false);
  });
  t.match((await n1.vm('web')).status, { pid: status.pid, built: status.built });

  await rm(sourceOf(n2), { recursive: true });
  await ok('vm', 'update', 'web', '--memory', '136M', ...WAIT);
  t.equal(await nixpkgsOf('web'), before);
  await ok('vm', 'update', 'web', '--rebuild', ...WAIT);
  t.equal(await nixpkgsOf('web'), now, 'although its origin is gone');
});

await t.test('a source that cannot be read changes nothing', async (t) => {
  const before = await shared();
  const refused = await n2.call(['cluster', 'update-sources']);
  t.not(refused.code, 0);
  t.match(refused.stderr, /the cluster keeps its sources: there is no flake at path:\S+source-of-n2/);
  t.equal(await shared(), before);
});

await t.test("a rebuild sees a change in the host's own directory", async (t) => {
  await ok('cluster', 'update-sources', '--nixpkgs', `path:${sourceOf(n1)}`);
  await change(n1);
  await ok('vm', 'update', 'web', '--rebuild', ...WAIT);
  t.not(await nixpkgsOf('web'), await shared());
  await ok('cluster', 'update-sources');
  t.equal(await nixpkgsOf('web'), await shared());
});

await t.test('a stop that had to kill says so', async (t) => {
  const hang = async (): Promise<void> => {
    const { pid } = (await n1.vm('web')).status;
    if (pid === undefined) throw new Error('web does not run');
    process.kill(pid, 'SIGSTOP');
  };
  const note = /^note: vm web was killed because it did not shut down within 1 s.*--stop-timeout 60s`\n$/;
  const told = async (...args: string[]) => await n1.call([...args, ...WAIT], { timeoutMs: 300_000 });
  await hang();
  t.match(await told('vm', 'restart', 'web'), { code: 0, stderr: note });
  t.match((await n1.call(['vm', 'show', 'web'])).stdout, /Last stop:? +killed because/);
  await hang();
  const both = new RegExp(`^note: web restarts for this move, .*\n${note.source.slice(1)}`);
  t.match(await told('vm', 'migrate', 'web'), { code: 0, stderr: both });
  await hang();
  t.match(await told('vm', 'delete', 'web', '--yes'), { code: 0, stderr: note });
});
