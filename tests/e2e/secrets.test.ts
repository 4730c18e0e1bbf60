/** Secrets with real daemons and a real guest: one server and two agents. */
import { createHash, randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readdir, readFile, realpath, stat, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { loadBackup } from '@n3x/agent/recovery/backup-source';
import { unwrap } from '@n3x/agent/secrets/cipher';
import { readSealKeys } from '@n3x/agent/secrets/seal-keys';
import type { SecretView } from '@n3x/core/api/secret-routes';
import { ClusterState } from '@n3x/core/machine/state/state';
import t from 'tap';
import { Cluster, type Host, n3xd, run, until } from './cluster.ts';

const WAIT_MS = 150_000;
const TMPFS = 0x01021994;
const MARK = randomBytes(12).toString('hex');

const cluster = await Cluster.create(3, 'linux');
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const n2 = cluster.host(1);
const n3 = cluster.host(2);
const file = (name: string): string => join(cluster.directory, name);
const ctl = <T>(line: string, host = n1): Promise<T> => host.json<T>(line.split(' '), { timeoutMs: WAIT_MS });
const shown = (host = n1) => ctl<SecretView>('secret show pw', host);
const revealed = (host: Host) =>
  until('the value', WAIT_MS, async () =>
    Buffer.from((await ctl<{ value: string }>('secret get pw', host)).value, 'base64'),
  );
let value = Buffer.alloc(0);
let backups = 0;
let agreed: string[] = [];

async function store(verb: string): Promise<unknown> {
  value = Buffer.concat([Buffer.from(`${MARK}\0`), randomBytes(700)]);
  await writeFile(file('value'), value);
  return await ctl(`secret ${verb} pw --file ${file('value')}`);
}

function guestHasIt(): Promise<boolean> {
  const line = `${createHash('sha256').update(value).digest('hex')}  /run/n3x/secrets/pw`;
  return until('the guest has the value', WAIT_MS, async () =>
    (await n1.call(['vm', 'logs', 'db'])).stdout.includes(line),
  );
}

/** Makes a backup, and returns the hosts whose key files open the secret in it. */
async function openers(): Promise<string> {
  await ctl(`cluster backup ${file(`backup${++backups}`)}`);
  const { header, records } = await loadBackup(file(`backup${backups}`));
  agreed = ['--yes', '--cluster-id', header.clusterId];
  const secret = ClusterState.fromRecords(header.index, records).table('secret').get('pw');
  const names: string[] = [];
  for (const host of cluster.hosts)
    if (secret && (await unwrap(secret, await readSealKeys(host.dataDirectory)))) names.push(host.name);
  return names.join();
}

await t.test('a guest gets a binary value, and a host without the VM cannot read it', async (t) => {
  await Promise.all(cluster.hosts.map((host) => host.start()));
  await ctl('cluster init');
  for (const host of [n2, n3])
    await ctl(`cluster join ${(await ctl<{ token: string }>('token create --role agent')).token}`, host);
  t.match(await n1.call(['secret', 'set', 'pw', '--file', '/dev/zero']), { code: 2, stderr: /larger than 64 KiB/ });
  t.match(await n1.call(['secret', 'set', 'pw', MARK]), { code: 2, stderr: /cannot be an argument/ });
  t.same(await readSealKeys(n1.dataDirectory), [], 'no key before the first secret');
  t.match(await store('set'), { version: 1, notes: [/recovery-key/] });
  await writeFile(file('key'), (await n1.call(['secret', 'recovery-key'])).stdout);
  t.match(await n1.call(['secret', 'recovery-key']), { stdout: /^$/, stderr: /--force/ });
  await writeFile(file('guest.nix'), '{ microvm.kernelParams = [ "tiny.digests" ]; }');
  await ctl(
    `vm create db --secret pw --memory 128M --no-ssh --host n2 --failover stay --stop-timeout 1s --module ${file('guest.nix')}`,
  );
  await guestHasIt();
  t.equal(await openers(), 'n1,n2');
  t.match(await n2.call(['secret', 'get', 'pw']), { stdout: /^$/, stderr: /server/ });
});

await t.test('a new version restarts the guest, and a move takes the secret along', async (t) => {
  t.match(await store('rotate'), { version: 2, restarts: 1 });
  await guestHasIt();
  await ctl('vm update db --host any');
  await ctl('vm migrate db --to n3 --wait');
  await guestHasIt();
  await until('n2 has no wrap', WAIT_MS, async () => !(await shown()).readers.includes('n2'));
  t.equal(await openers(), 'n1,n3');
  t.notOk(existsSync(join(n2.directory, 'vm-secrets/db')));
});

await t.test('the value is only in memory, and gone after a stop', async (t) => {
  const disk = await realpath(join(n3.stateDirectory, 'db/n3x-secrets'));
  t.same([(await statfs(disk)).type, (await stat(disk)).mode & 0o777], [TMPFS, 0o400]);
  const closure = await run('nix-store', ['-qR', join(n3.stateDirectory, 'db/current')]);
  t.equal(closure.code, 0);
  const forms = [MARK, Buffer.from(MARK).toString('base64')];
  const found = await run('grep', [
    '-rlF',
    '--exclude-dir=vm-secrets',
    ...forms.flatMap((form) => ['-e', form]),
    cluster.directory,
    ...closure.stdout.trim().split('\n'),
  ]);
  t.equal(found.stdout, `${file('value')}\n`, 'not in journals, data directories, audit logs, backups or the store');
  const texts = await Promise.all(
    ['events', 'vm show db', 'secret list'].map(async (line) => JSON.stringify(await ctl(line))),
  );
  for (const pid of await readdir('/proc'))
    texts.push(await readFile(`/proc/${pid}/cmdline`, 'latin1').catch(() => ''));
  t.notOk(texts.some((text) => forms.some((form) => text.includes(form))));
  await ctl('vm stop db --wait');
  await until('the disk is gone', WAIT_MS, async () => !existsSync(disk));
});

await t.test('a host gets a file, changes its key, and is removed', async (t) => {
  const path = join(n2.directory, 'secrets/pw');
  await ctl('secret deliver pw n2 --wait');
  t.same(await readFile(path), value);
  const [old] = await readSealKeys(n2.dataDirectory);
  await ctl('host rekey n2');
  await until('the old key is gone', WAIT_MS, async () =>
    (await readSealKeys(n2.dataDirectory)).every((key) => key.recipient !== old?.recipient),
  );
  t.equal(await openers(), 'n1,n2,n3');
  await ctl('secret deliver pw --none --wait');
  t.notOk(existsSync(path));
  t.match((await n1.call(['host', 'remove', 'n2', '--force', '--yes'])).stdout, /could read 1 secret/);
  t.match((await n1.call(['secret', 'exposed'])).stdout, /pw .* exposed by n2/);
  await store('rotate');
  t.equal((await shown()).state, 'ready');
  t.equal(await openers(), 'n1,n3');
});

await t.test('recover keeps secrets; restore needs the recovery key', async (t) => {
  await Promise.all(cluster.hosts.map((host) => host.kill('SIGTERM')));
  const withKey = await cluster.add('n1');
  const without = await cluster.add('n1');
  const restore = (host: Host, ...more: string[]) =>
    n3xd(['restore', file(`backup${backups}`), '--config', host.config, ...agreed, ...more]);
  t.match(await restore(withKey, '--recovery-key', file('guest.nix')), { stderr: /nothing was changed/ });
  t.match(await restore(withKey, '--recovery-key', file('key')), { code: 0, stdout: /1 of 1 are restored/ });
  t.match(await restore(without), { code: 0, stdout: /Secrets that are lost.*: pw/ });
  t.match(await n3xd(['recover', '--config', n1.config, '--although-alive', ...agreed]), { code: 0 });
  await Promise.all([n1, withKey, without].map((host) => host.start()));
  t.equal((await until('a leader', WAIT_MS, () => shown(without))).state, 'locked');
  t.same(await ctl(`secret unlock --file ${file('key')}`, without), { unlocked: ['pw'], locked: [] });
  for (const host of [n1, withKey, without]) t.same(await revealed(host), value);
});
