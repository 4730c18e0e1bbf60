/** A dry run of an update changes nothing, in the real n3xd. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { Cluster } from './cluster.ts';

t.test('a dry run shows the change, and leaves the VM or set as it is', { timeout: 240_000 }, async (t) => {
  const cluster = await Cluster.create(1);
  t.teardown(() => cluster.destroy());
  const host = cluster.host(0);
  await host.start();
  await host.json(['cluster', 'init']);
  const unplaced = ['--no-ssh', '--require', 'site=nowhere'];
  await host.json(['vm', 'create', 'web', ...unplaced]);
  await host.json(['vm', 'create', 'api', '--count', '1', ...unplaced]);
  for (const name of ['web', 'api']) {
    const tried = await host.call(['vm', 'update', name, '--memory', '3G', '--dry-run']);
    t.match(tried, { code: 0, stdout: /would change\n.*nothing was changed/s }, name);
    t.match(tried.stdout, /memoryMib: 1024 -> 3072\n +(?:takes effect|rebuilds)/);
    t.has(await host.json(['vm', 'update', name, '--memory', '1G']), { changed: false }, `${name} is as before`);
  }
  const file = join(cluster.directory, 'user-data');
  await writeFile(file, '#cloud-config\na: b: c\n');
  const refused = await host.call(['vm', 'create', 'own', '--boot', 'disk', '--user-data', file, '--dry-run']);
  t.match(refused, { code: 2, stderr: /ignore this user-data: line 2/ }, 'the bundle has the thread for user-data');
});
