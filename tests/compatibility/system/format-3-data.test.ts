/** A data directory and a backup in command format 3 open completely. n3xd of 8098dbe wrote both. */
import t from 'tap';
import { opens, storedHosts, upgrades } from '../stored-hosts.ts';

const LISTS = {
  'vm list': ['db', 'pool-0', 'pool-1'],
  'vm list --project shop': ['shop.web'],
  'project list': ['default', 'shop'],
  'network list': ['lan'],
  'lock list': ['deploy'],
  'volume list': ['data'],
};

const { old, bare, restore } = await storedHosts(t, '8098dbe', '40ae3fd2cd9523f8c4c8cb3dcc7e2bf0');

t.test('a data directory goes on', async (t) => {
  await upgrades(t, old);
  await opens(t, old, LISTS);
  const events = await old.items<{ about: { name: string } }>(['events']);
  const created = events.find(({ about }) => about.name === 'shop');
  t.match(created, { reason: 'Created', by: { principal: 'socket', host: 'n1' } }, 'events keep their actor');
});

t.test('a backup restores a bare host', async (t) => {
  const restored = await restore();
  t.equal(restored.code, 0, restored.stderr);
  await opens(t, bare, LISTS);
});
