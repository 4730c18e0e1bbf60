import t from 'tap';
import { CONTROL_OPTIONS } from './decision.ts';
import { planReachability } from './reachability.ts';
import { conf, MembershipLab, NOW, silent } from './test-lab.ts';

t.test('an outage does not count a host that was lost before it and has no VMs', async (t) => {
  const lab = new MembershipLab([{}, {}, {}, {}], conf([1], [2, 3, 4]));
  const { cluster } = lab;
  for (const hostId of [2, 3, 4]) cluster.apply({ type: 'hostReachable', hostId, reachable: true });
  cluster.create('web', { source: { kind: 'inline' } });
  cluster.assign('web', 3);
  for (const hostId of [3, 4]) cluster.apply({ type: 'hostReachable', hostId, reachable: false });
  const view = lab.view({ 2: silent(9_000), 3: silent(9_000), 4: silent(9_000) }, { isInOutage: () => true });
  const plan = () => planReachability(cluster.state, view, NOW, CONTROL_OPTIONS);
  for (const decision of plan()) if (decision.type === 'command') cluster.apply(decision.command);
  t.same(
    [2, 3, 4].filter((id) => cluster.state.host(id)?.inOutage),
    [2, 3],
  );
  t.same(plan(), []);
});
