/** A user of the page adds targets on real SFTP, S3 and REST servers, backs a VM up to each, and gets it back. */
import { readFile } from 'node:fs/promises';
import t from 'tap';
import { launch, PATIENCE_MS, show } from '../../web/browser.ts';
import { person } from '../../web/person.ts';
import { packsOf } from '../backup-tools.ts';
import { Cluster, until } from '../cluster.ts';
import { startServer } from './servers.ts';

const PASSWORD = 'open sesame 42';

t.setTimeout(900_000);
const browser = await launch();
t.teardown(() => browser.close());
const cluster = await Cluster.formed(1);
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const me = await person(t, browser, n1.socket, cluster.directory);
const text = (file = '') => readFile(file, 'utf8');

for (const kind of ['sftp', 'rest', 's3'] as const) {
  await t.test(kind, async (t) => {
    const server = await startServer(t, kind);
    const { repository, credentialsFile, sshKeyFile, knownHostsFile } = server.settingsFor('vault');
    const vm = `on-${kind}`;
    await n1.json(`vm create ${vm} --memory 64M --no-ssh --volume data:16M --wait`.split(' '));
    await show(me.page, '/backups');
    await me.press('Add target');
    await me.fill({ Name: kind, Repository: repository, Password: PASSWORD, 'Repeat it': PASSWORD });
    await me.unfold('Login, for a server');
    await me.fill(
      kind === 'sftp'
        ? { 'Private ssh key': await text(sshKeyFile), 'Known hosts': await text(knownHostsFile) }
        : { Credentials: await text(credentialsFile) },
    );
    await me.dryRun();
    t.equal(await me.attempt(), '', 'the target is added');

    await show(me.page, `/vms/${vm}?tab=backups`);
    await me.press('Back up now');
    t.match(await me.dryRun(), `writes it to ${kind}`);
    t.equal(await me.attempt(), '');
    await me.sees('[aria-label=Backups] tr', new RegExp(`${vm}.*${kind}`));
    t.ok((await packsOf(server.pathOf('vault'))).length > 0, 'the server has its data');

    await n1.json(['vm', 'delete', vm, '--yes', '--wait']);
    await show(me.page, '/backups');
    await me.press('Restore');
    t.match(await me.dryRun(), `${vm} comes back on n1`);
    t.equal(await me.attempt(), '');
    await until('it runs again', PATIENCE_MS, async () => (await n1.vm(vm)).phase === 'running');
    await n1.json(['backup', 'target', 'delete', kind, '--yes']);
    t.same(me.errors, []);
  });
}
