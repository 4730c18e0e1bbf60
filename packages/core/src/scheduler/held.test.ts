/** What stays on its host during and after an upgrade, without any step of its owner. */
import t from 'tap';
import { planMoves } from '../control/moves.ts';
import { MirrorLab, there } from '../machine/mirror/test-cluster.ts';
import { Transaction } from '../machine/state/transaction.ts';
import { schedule } from './schedule.ts';

function setFormat({ state }: MirrorLab, commandFormat: number): void {
  const tx = new Transaction(state, state.index, 0);
  tx.put({ ...there(state.cluster), commandFormat });
  tx.finish();
}

/** What the drain of n1 does first: `vmMove`, or the reason why it is stuck. */
function drained(lab: MirrorLab): string {
  lab.apply({ type: 'hostDrain', name: 'n1', mode: 'drain', parallel: 2 });
  const [first] = planMoves(lab.state, { selfId: 1, wallMs: lab.wallMs, inFlight: new Set() });
  const command = first?.type === 'command' ? first.command : undefined;
  return (command?.type === 'hostDrainNote' ? command.message : command?.type) ?? '';
}

/** A VM on n1, with a mirror that a build of this command format has made. The cluster has format 9 afterwards. */
function mirrored(format: number): MirrorLab {
  const lab = new MirrorLab();
  setFormat(lab, format);
  lab.movable();
  lab.apply({ type: 'commandFormatRaise', format: 9 });
  return lab;
}

function compare(lab: MirrorLab): void {
  const { name, revision, sizeMib } = lab.mirror();
  for (const doneMib of [0, sizeMib]) lab.apply({ type: 'mirrorCompared', hostId: 1, name, revision, doneMib });
}

/** Takes `db` off n1, which is lost, and returns what the scheduler makes of it. */
function lose(lab: MirrorLab) {
  lab.apply({ type: 'hostReachable', hostId: 1, reachable: false });
  lab.apply({ type: 'vmFailover', ...lab.which(), term: 1 });
  return schedule(lab.state, 2);
}

t.test('a drain waits for the first comparison of an upgraded mirror', async (t) => {
  const lab = mirrored(8);
  t.match(drained(lab), /db stays with its data, because n2 may have old data of the volume data/);
  compare(lab);
  t.equal(drained(lab), 'vmMove');
  t.equal(drained(mirrored(9)), 'vmMove', 'a new mirror needs none');
});

t.test('a VM does not fail over to a peer that was never compared', async (t) => {
  const lab = mirrored(8);
  t.match(lose(lab), {
    length: 1,
    0: { type: 'vmUnplaceable', message: /waits for n1.*vm failover db --accept-loss/ },
  });
  lab.apply({ type: 'hostReachable', hostId: 1, reachable: true });
  t.match(schedule(lab.state, 2), { length: 1, 0: { type: 'vmAssign', hostId: 1 } });
  const compared = mirrored(8);
  compare(compared);
  for (const trusted of [compared, mirrored(9)]) t.match(lose(trusted), [{ type: 'vmAssign', hostId: 2 }]);
});

t.test('the peer counts once the other host is removed', async (t) => {
  const lab = mirrored(8);
  lose(lab);
  lab.remove(1);
  t.match(schedule(lab.state, 2), [{ type: 'vmAssign', hostId: 2 }]);
});
