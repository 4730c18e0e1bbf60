/** Snapshots, secrets, audit files and an export of a release open completely. `tests/e2e/released-backups.test.ts` has its repository. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { items, ok } from '../e2e/backup-tools.ts';
import { Cluster, type Host, n3xd, until } from '../e2e/cluster.ts';
import { needsRecover, type Release } from '../e2e/released.ts';
import { opens, upgrades } from './stored-hosts.ts';
import { digestsOf, SECRETS, unpackUsedHost } from './used-host.ts';

/** Checks that a host opens the secrets of `used.tgz`. */
export async function revealsSecrets(t: Test, host: Host): Promise<void> {
  for (const [secret, expected] of Object.entries(SECRETS)) {
    const args = `secret get ${secret}`.split(' ');
    const { value } = await until('the secret opens', 60_000, () => host.json<{ value: string }>(args));
    t.same(Buffer.from(value, 'base64'), expected, secret);
  }
}

/**
 * Adds the tests of a release's `used.tgz`. The host, and a host restored from its backup, must show `lists`.
 * `addMore` adds tests for the time in which the first one runs.
 */
export async function testUsedHost(
  release: Release,
  lists: Record<string, readonly string[]> = {},
  addMore?: (host: Host) => void,
): Promise<void> {
  const cluster = await Cluster.create(0);
  t.teardown(() => cluster.destroy());
  // The audit files must not expire.
  const old = await cluster.add('n1', 'audit.retention_days = 3650');
  const { clusterId, boots } = await unpackUsedHost(release, old.directory);
  const file = (name: string): string => join(old.directory, name);
  const auditFiles = globSync(file('data/audit/*/*.jsonl')).map((path) => ({ path, text: readFileSync(path, 'utf8') }));

  t.test('the objects are there, and the secrets have their values', async (t) => {
    if (needsRecover(release)) await upgrades(t, old);
    await opens(t, old, lists);
    t.match(await old.json(['cluster', 'status']), { cluster: { id: clusterId } }, 'it is the same cluster');
    await revealsSecrets(t, old);
  });

  t.test('each snapshot restores the bytes of all volumes', async (t) => {
    for (const [at, { images }] of boots.entries()) {
      for (const name of Object.keys(images)) await ok(old, `volume snapshot restore db/${name} boot-${at + 1}`);
      t.same(await digestsOf(old, 'db'), images, `boot-${at + 1}`);
    }
  });

  t.test('the export is imported', async (t) => {
    await ok(old, `vm import ${file('db.tar')} --as imported --no-start`);
    t.same(await digestsOf(old, 'imported'), boots.at(-1)?.images);
    t.match(await old.json(['vm', 'show', 'imported']), { spec: { secrets: ['pw'] } });
  });

  t.test('the audit log has every line, and its chain goes on', async (t) => {
    t.same(auditFiles.map(({ path }) => path.split('/').at(-2)).sort(), ['access', 'changes', 'refusals']);
    const written = auditFiles.flatMap(({ text }) => text.trim().split('\n')).map((line) => JSON.parse(line));
    const shown = await items(old, 'audit --lines 5000');
    for (const line of written.filter(({ type }) => type !== 'gap'))
      t.has(
        shown.find(({ time, index, action }) => time === line.time && index === line.index && action === line.action),
        line,
      );
    t.ok(
      shown.some(({ object }) => object === 'imported'),
      'it has new lines',
    );
    t.match(await old.call(['audit', 'verify']), { code: 0 });
    t.ok(
      auditFiles.every(({ path, text }) => readFileSync(path, 'utf8').startsWith(text)),
      'no old line has changed',
    );
  });

  addMore?.(old);

  t.test('the recovery key opens the secrets of the backup', async (t) => {
    await old.kill('SIGKILL');
    const bare = await cluster.add('n1');
    const flags = ['--config', bare.config, '--recovery-key', file('recovery-key.txt'), '--cluster-id', clusterId];
    t.match(await n3xd(['restore', file('cluster.n3x'), ...flags, '--yes']), { code: 0 });
    await opens(t, bare, lists);
    await revealsSecrets(t, bare);
  });
}
