import t from 'tap';
import { assert } from '../base/assert.ts';
import { runToEnd } from '../base/steps.ts';
import { forecastHost } from './forecast.ts';
import { compareWithForecast, lossesIn, snapshotBefore } from './hindsight.ts';
import { clusterWith } from './test-cluster.ts';

function losing(first: 'hostReachable' | 'vmFailover') {
  const cluster = clusterWith(3, [
    ['other', 1],
    ['web', 2],
  ]);
  const { state } = cluster;
  const web = () => ({ name: 'web', uid: 'uid-web', epoch: state.vm('web')?.assignment?.epoch ?? 0 });
  cluster.apply(
    first === 'vmFailover'
      ? { type: first, ...web(), hostId: 2, term: 1 }
      : { type: first, hostId: 2, reachable: false },
  );
  const { objectChanges } = cluster.last;
  const [loss] = lossesIn(state, objectChanges);
  assert(loss !== undefined, 'the loss is noticed');
  const forecast = runToEnd(forecastHost(snapshotBefore(state, objectChanges, loss), loss.host, 'dies'));
  return { cluster, web, look: () => compareWithForecast(state, loss, forecast) };
}

t.test('a VM on another host than forecast is a miss, also when its failover is the first sign', async (t) => {
  const { cluster, web, look } = losing('vmFailover');
  cluster.assign('web', 1);
  t.equal(look()?.isFinal, false);
  const status = cluster.state.vm('web')?.status;
  assert(status !== undefined, 'web exists');
  cluster.apply({ type: 'vmReport', hostId: 1, reports: [{ ...web(), status: { ...status, phase: 'running' } }] });
  const found = look();
  assert(found?.isFinal === true, 'web has settled');
  cluster.apply(found.note);
  t.match(
    [...cluster.state.events(cluster.state.index)],
    [
      { about: { name: 'web' }, reason: 'ForecastMissed', message: /^forecast: runs on n3; in fact: runs on n1/ },
      { about: { name: 'n2' }, reason: 'ForecastMissed', severity: 'warning' },
    ],
  );
});

t.test('a host that returns in time leaves nothing to compare', async (t) => {
  const { cluster, look } = losing('hostReachable');
  t.equal(look()?.isFinal, false);
  cluster.apply({ type: 'hostReachable', hostId: 2, reachable: true });
  t.equal(look(), undefined);
});
