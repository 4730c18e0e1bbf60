import t from 'tap';
import { failoverText } from './failover-text.ts';

t.test('a VM with replicas is not promised a plain restart', async (t) => {
  t.match(
    failoverText({ failover: 'restart', spec: { maxLossSeconds: 900 }, replicas: {} }),
    /if its replica .* 15 ?m/,
  );
  t.match(failoverText({ failover: 'restart', spec: {}, replicas: {} }), /waits .* your failover/);
  t.equal(failoverText({ failover: 'restart', spec: {} }), 'restart elsewhere');
  t.equal(failoverText({ failover: 'stay', spec: {} }), 'off: it waits for its host');
});

t.test('a VM whose volumes are on one host is not promised a restart', async (t) => {
  const vm = { failover: 'restart', spec: {}, volumes: [{ created: true }] } as const;
  t.match(failoverText(vm), /^it waits for its host, which has its volumes.*--max-loss/);
  t.match(failoverText({ failover: 'restart', spec: {}, home: {} }), /^it waits .* its own flake/);
  t.equal(failoverText({ ...vm, spec: { disposable: true } }), 'restart elsewhere');
  t.equal(failoverText({ ...vm, volumes: [{ created: true, mirror: {} }] }), 'restart elsewhere');
});
