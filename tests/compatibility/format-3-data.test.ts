/** A data directory and a backup in command format 3 open completely. n3xd of 8098dbe wrote both. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { Cluster, type Host, n3xd, until } from '../e2e/cluster.ts';

const FIXTURES = join(import.meta.dirname, '8098dbe');
const CLUSTER = ['--cluster-id', '40ae3fd2cd9523f8c4c8cb3dcc7e2bf0'];

const cluster = await Cluster.create(2);
t.teardown(() => cluster.destroy());

async function names(host: Host, kind: string, ...flags: string[]): Promise<string[]> {
  const items = await host.items<{ name: string }>([kind, 'list', ...flags]);
  return items.map(({ name }) => name).sort();
}

async function events(host: Host): Promise<{ reason: string; about: { name: string } }[]> {
  return (await host.json<{ items: Awaited<ReturnType<typeof events>> }>(['events'])).items;
}

async function goesOn(t: Test, host: Host): Promise<void> {
  await host.start();
  await until('the format has risen', 60_000, async () =>
    (await events(host)).some(({ reason }) => reason === 'CommandFormatRaised'),
  );
  t.same(await names(host, 'vm'), ['db', 'pool-0', 'pool-1']);
  t.same(await names(host, 'vm', '--project', 'shop'), ['shop.web']);
  t.same(await names(host, 'project'), ['default', 'shop']);
  t.same(await names(host, 'network'), ['lan']);
  t.same(await names(host, 'lock'), ['deploy']);
  t.same(await names(host, 'volume'), ['data']);
}

t.test('a data directory goes on', async (t) => {
  const host = cluster.host(0);
  await promisify(execFile)('tar', ['-xzf', join(FIXTURES, 'host.tgz'), '-C', host.directory]);
  await goesOn(t, host);
  const created = (await events(host)).find(({ about }) => about.name === 'shop');
  t.match(created, { reason: 'Created', by: { principal: 'socket', host: 'n1' } }, 'events keep their actor');
});

t.test('a backup restores a bare host', async (t) => {
  const bare = cluster.host(1);
  const restored = await n3xd(['restore', join(FIXTURES, 'backup.n3x'), '--config', bare.config, '--yes', ...CLUSTER]);
  t.equal(restored.code, 0, restored.stderr);
  await goesOn(t, bare);
});
