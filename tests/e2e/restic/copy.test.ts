/** Copies between two targets, each with its own server and login. */
import { chmod, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { listStored } from '@n3x/agent/backups/catalog';
import { copySnapshots } from '@n3x/agent/backups/copy';
import { readBackup } from '@n3x/agent/backups/download';
import { checkRepository } from '@n3x/agent/backups/repository';
import { Restic } from '@n3x/agent/backups/restic';
import { scratch } from '@n3x/agent/base/test-scratch';
import type { Test } from 'tap';
import { flipByte, packsOf } from '../backup-tools.ts';
import { outputOf, run } from '../cluster.ts';
import { writeLock } from './sealing.ts';
import { type Kind, startServer } from './servers.ts';
import { openVault, withEachRestic } from './vault.ts';

type Vault = Awaited<ReturnType<typeof openVault>>;

async function vaultOn(t: Test, kind: Kind): Promise<Vault> {
  return await openVault(t, await startServer(t, kind));
}

/** A REST server with its own authority and password. */
async function withTls(t: Test, password: string): Promise<Vault & { readonly caFile: string }> {
  const directory = await scratch(t);
  const caFile = join(directory, 'cert');
  const key = join(directory, 'key');
  const request = `req -x509 -newkey ed25519 -nodes -subj /CN=${password} -addext subjectAltName=IP:127.0.0.1`;
  await outputOf('openssl', run('openssl', [...request.split(' '), '-keyout', key, '-out', caFile]));
  const vault = await openVault(t, await startServer(t, 'rest', ['--cert', caFile, '--key', key, '--pass', password]));
  const { settings } = vault.target;
  await writeFile(settings.credentialsFile ?? '', `RESTIC_REST_USERNAME=me\nRESTIC_REST_PASSWORD=${password}\n`);
  Object.assign(settings, { caFile, repository: settings.repository.replace('http:', 'https:') });
  return { ...vault, caFile };
}

/** The second target, as the host of the first one reaches it. */
function offsite({ host }: Restic, { target }: Vault): Restic {
  return new Restic({ ...target, name: 'offsite' }, host, new AbortController().signal);
}

async function copies(t: Test, first: Vault, second: Vault, what: string): Promise<void> {
  const id = await first.save();
  const to = offsite(first.restic, second);
  await copySnapshots(first.restic, to, [id]);
  const copy = (await listStored(to)).stored.find(({ original }) => original === id);
  await t.resolves(readBackup(to, copy?.id ?? 'missing', { piece: () => undefined }), what);
}

withEachRestic('each target keeps its own ssh key, password and authority', async (t) => {
  const sftp = await vaultOn(t, 'sftp');
  await copies(t, sftp, await vaultOn(t, 'sftp'), 'two SFTP servers');
  const one = await withTls(t, 'one');
  const other = await withTls(t, 'other');
  await copies(t, sftp, one, 'from SFTP to REST');
  await copies(t, one, other, 'two authorities');
  const before = process.env;
  t.teardown(() => void Object.assign(process, { env: before }));
  process.env = { ...before, SSL_CERT_FILE: other.caFile };
  other.target.settings.caFile = undefined;
  await copies(t, one, other, 'an own authority, and the authorities of the system');
});

withEachRestic('a failure names its target, and a damaged backup holds up no other', async (t) => {
  const first = await vaultOn(t, 'directory');
  const second = await vaultOn(t, 'directory');
  const damaged = await first.save(100_000);
  const sound = await first.save();
  const copy = (ids: string[], from = first.restic) => copySnapshots(from, offsite(from, second), ids);
  const [pack = ''] = await packsOf(first.path);
  await chmod(pack, 0o600);
  await flipByte(pack);
  const failing = Array.from({ length: 9 }, () => damaged);
  t.match(await copy([...failing, sound]), new RegExp(`^backup ${damaged.slice(0, 8)} was not copied from vault: `));
  t.same(
    (await listStored(second.restic)).stored.map(({ original }) => original),
    [sound],
  );

  await writeLock(first.path, { hostname: 'other', pid: 1, time: new Date(), exclusive: true });
  await t.rejects(copy([sound], first.start({ lockWaitMs: 0 })()), /^backup target vault is locked by a prune/);
  await copy([sound], first.start({ staleMs: 1 })());
  t.same([await first.files('locks'), (await second.files('snapshots')).length], [[], 1], 'a dead lock goes');

  const key = await readFile(second.target.settings.keyFile);
  await writeFile(second.target.settings.keyFile, 'wrong');
  await t.rejects(copy([sound]), /does not open backup target offsite/);
  await writeFile(second.target.settings.keyFile, key);
  await writeFile(first.target.settings.keyFile, 'wrong');
  await t.rejects(copy([sound]), /does not open backup target vault/);
});

withEachRestic('the check before a prune finds a copy whose source had lost data', async (t) => {
  const first = await vaultOn(t, 'directory');
  const to = offsite(first.restic, await vaultOn(t, 'directory'));
  const id = await first.save(100_000);
  await rm((await packsOf(first.path))[0] ?? '');
  await first.restic.run(['rebuild-index']);
  t.equal(await copySnapshots(first.restic, to, [id]), undefined, 'restic does not notice');
  await t.rejects(checkRepository(to, false), { code: 'N3X_CORRUPT' });
});

withEachRestic('a copy writes nothing into the empty mount point of its target', async (t) => {
  const first = await vaultOn(t, 'directory');
  const second = await vaultOn(t, 'directory');
  const id = await first.save();
  await rm(second.path, { recursive: true });
  await mkdir(second.path);
  await t.rejects(copySnapshots(first.restic, offsite(first.restic, second), [id]), /finds no repository/);
  t.same(await readdir(second.path), []);
});

/** `restic repair` came with 0.16. */
const REPAIRS_SINCE = 16;

withEachRestic(
  'a repaired copy passes its check, but no longer names its original',
  async (t) => {
    const first = await vaultOn(t, 'directory');
    const second = await vaultOn(t, 'directory');
    const to = offsite(first.restic, second);
    const id = await first.save(100_000);
    await copySnapshots(first.restic, to, [id]);
    const [copy] = (await listStored(to)).stored;
    await rm((await packsOf(second.path))[0] ?? '');
    await to.run(['repair', 'index']);
    await to.run(['repair', 'snapshots', '--forget']);
    await t.resolves(checkRepository(to, true));
    const repaired = (await listStored(to)).stored;
    t.strictSame([copy?.original, repaired.map(({ original }) => original)], [id, [copy?.id]]);
  },
  REPAIRS_SINCE,
);
