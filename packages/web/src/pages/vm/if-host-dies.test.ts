import t from 'tap';
import { ifHostDies } from './if-host-dies.ts';

t.test('a VM with replicas is not promised a plain restart', async (t) => {
  t.match(ifHostDies({ failover: 'restart', spec: { maxLossSeconds: 900 }, replicas: {} }), /replica, if .* 15 ?m/);
  t.match(ifHostDies({ failover: 'restart', spec: {}, replicas: {} }), /waits .* your failover/);
  t.equal(ifHostDies({ failover: 'restart', spec: {} }), 'it restarts on another host');
  t.equal(ifHostDies({ failover: 'stay', spec: {} }), 'it waits for the host');
});

t.test('a VM whose volumes are on one host is not promised a restart', async (t) => {
  const vm = { failover: 'restart', spec: {}, volumes: [{ created: true }] } as const;
  t.match(ifHostDies(vm), /^it waits for its host, which has its volumes.*--max-loss/);
  t.match(ifHostDies({ failover: 'restart', spec: {}, home: {} }), /^it waits .* its own flake/);
  t.equal(ifHostDies({ ...vm, spec: { disposable: true } }), 'it restarts on another host');
  t.equal(ifHostDies({ ...vm, volumes: [{ created: true, mirror: {} }] }), 'it restarts on another host');
});
