import t from 'tap';
import { ApiDouble } from '../../testing/api-double.ts';
import { runCli } from '../../testing/run-cli.ts';

t.test('a plan is shown, and carried out unless it is dry', async (t) => {
  const api = await ApiDouble.start(t);
  const ctl = (...args: string[]) => runCli([...args, '--socket', api.socket]);
  const move = { name: 'web', uid: 'uid-1', epoch: 9, from: 'n1', to: 'n2', targetId: 2, gain: 37.5 };
  let moves = [move];
  api.on('planRebalance', () => ({ moves, considered: 4, index: 9, stale: false }));
  api.on('rebalanceCluster', () => ({ changed: true, index: 10, moved: 1, left: 1, reason: 'VM db has moved on' }));
  const table = 'VM   FROM  TO  GAIN\nweb  n1    n2  37.5\n';
  t.equal((await ctl('cluster', 'rebalance', '--dry-run', '--max', '3')).stdout, table);
  t.match(api.seen('planRebalance')[0]?.query, { max: 3 });
  t.equal(api.seen('rebalanceCluster').length, 0);
  const done = await ctl('cluster', 'rebalance');
  t.equal(done.stdout, `${table}\ncluster: 1 VM on the move, 1 left out: VM db has moved on\n`);
  t.same(api.seen('rebalanceCluster')[0]?.body, { moves: [{ name: 'web', uid: 'uid-1', epoch: 9, targetId: 2 }] });
  t.match(JSON.parse((await ctl('cluster', 'rebalance', '-o', 'json')).stdout), { plan: { moves: [move] }, moved: 1 });
  moves = [];
  t.equal(
    (await ctl('cluster', 'rebalance')).stdout,
    'nothing to move: no VM would run better elsewhere (4 VMs considered)\n',
  );
  t.match(await ctl('cluster', 'rebalance', '--max', '65'), { code: 2 });
});
