/** A data directory and a backup in command format 5 open completely. n3xd of b6bebde5 wrote both. */
import t, { type Test } from 'tap';
import type { Host } from '../../e2e/cluster.ts';
import { opens, storedHosts, upgrades } from '../stored-hosts.ts';

const LISTS = {
  'vm list': ['db'],
  'vm list --project shop': ['shop.web'],
  'volume list': ['data'],
  'volume snapshot list': ['before'],
};

const { old, bare, restore } = await storedHosts(t, 'b6bebde5', 'a50d1ba2091dc03dd650a89f00613ccf');

async function goesOn(t: Test, host: Host): Promise<void> {
  const ctl = (line: string) => host.call(line.split(' '));
  await opens(t, host, LISTS);
  t.match((await ctl('vm show shop.web')).stdout, /Collection: +all/);
  t.match(await host.json(['vm', 'show', 'db']), { status: { built: { runner: /-microvm-qemu-db$/ } } });
}

t.test('a data directory goes on', async (t) => {
  await upgrades(t, old);
  await goesOn(t, old);
  t.match(await old.call(['volume', 'snapshot', 'restore', 'db-data', 'before', '--as', 'copy', '--wait']), {
    code: 0,
  });
  t.match(await old.call(['audit', 'verify']), { code: 0 });
});

t.test('a backup restores a bare host', async (t) => {
  const restored = await restore();
  t.equal(restored.code, 0, restored.stderr);
  await goesOn(t, bare);
});
