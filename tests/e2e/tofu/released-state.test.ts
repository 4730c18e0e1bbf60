/** Today's provider goes on from the state that the provider of a release wrote, on the cluster that it belongs to. */
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { opens, upgrades } from '../../compatibility/stored-hosts.ts';
import { unpackUsedHost } from '../../compatibility/used-host.ts';
import { Cluster } from '../cluster.ts';
import { needsRecover } from '../released.ts';
import { HEAD, Workspace } from './workspace.ts';

for (const release of ['e5356626', 'bbaf659e', '5c191af5', 'b231e4ad'] as const) {
  t.test(`the upgrade from ${release} changes no resource, and an update changes only what it names`, async (t) => {
    const cluster = await Cluster.create(1);
    t.teardown(() => cluster.destroy());
    const host = cluster.host(0);
    await unpackUsedHost(release, host.directory);
    if (needsRecover(release)) await upgrades(t, host);
    await opens(t, host, { 'vm list --project infra': ['infra.db', 'infra.web-0'] });
    const tofu = await Workspace.create(cluster.directory, { N3X_SOCKET: host.socket }, HEAD);
    await cp(join(host.directory, 'tofu'), tofu.directory, { recursive: true });
    t.match(await tofu.ok('plan'), 'No changes.');
    const { spec } = await host.vm('infra.db');
    t.match(await tofu.ok('apply -var memory=192'), '0 added, 1 changed, 0 destroyed');
    t.strictSame((await host.vm('infra.db')).spec, { ...spec, memoryMib: 192 });
    t.match(await tofu.ok('plan -var memory=192'), 'No changes.');
  });
}
