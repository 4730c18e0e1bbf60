import t from 'tap';
import { SampleCluster } from '../machine/sample.ts';
import { sampleRolloutSpec, sampleSystem } from '../machine/sample-rollout.ts';
import type { RolloutHost } from '../model/rollout/rollout-host.ts';
import type { LeaderView } from './decision.ts';
import { Rollouts } from './rollouts.ts';

const TIMEOUT_MS = 600_000;
const MINUTE_MS = 60_000;

/** A rollout over n1 and n2, of which n2 has been silent since 0 with this record. */
function silentHost(change: Partial<RolloutHost>): SampleCluster {
  const cluster = new SampleCluster();
  cluster.join('n2');
  cluster.apply({ type: 'rolloutCreate', name: 'r', spec: sampleRolloutSpec(), plan: false });
  const one = cluster.state.table('rollouthost').get('r.2');
  if (one === undefined) throw new Error('n2 is not part of it');
  const systems = { from: sampleSystem('old'), to: sampleSystem('new') };
  cluster.state.put({ ...one, ...systems, way: 'live', step: 'switching', token: 9, ...change });
  cluster.apply({ type: 'hostReachable', hostId: 2, reachable: false });
  return cluster;
}

function view(): LeaderView {
  const peer = { match: 0, lastHeardMs: 0, heardSinceMs: 0, unreachableSinceMs: 0 };
  return {
    selfId: 1,
    wallMs: 0,
    confChangePending: false,
    transferring: false,
    committed: 0,
    confSinceMs: 0,
    transferTriedMs: null,
    leaderSinceMs: 0,
    connected: new Set(),
    peers: new Map([[2, peer]]),
    confState: { voters: [1], votersOutgoing: [], learners: [2], learnersNext: [], autoLeave: false },
    inFlight: new Set(),
  };
}

/** Whether the leader pauses the rollout after so much silence. */
function pauses(cluster: SampleCluster, nowMs: number): boolean {
  return new Rollouts()
    .plan(cluster.state, nowMs, view())
    .some(
      (one) => one.type === 'command' && one.command.type === 'rolloutControl' && one.command.step.type === 'pause',
    );
}

t.test('a host on its way back does not pause its rollout, and a lost one does', (t) => {
  const live = silentHost({});
  t.notOk(pauses(live, TIMEOUT_MS + 15 * MINUTE_MS), 'it activates its previous system');
  t.ok(pauses(live, TIMEOUT_MS + 17 * MINUTE_MS));
  const reboots = silentHost({ way: 'reboot' });
  t.notOk(pauses(reboots, TIMEOUT_MS + 25 * MINUTE_MS), 'it restarts twice');
  t.ok(pauses(reboots, TIMEOUT_MS + 27 * MINUTE_MS));
  const updated = silentHost({ step: 'updated' });
  t.notOk(pauses(updated, MINUTE_MS));
  t.ok(pauses(updated, MINUTE_MS + 1), 'nothing takes it back any more');
  t.end();
});
