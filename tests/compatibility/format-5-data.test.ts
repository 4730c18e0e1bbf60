/** A data directory and a backup in command format 5 open completely. n3xd of b6bebde5 wrote both. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { Cluster, type Host, n3xd, until } from '../e2e/cluster.ts';

const FIXTURES = join(import.meta.dirname, 'b6bebde5');
const CLUSTER = ['--cluster-id', 'a50d1ba2091dc03dd650a89f00613ccf'];
const LISTS = {
  'vm list': ['db'],
  'vm list --project shop': ['shop.web'],
  'volume list': ['data'],
  'volume snapshot list': ['before'],
};

const cluster = await Cluster.create(2);
t.teardown(() => cluster.destroy());
const [old, bare] = [cluster.host(0), cluster.host(1)];
execFileSync('tar', ['-xzf', join(FIXTURES, 'host.tgz'), '-C', old.directory]);

async function goesOn(t: Test, host: Host): Promise<void> {
  const ctl = (line: string) => host.call(line.split(' '));
  await host.start();
  await until('the format has risen', 60_000, async () => (await ctl('events')).stdout.includes('CommandFormatRaised'));
  for (const [line, names] of Object.entries(LISTS)) {
    const items = await host.items<{ name: string }>(line.split(' '));
    t.same(items.map(({ name }) => name).sort(), names, line);
  }
  t.match((await ctl('vm show shop.web')).stdout, /Collection: +all/);
  t.match(await host.json(['vm', 'show', 'db']), { status: { built: { runner: /-microvm-qemu-db$/ } } });
}

t.test('a data directory goes on', async (t) => {
  await goesOn(t, old);
  t.match(await old.call(['volume', 'snapshot', 'restore', 'db-data', 'before', '--as', 'copy', '--wait']), {
    code: 0,
  });
  t.match(await old.call(['audit', 'verify']), { code: 0 });
});

t.test('a backup restores a bare host', async (t) => {
  const restored = await n3xd(['restore', join(FIXTURES, 'backup.n3x'), '--config', bare.config, '--yes', ...CLUSTER]);
  t.equal(restored.code, 0, restored.stderr);
  await goesOn(t, bare);
});
