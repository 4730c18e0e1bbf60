/** `--wait` and `n3xctl work`, with real daemons and a real guest. */
import t from 'tap';
import { ctl, GUEST_FLAGS, items, ok } from './backup-tools.ts';
import { Cluster } from './cluster.ts';

const cluster = await Cluster.create(3);
t.teardown(() => cluster.destroy());
await cluster.form();
const n1 = cluster.host(0);
const n3 = cluster.host(2);

await t.test('work is listed from its start until the wait for it ends', async (t) => {
  const follower = n1.session(['work', '--follow']);
  t.teardown(() => follower.kill());
  await follower.prints(/no work is under way/);
  await ok(n1, 'secret create pw --random');
  t.match(await ctl(n1, 'secret add pw --random'), { code: 4, stderr: /secret pw exists already/ });
  await ok(
    n1,
    `vm create db ${GUEST_FLAGS} --no-ssh --secret pw --strategy manual --volume data:64M --stop-timeout 1s`,
  );
  t.match(await ok(n1, 'vm place db --host n1 --wait'), /running/);
  await follower.prints(/vm\/db: starting on n1[\s\S]*vm\/db: starting has ended/);
  const before = await n1.vm('db');
  t.match(await ok(n1, 'secret set pw --random --wait'), /version 2; 1 VM restarted/);
  const after = await n1.vm('db');
  t.match(after, { phase: 'running' });
  t.not(after.status.pid, before.status.pid);
  t.same(await items(n1, 'work ls'), []);
  await ok(n1, 'vm stop db --wait');
  await follower.prints(/vm\/db: stopping on n1/);
});

await t.test('a deletion with --wait ends when the object is gone', async (t) => {
  await ok(n1, 'vm recreate-volumes db -y --wait');
  const kept = async () => (await items(n1, 'volume ls')).filter(({ vm }) => vm === null);
  t.match(await ok(n1, `volume rm ${(await kept())[0]?.['uid']} -y --wait`), /: deleted/);
  t.same(await kept(), []);
  t.equal(await ok(n3, 'cluster leave --wait'), 'this host: has left the cluster\n');
  t.match(await ok(n1, 'host rm n2 --force -y --wait'), /host n2: removed/);
  t.same(
    (await items(n1, 'host ls')).map(({ name }) => name),
    ['n1'],
  );
});
