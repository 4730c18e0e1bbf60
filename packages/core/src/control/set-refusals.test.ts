import t from 'tap';
import type { Command } from '../machine/command.ts';
import { SampleCluster, sampleSpec } from '../machine/sample.ts';
import { warningsOf } from '../machine/warning/warnings.ts';
import { networkSpecSchema } from '../model/network/network.ts';
import { planSets } from './vm-sets.ts';

t.test('a set whose next member would be refused proposes nothing, and says why', async (t) => {
  const cluster = new SampleCluster();
  const { state } = cluster;
  cluster.apply({
    type: 'networkCreate',
    name: 'small',
    spec: networkSpecSchema.parse({ ipv4: { subnet: '10.8.0.0/29' } }),
  });
  const template = sampleSpec({ source: { kind: 'inline', interfaces: [{ type: 'tap', network: 'small' }] } });
  cluster.apply({
    type: 'vmSetCreate',
    name: 'web',
    uid: 'web',
    template,
    replicas: 9,
    maxUnavailable: 1,
    onFailure: 'pause',
  });
  for (const decision of planSets(state)) if (decision.type === 'command') cluster.apply(decision.command);
  t.ok(state.vmCount > 0 && state.vmCount < 9);
  t.strictSame(planSets(state), []);
  t.match(warningsOf(state, 0).find(({ code }) => code === 'SetIncomplete')?.message, /network small/);
});

t.test('a set whose good template names a missing host gets its members from the corrected one', async (t) => {
  const cluster = new SampleCluster();
  const run = (command: Command): void => {
    t.ok(cluster.apply(command).ok);
    for (const decision of planSets(cluster.state)) if (decision.type === 'command') cluster.apply(decision.command);
  };
  const template = sampleSpec({ placement: { host: 'gone' } });
  run({ type: 'vmSetCreate', name: 'web', uid: 'web', template, replicas: 0, maxUnavailable: 1, onFailure: 'pause' });
  run({ type: 'vmSetScale', name: 'web', replicas: 1 });
  t.equal(cluster.state.vmCount, 0);
  run({ type: 'vmSetUpdate', name: 'web', template: sampleSpec({ failover: 'stay' }), rebuild: false });
  t.equal(cluster.state.vm('web-0')?.memberOf?.template, 2);
});
