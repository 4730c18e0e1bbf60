/** Live migrations whose source has a build from before command format 9. */
import t from 'tap';
import { planMoves } from '../../control/moves.ts';
import { Backoff } from '../../host/vm/backoff.ts';
import { targetStep } from '../../host/vm/live.ts';
import { there } from '../mirror/test-cluster.ts';
import { Transaction } from '../state/transaction.ts';
import { LARGE, LiveCluster } from './test-live.ts';

const REPLICATED = { maxLossSeconds: 900, failover: 'restart' } as const;

/** Gives these hosts the older build. */
function downgrade({ state }: LiveCluster, hostIds: readonly number[]): void {
  const tx = new Transaction(state, state.index, 0);
  tx.put({ ...there(state.cluster), commandFormat: 8 });
  for (const host of hostIds.map((id) => there(state.host(id))))
    tx.put({ ...host, facts: { ...there(host.facts), commandFormats: [2, 8] } });
  tx.finish();
}

function drainWay(lab: LiveCluster): string {
  lab.must(lab.apply({ type: 'hostDrain', name: 'n1', mode: 'drain', parallel: 1 }));
  const [first] = planMoves(lab.state, { selfId: 1, wallMs: lab.wallMs, inFlight: new Set() });
  if (first?.type === 'command') lab.must(lab.apply(first.command));
  return there(lab.move).live === undefined ? 'offline' : 'live';
}

t.test('a drain moves a VM offline only if an older source would compare its volume', async (t) => {
  for (const [older, pool, hasReplica, way] of [
    [[1, 2, 3], 'xfs', true, 'offline'],
    [[1, 2, 3], 'xfs', false, 'live'],
    [[1], 'xfs', true, 'live'],
    [[1], 'zfs', false, 'offline'],
    [[2, 3], 'zfs', true, 'live'],
  ] as const) {
    const lab = new LiveCluster(hasReplica ? REPLICATED : {});
    for (const hostId of [2, 3]) {
      lab.pool(hostId, { can: { backend: pool, snapshots: 'instant', changes: true } });
      lab.processor(hostId, LARGE);
    }
    lab.settle();
    downgrade(lab, older);
    t.equal(drainWay(lab), way, `older: ${older.join()}; ${pool}; replica: ${hasReplica}`);
  }
});

t.test('an upgraded target takes its replica as the base only from an upgraded source', async (t) => {
  for (const older of [[], [1]]) {
    const lab = new LiveCluster(REPLICATED);
    const hostId = there(lab.db.replication?.hostIds[0]);
    const { index, uid } = lab.stream({ targetId: hostId });
    downgrade(lab, older);
    const volumes = { observed: null, copies: new Map(), failure: () => undefined };
    const clocks = { nowMs: 0, bootMs: 0, wallMs: 0, lease: { nowMs: 0, untilMs: 0, problem: null } };
    const turn = { ...clocks, state: lab.state, hostId, backoff: new Backoff(), networks: new Map(), volumes };
    const found = { name: 'db', ready: false, managed: { uid, epoch: index, builtGeneration: 1, restarts: 0 } };
    const { action } = targetStep(turn, lab.db, there(lab.move), found);
    const copy = there(action?.type === 'start' ? action.incoming?.copies[lab.uid()] : undefined);
    t.equal(copy.base !== undefined, older.length === 0);
  }
});
