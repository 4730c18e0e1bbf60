/** A new cluster lists, checks, restores and extends the restic repository that a release wrote. */
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { type Boot, digestsOf, unpackUsedHost } from '../compatibility/used-host.ts';
import { revealsSecrets } from '../compatibility/used-host-tests.ts';
import { consoleOf, ctl, items, ok } from './backup-tools.ts';
import { Cluster, type Host } from './cluster.ts';

/** Checks that a VM has all volumes of a backup, and the data of exactly those that were not excluded. */
async function isRestored(t: Test, host: Host, vm: string, boot: Boot | undefined): Promise<void> {
  if (boot === undefined) throw new Error('the release has made no backup');
  const found = await digestsOf(host, vm);
  t.same(Object.keys(found).sort(), Object.keys(boot.images).sort());
  const changed = Object.keys(found).filter((name) => found[name] !== boot.images[name]);
  t.same(changed, boot.excluded ?? [], boot.backup);
}

for (const release of ['b6bebde5', 'e5356626', 'bbaf659e', '5c191af5', 'b231e4ad'] as const) {
  await t.test(release, async (t) => {
    const cluster = await Cluster.formed(1, 'linux');
    t.teardown(() => cluster.destroy());
    const host = cluster.host(0);
    const { boots } = await unpackUsedHost(release, cluster.directory);
    const file = (name: string): string => join(cluster.directory, name);
    const listed = async () =>
      (await items<{ id: string }>(host, 'backup list -A')).map(({ id }) => id.slice(0, 8)).sort();

    await t.test('every backup restores its bytes', async (t) => {
      await ok(host, `backup target add vault ${file('repository')} --key-file ${file('repository.key')}`);
      t.same(await listed(), boots.map(({ backup }) => backup).sort());
      await ok(host, 'backup verify --target vault');
      await ok(host, 'secret set pw --random');
      for (const [at, boot] of boots.entries()) {
        await ok(host, `backup restore ${boot.backup} --as db${at + 1} --no-start`);
        await isRestored(t, host, `db${at + 1}`, boot);
      }
    });

    await t.test('the guest finds its data, and the repository takes its next backup', async (t) => {
      await ok(host, 'vm start db2');
      t.match(await consoleOf(host, 'db2'), /mounted \/data .* boot 3 of this volume/);
      await ok(host, 'vm stop db2 --wait');
      await ok(host, 'backup create db2');
      t.equal((await listed()).length, boots.length + 1);
      await ok(host, 'backup verify --target vault');
    });
  });
}

for (const release of ['bbaf659e', '5c191af5', 'b231e4ad'] as const) {
  await t.test(`the state in a target of ${release} restores its cluster, with secrets and data`, async (t) => {
    const cluster = await Cluster.create(1, 'linux');
    t.teardown(() => cluster.destroy());
    const host = cluster.host(0);
    const { boots } = await unpackUsedHost(release, cluster.directory);
    const repository = join(cluster.directory, 'repository');
    await host.start();
    const restored = await ctl(host, `cluster restore --from ${repository} --key-file ${repository}.key`);
    t.match(restored, { code: 3, stderr: /vault has no backup of infra.db, whole:/ }, 'the release backed up only db');
    const vms = await items<{ name: string }>(host, 'vm list -A');
    t.same(vms.map(({ name }) => name).sort(), ['db', 'infra.db', 'infra.web-0', 'whole']);
    await isRestored(t, host, 'db', boots.at(-1));
    await revealsSecrets(t, host);
  });
}
