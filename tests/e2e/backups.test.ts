/** A backup by real restic, from one cluster into a fresh one. backup-trials.test.ts has the long form. */
import { chmod, copyFile, readFile, stat, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { consoleOf, ctl, flipByte, GUEST_FLAGS, items, keyFile, ok, packsOf, SLOW_MS } from './backup-tools.ts';
import { Cluster, until } from './cluster.ts';

const old = await Cluster.create(1, 'linux');
const fresh = await Cluster.create(1, 'linux');
t.teardown(() => Promise.all([old.destroy(), fresh.destroy()]));
await Promise.all([old.form(), fresh.form()]);
const first = old.host(0);
const second = fresh.host(0);
const key = await keyFile(fresh.directory);
const repository = join(fresh.directory, 'repository');
const file = join(fresh.directory, 'db.tar');
const target = `backup target create vault ${repository} --key-file ${key}`;

const onlyVm = (name: string): Promise<unknown> =>
  until(`only ${name} is left`, SLOW_MS, async () => {
    const vms = await items(second, 'vm list');
    const volumes = await items(second, 'volume list');
    return vms.length === 1 && volumes.length === 1 && vms[0]?.['name'] === name;
  });

t.test('a VM is backed up and exported', async (t) => {
  await ok(first, `vm create db ${GUEST_FLAGS} --volume name=data,size=64M,mount=/data`);
  t.match(await ctl(first, `backup target create closed rest:http://127.0.0.1:1/x --key-file ${key}`), {
    code: 1,
    stderr: /^[^\n]*does not answer \(connection refused\): check its address[^\n]*\n$/,
  });
  t.match(await ok(first, target), /with a new repository/);
  t.match(await consoleOf(first, 'db'), /boot 1 of this volume/);
  await ok(first, 'vm stop db --wait');
  t.match(await ok(first, 'backup create db'), /^backup [0-9a-f]{8}: db is in vault; read /);
  t.match((await ctl(first, 'backup list dbb')).stderr, /dbb has no backup/);
  t.match(await ok(first, 'vm show db'), /Last backup: +[0-9a-f]{8} in vault/);
  await writeFile(file, 'an older export');
  await ok(first, `vm export db ${file} --force`);
  t.ok((await stat(file)).size < 8 * 1_048_576, 'the file leaves out the holes');
  const told = `${await first.log()}${await ok(first, 'events -o json')}${await ok(first, 'backup target list -o json')}`;
  t.notOk(told.includes(await readFile(key, 'utf8')), 'the key is only in its file');
  await first.kill('SIGKILL');
});

t.test('a fresh cluster restores it, and the guest finds its data', async (t) => {
  t.match(await ok(second, target), /with the repository that was there/);
  t.match(await ok(second, 'backup restore db'), /^vm db: restored from backup [0-9a-f]{8} on n1, and starts/);
  t.match(await consoleOf(second, 'db'), /mounted \/data .* boot 2 of this volume/);
  const [volume] = await items<{ usedBytes: number }>(second, 'volume list');
  t.ok((volume?.usedBytes ?? Number.POSITIVE_INFINITY) < 32 * 1_048_576, 'the image is sparse');
  t.match(await ctl(second, `vm import ${file}`), {
    code: 4,
    stderr: /VM db exists: choose another name with --as, or delete it first/,
  });
});

t.test('a restore in place takes a running, protected VM back, and keeps its newer data', async (t) => {
  await ok(second, 'vm restart db --wait');
  await ok(second, 'vm protect db');
  const lastBoot = async () => (await consoleOf(second, 'db')).match(/boot \d+ of this volume/g)?.at(-1);
  t.equal(await lastBoot(), 'boot 3 of this volume');
  const before = await second.vm('db');
  const old = before.volumes?.[0]?.uid;
  t.match(await ctl(second, 'backup restore db'), { code: 4, stderr: /replace its data with --in-place/ });
  t.match(await ctl(second, 'backup restore db --in-place --as x'), { code: 2, stderr: /leave out --as/ });
  t.match(
    await ok(second, 'backup restore db --in-place'),
    new RegExp(`^vm db: restored .* starts; .* are kept as ${old}`),
  );
  t.equal(await lastBoot(), 'boot 2 of this volume');
  const after = await second.vm('db');
  t.strictSame([after.uid, after.allocation, after.spec], [before.uid, before.allocation, before.spec]);
  t.match(await ctl(second, `volume delete ${old} --yes`), { code: 7, stderr: /db is protected/ });
  await ok(second, 'vm unprotect db');
  await ok(second, `volume delete ${old} --yes`);
  t.match(await ok(second, 'backup restore --all'), /1 VM: 1 already there/);
});

t.test('a cancelled test has left no VM when the wait ends', async (t) => {
  const { job, notes = [] } = JSON.parse(await ok(second, 'backup test db --no-wait -o json'));
  t.notMatch(notes.join(), /--failover stay/, 'the VM of a test is not the concern of its user');
  await ok(second, `backup cancel ${job.name} --wait`);
  t.equal((await items(second, 'vm list')).length, 1);
});

t.test('damaged data is refused, and leaves nothing behind', async (t) => {
  const broken = join(fresh.directory, 'broken.tar');
  await copyFile(file, broken);
  await truncate(broken, (await stat(file)).size - 2048);
  t.match(await ctl(second, `vm import ${broken} --as cut`), {
    code: 1,
    stderr: /the file is damaged: it ends too early/,
  });
  await writeFile(broken, Buffer.concat([(await readFile(file)).subarray(0, 4096), Buffer.alloc(8 * 1_048_576, 1)]));
  t.match(
    await ctl(second, `vm import ${broken} --as long`),
    { code: 1, stderr: /the file is damaged/ },
    'before its end',
  );
  await writeFile(broken, 'hello');
  t.match(await ctl(second, `vm import ${broken}`), { code: 2, stderr: /is not a file of `n3xctl vm export`/ });
  for (const pack of await packsOf(repository)) {
    await chmod(pack, 0o600);
    await flipByte(pack);
  }
  t.match(await ctl(second, 'backup verify'), { code: 1, stderr: /the repository of vault is damaged/ });
  t.match(await ok(second, 'cluster status'), /BackupUnreadable of .* vault/);
  await onlyVm('db');
  t.match(await ok(second, `vm import ${file} --as whole --no-start`), /^vm whole: imported on n1, and stays stopped/);
});
