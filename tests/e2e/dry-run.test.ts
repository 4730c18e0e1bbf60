/** `vm update --dry-run` changes nothing, also if its n3xd has no such dry run. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { Cluster } from './cluster.ts';
import { ReleasedBuild } from './released.ts';

for (const [release, supported] of [
  ['66b8f75', ''],
  ['b6bebde5', ''],
  ['e5356626', 'web'],
  [undefined, 'web api'],
] as const) {
  await t.test(release ?? 'this build', { timeout: 240_000 }, async (t) => {
    const cluster = await Cluster.create(1);
    t.teardown(() => cluster.destroy());
    const host = cluster.host(0);
    if (release !== undefined) host.program = (await ReleasedBuild.unpack(release, cluster.directory)).n3xd;
    await host.start();
    await host.json(['cluster', 'init']);
    const unplaced = ['--no-ssh', '--require', 'site=nowhere'];
    await host.json(['vm', 'create', 'web', ...unplaced]);
    await host.json(['vm', 'create', 'api', '--replicas', '1', ...unplaced]);
    for (const name of ['web', 'api']) {
      const tried = await host.call(['vm', 'update', name, '--memory', '3G', '--dry-run']);
      if (supported.includes(name)) t.match(tried, { code: 0, stdout: /would change\n.*nothing was changed/s }, name);
      else t.match(tried, { code: 2, stderr: /dryRun|has no dry run/ }, name);
      if (release === undefined) t.match(tried.stdout, /memoryMib: 1024 -> 3072\n +(?:takes effect|rebuilds)/);
      t.has(await host.json(['vm', 'update', name, '--memory', '1G']), { changed: false }, `${name} is as before`);
    }
    if (release !== undefined) return;
    const file = join(cluster.directory, 'user-data');
    await writeFile(file, '#cloud-config\na: b: c\n');
    const refused = await host.call(['vm', 'create', 'own', '--boot', 'disk', '--user-data', file, '--dry-run']);
    t.match(refused, { code: 2, stderr: /ignore this user-data: line 2/ }, 'the bundle has the thread for user-data');
  });
}
