import t from 'tap';
import { snapshotIndex } from '../../model/snapshot/snapshot.ts';
import { receiverBase, snapshotsOf } from './find.ts';
import { DataCluster } from './test-cluster.ts';

t.test('a base is what the receiver holds, even if the sender does not', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { replicateSeconds: 600 } });
  const [holder = 0] = lab.db.replication?.hostIds ?? [];
  const third = 5 - holder;
  const id = snapshotsOf(lab.state, { uid: lab.uid() }, 'replica')[0]?.id ?? '';
  const base = (receiver: number, sender: number, near = lab.state.index + 1) =>
    receiverBase(lab.state, lab.uid(), [receiver, sender], near)?.snapshot;
  t.same([base(holder, 1), base(holder, third)], [id, id]);
  t.equal(base(third, 1), undefined, 'the receiver has nothing');
  t.equal(base(holder, 1, snapshotIndex(id)), undefined, 'a snapshot is not its own base');

  lab.run({ type: 'volumeSnapshot', uid: lab.uid(), as: 'later' });
  t.equal(base(1, holder), id, 'what both hold comes before a newer one');
  t.equal(base(1, third), lab.all('user')[0]?.id, 'otherwise the nearest');
});
