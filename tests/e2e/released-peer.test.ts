/**
 * This build beside the programs of the last release, as in the middle of an upgrade. What both know works in both
 * directions. Anything else, and any earlier release, gets one line.
 */
import { existsSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { encodeToken, parseToken } from '@n3x/core/join/token';
import t from 'tap';
import { digestsOf } from '../compatibility/used-host.ts';
import { ctl, items, keyFile, ok, SLOW_MS } from './backup-tools.ts';
import { Cluster, type Host, until } from './cluster.ts';
import { ReleasedBuild } from './released.ts';

t.setTimeout(4 * SLOW_MS);
const cluster = await Cluster.create(5);
t.teardown(() => cluster.destroy());
const file = (name: string): string => join(cluster.directory, name);
const released = await ReleasedBuild.unpack('5c191af5', cluster.directory);
const old = cluster.host(0);
const fresh = cluster.host(1);
const late = cluster.host(2);
const ancient = cluster.host(3);
const spare = cluster.host(4);
old.program = released.n3xd;
late.program = released.n3xd;
ancient.program = (await ReleasedBuild.unpack('bbaf659e', file('earlier'))).n3xd;

/** A token that names only the host that has made it. */
async function tokenOnlyOf(host: Host): Promise<string> {
  const parsed = parseToken(await host.token());
  if (!parsed.ok) throw new Error(parsed.message);
  return encodeToken({ ...parsed.token, addresses: parsed.token.addresses.slice(0, 1) });
}

await t.test('each build joins through the other', async (t) => {
  // This fact is new since the release.
  await fresh.configure(
    `[[pools]]\nname = "default"\npath = "${join(fresh.stateDirectory, '.volumes')}"\nallow_tmpfs = true\n`,
  );
  await Promise.all([old.start(), fresh.start(), late.start()]);
  await ok(old, 'cluster init');
  await ok(fresh, `cluster join ${await old.token()}`);
  await ok(late, `cluster join ${await tokenOnlyOf(fresh)}`);
  t.match(await old.log(), /allowsTmpfs.*join.refused.*join.accepted/s, 'the second request passes');
  t.match(await fresh.log(), /join.accepted/);
  await until('all are members', SLOW_MS, async () =>
    (await old.hosts()).every(({ membership }) => membership !== 'joining'),
  );
});

await t.test('a host of an earlier release does not join, nor does this build join its cluster', async (t) => {
  await Promise.all([ancient.start(), spare.start()]);
  const line = /the host runs n3x 0\.4\.0 with command formats 2 to 7, but the cluster uses format 8: install n3x/;
  t.match(await ctl(ancient, `cluster join ${await tokenOnlyOf(fresh)}`), { code: 1, stderr: line });
  t.match(await fresh.log(), line);
  t.equal((await old.hosts()).length, 3);
  await ok(ancient, 'cluster init');
  const refused = await ctl(spare, `cluster join ${await ancient.token()} -o json`);
  t.match(JSON.parse(refused.stderr).error, {
    code: 'N3X_VERSION',
    message: /^this host runs n3x .* upgrade the cluster/,
  });
  t.equal((await ancient.hosts()).length, 1);
  await Promise.all([ancient.kill('SIGTERM'), spare.kill('SIGTERM')]);
});

await t.test('a volume is copied to the other build, and back', async (t) => {
  for (const { name } of [fresh, late]) await ok(old, `host cordon ${name}`);
  await ok(old, 'vm create db --memory 96M --no-ssh --ready process --volume data:16M:/data --wait');
  for (const { name } of [fresh, late]) await ok(old, `host uncordon ${name}`);
  await ok(old, 'vm stop db --force --wait');
  const [{ uid = '' } = {}] = await items<{ uid?: string }>(old, 'volume list');
  for (const [from, to] of [
    [old, fresh],
    [fresh, old],
  ] as const) {
    {
      await using image = await open(join(from.stateDirectory, '.volumes', uid, 'volume.img'), 'r+');
      await image.write(`written on ${from.name}`, 15 * 1_048_576);
    }
    const written = await digestsOf(from, 'db');
    await ok(old, `vm migrate db --to ${to.name} --wait`);
    // The host puts the copy in the place of the volume only after the log has recorded the move.
    const copy = join(to.stateDirectory, '.volumes', `.${uid}.copy`);
    await until(`${to.name} has accepted its copy`, SLOW_MS, async () => !existsSync(copy));
    t.same(await digestsOf(to, 'db'), written, to.name);
  }
});

await t.test('each build restores the backup of the other', async (t) => {
  await ok(old, `backup target create nas ${file('nas')} --key-file ${await keyFile(cluster.directory)}`);
  const written = await digestsOf(old, 'db');
  for (const [vm, copy, to] of [
    ['db', 'first', fresh],
    ['first', 'second', old],
  ] as const) {
    await ok(old, `backup create ${vm}`);
    await ok(old, `backup restore ${vm} --as ${copy} --to ${to.name} --no-start`);
    t.same(await digestsOf(to, copy), written, to.name);
  }
});

await t.test('this n3xctl runs the commands of an upgrade on the release', async (t) => {
  for (const line of [
    `cluster backup ${file('before-upgrade.n3x')}`,
    'host list -o wide',
    'cluster set restart-lease=2m',
    `host drain ${late.name} --wait`,
    `host undrain ${late.name}`,
    'events',
    'cluster status',
    'vm list -o wide',
    'vm show db',
    'vm update db --memory 128M',
    'snapshot create db',
    'backup schedule create nightly --target nas --at 02:30 --keep 7d',
    'backup target list',
    'work list',
    'top --once',
  ]) {
    t.match(await ctl(old, line), { code: 0 }, line);
  }
});

await t.test('what the release does not know gets one line with both versions, and changes nothing', async (t) => {
  for (const [line, part] of [
    ['backup target rotate nas --yes', 'POST /v1/backup-targets/:name/rotate'],
    [`backup target create new ${file('new')}`, 'keyFile: is missing'],
    ['api POST /v1/vms/db/start?accept=all', 'the parameter accept'],
  ] as const) {
    const { code, stderr } = await ctl(old, line);
    t.not(code, 0);
    t.match(stderr, /^n3xctl: n3xd 0\.5\.0 is an older build than n3xctl \S+, .*: upgrade that host[^\n]*\n$/, line);
    t.match(stderr, `(${part})`);
  }
  t.notOk(existsSync(file('new')));
  t.equal((await old.vm('db')).power, 'stopped');
  for (const [line, code] of [
    ['vm show nobody', 'N3X_NOT_FOUND'],
    ['snapshot show db nothing', 'N3X_NOT_FOUND'],
    ['api POST /v1/vms {"name":"x"}', 'N3X_INVALID'],
    ['api POST /v1/vms {"name":"x","spec":{"source":{"kind":"flake","ref":"./x","attribute":"x"}}}', 'N3X_INVALID'],
  ] as const) {
    t.match((await ctl(old, `${line} -o json`)).stderr, code, `a wrong request stays one: ${line}`);
  }
});

await t.test("the release's n3xctl learns why it cannot give consent", async (t) => {
  const { code, stderr } = await released.ctl(fresh, ['vm', 'release', 'db', '--yes']);
  t.not(code, 0);
  t.match(stderr, /nothing was changed.* n3xctl 0\.5\.0 cannot accept it: upgrade it to the build of this n3xd/);
  t.equal((await old.vm('db')).name, 'db');
});
