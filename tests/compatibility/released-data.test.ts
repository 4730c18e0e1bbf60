/**
 * What the released build stored opens whole: a data directory with its VMs and volumes, and a backup. Both were written by
 * n3xd of 66b8f75, and hold all kinds of objects that it had.
 */
import { execFile } from 'node:child_process';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { Cluster, type Host, n3xd, until } from '../e2e/cluster.ts';
import { opens, upgrades } from './stored-hosts.ts';

const FIXTURES = join(import.meta.dirname, '66b8f75');
const CLUSTER = ['--cluster-id', 'b9e33164bc71d4f00793ed6e88637249'];
/** How long a guest may take to boot on a machine that is busy and emulates it, in ms. */
const BOOT_MS = 150_000;

const cluster = await Cluster.create(2, 'linux');
t.teardown(() => cluster.destroy());
const host = cluster.host(0);
const bare = cluster.host(1);

async function names(asked: Host, kind: string): Promise<string[]> {
  const items = await asked.items<{ name: string }>([kind, 'list']);
  return items.map(({ name }) => name).sort();
}

async function hasAll(t: Test, asked: Host): Promise<void> {
  t.same(await names(asked, 'vm'), ['away', 'db', 'pool-0', 'pool-1']);
  t.match(await asked.json(['vm', 'show', 'web', '--project', 'shop']), { name: 'shop.web' });
  t.same(await names(asked, 'project'), ['default', 'shop']);
  t.same(await names(asked, 'network'), ['lan']);
  t.match(await asked.json(['lock', 'list']), { items: [{ name: 'deploy' }] });
  t.match(await asked.json(['volume', 'list']), { items: [{ uid: 'v4-0', name: 'data', vm: 'db' }] });
}

t.test('a data directory of the released build goes on', async (t) => {
  await promisify(execFile)('tar', ['-xzf', join(FIXTURES, 'host.tgz'), '-C', host.directory]);
  await upgrades(t, host);
  await opens(t, host, {});
  await hasAll(t, host);

  const started = await host.ctl(['vm', 'start', 'db', '--wait', '--timeout', '150s'], { timeoutMs: BOOT_MS });
  t.equal(started.code, 0, started.stderr);
  t.match((await host.ctl(['vm', 'logs', 'db', '--lines', '1000'])).stdout, /boot 2 of this volume/);
});

t.test('a backup of the released build restores a bare host', async (t) => {
  await rm(bare.dataDirectory, { recursive: true, force: true });
  await bare.configure();
  const restored = await n3xd(['restore', join(FIXTURES, 'backup.n3x'), '--config', bare.config, '--yes', ...CLUSTER]);
  t.equal(restored.code, 0, restored.stderr);
  await bare.start();
  await until('it leads', 30_000, async () => (await bare.ctl(['vm', 'list'])).code === 0);
  await hasAll(t, bare);
});
