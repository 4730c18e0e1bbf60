/** A new host with this build joins a cluster that still runs the released one. */
import t from 'tap';
import { Cluster, until } from './cluster.ts';
import { ReleasedBuild } from './released.ts';

const cluster = await Cluster.create(2);
t.teardown(() => cluster.destroy());
const old = cluster.host(0);
const fresh = cluster.host(1);
old.program = (await ReleasedBuild.unpack('66b8f75', cluster.directory)).n3xd;

await t.test('the released build accepts what this one says about its host', async (t) => {
  await Promise.all([old.start(), fresh.start()]);
  await old.json(['cluster', 'init']);
  const token = await old.token();
  const joined = await fresh.ctl(['cluster', 'join', token]);
  t.equal(joined.code, 0, joined.stderr);
  await until('it is a member', 60_000, async () => {
    const items = await old.hosts();
    return items.length === 2 && items.every(({ membership }) => membership !== 'joining');
  });
});
