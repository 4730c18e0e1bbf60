/** A cluster that was made by hand comes back from its export, with real restic and a real download. */
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import t from 'tap';
import { ctl, keyFile, ok } from './backup-tools.ts';
import { Cluster } from './cluster.ts';

await t.test('an export, applied to an empty cluster, gives the same export', async (t) => {
  const [first, second] = await Promise.all([Cluster.formed(1), Cluster.formed(1)]);
  const server = createServer((_, response) => response.end(Buffer.alloc(1_048_576, 1))).listen(0, '127.0.0.1');
  t.teardown(() => Promise.all([first.destroy(), second.destroy(), server.close()]));
  await once(server, 'listening');
  const one = first.host(0);
  const two = second.host(0);
  const repository = join(one.directory, 'repository');
  const file = join(one.directory, 'cluster.yaml');
  const key = await keyFile(one.directory);
  for (const line of [
    `image create disk http://127.0.0.1:${Object(server.address()).port}/disk --raw`,
    `backup target create nas ${repository} --key-file ${key}`,
    'backup schedule create nightly --at 02:30 --keep 7d',
    'vm create db --image disk --disk 256M --firmware bios --memory 64M --no-ssh --ready process --stop-timeout 1s --wait',
    'vm stop db --wait',
    'volume grow db/root 300M',
    'volume set db/root replicas=2',
    'vm protect db',
    'volume create spare:16M',
    'cluster set overcommit.vcpu=2',
  ]) {
    await ok(one, line);
  }
  const exported = await ok(one, 'export');
  t.match((await ctl(one, 'export')).stderr, /cluster set.*left out: spare/s);
  for (const part of ['sizeMib: 300', 'replicas: 2', 'protected: true', 'kind: image', 'name: nightly']) {
    t.match(exported, part);
  }
  await writeFile(file, exported);
  t.match(await ctl(one, `diff -f ${file}`), { code: 0 });

  await rm(repository, { recursive: true });
  await rm(key);
  const empty = await ok(two, 'export');
  t.match(await ctl(two, `apply -f ${file}`), { stderr: key }, 'a missing key file stops the whole apply');
  t.equal(await ok(two, 'export'), empty);
  await keyFile(one.directory);
  await ok(two, `apply -f ${file}`);
  t.ok(existsSync(join(repository, 'config')), 'the repository is created');
  t.equal(await ok(two, 'export'), exported);
});
