/** Restores of a VM that runs, and of a snapshot from before a new disk. */
import t from 'tap';
import { wantedSpec } from '../../model/pending/pending.ts';
import { RunningCluster } from '../pending/test-cluster.ts';
import { said } from './test-cluster.ts';

const name = 'db';
const STOPPED = { type: 'vmStoppedForRestore', hostId: 1, name, uid: 'uid-db' } as const;

function withSnapshot(...spec: ConstructorParameters<typeof RunningCluster>) {
  const lab = new RunningCluster(...spec);
  lab.run({ type: 'vmSnapshot', name });
  const snapshot = lab.all('user')[0]?.id ?? '';
  const uids = () => lab.db.volumes?.map(({ uid }) => uid) ?? [];
  const before = uids();
  return {
    lab,
    snapshot,
    restore: () => lab.apply({ type: 'vmRestore', name, snapshot, withBuild: true, restart: true }),
    replaced: () => uids().map((uid, at) => at < before.length && uid !== before[at]),
    stopped: () => lab.report({ phase: 'stopped', pid: undefined }),
  };
}

t.test('the VM stops, gets the volumes once its host has confirmed that, and starts again', async (t) => {
  const { lab, restore, replaced, stopped } = withSnapshot();
  lab.run({ type: 'vmProtect', name, isOn: true });
  lab.must(lab.update({ memoryMib: 1024 }, 'nextStart'));
  lab.must(restore());
  t.match(lab.apply(STOPPED), { changed: false }, 'its guest still runs');
  t.same([lab.db.power, replaced()], ['stopped', [false, false]]);
  stopped();
  lab.run(STOPPED);
  t.same([lab.db.power, replaced(), lab.db.stoppedForRestore], ['running', [true, true], undefined]);
  t.same([lab.db.spec.memoryMib, wantedSpec(lab.db).memoryMib], [512, 1024], 'its pending change still waits');
});

t.test('so does the restore of one volume', async (t) => {
  const { lab, snapshot, replaced, stopped } = withSnapshot();
  lab.run({ type: 'volumeRestore', uid: lab.uid(1), snapshot, restart: true });
  stopped();
  lab.run(STOPPED);
  t.same([lab.db.power, replaced()], ['running', [false, true]]);
});

t.test('a restore that would be refused stops no guest', async (t) => {
  const { lab, restore } = withSnapshot();
  lab.pool(1, { failure: 'it is gone' });
  t.match(said(restore()), /cannot be restored/);
  t.equal(lab.db.power, 'running');
});

t.test('the VM starts again with its data if the snapshot or the host goes, or if a user starts it', async (t) => {
  const cases: Record<string, (given: ReturnType<typeof withSnapshot>) => void> = {
    snapshot({ lab, snapshot, stopped }) {
      lab.run({ type: 'snapshotDelete', id: snapshot });
      stopped();
      lab.apply(STOPPED);
    },
    host: ({ lab }) => lab.lose(),
    start: ({ lab }) => lab.apply({ type: 'vmSetPower', name, power: 'running' }),
  };
  for (const [what, happen] of Object.entries(cases)) {
    const given = withSnapshot({ failover: 'restart' });
    const { lab, restore, replaced } = given;
    lab.must(restore());
    happen(given);
    t.same([lab.db.power, replaced(), lab.db.stoppedForRestore], ['running', [false, false], undefined], what);
    t.ok(lab.reasons.includes('RestoreFailed'), what);
  }
});

t.test('a disk that came after the snapshot keeps its data, whether it was created or attached', async (t) => {
  for (const isAttached of [false, true]) {
    const lab = new RunningCluster();
    const old = lab.uid(1);
    lab.stop();
    if (isAttached) lab.run({ type: 'volumeDetach', uid: old });
    lab.run({ type: 'vmSnapshot', name });
    if (isAttached) lab.run({ type: 'volumeAttach', uid: old, name });
    else lab.run({ type: 'volumeCreate', name, volume: { name: 'more', sizeMib: 8, fsType: 'ext4' } });
    const before = lab.db.volumes ?? [];
    lab.run({ type: 'vmRestore', name, snapshot: lab.all('user')[0]?.id ?? '', withBuild: true });
    t.same([lab.uid() === before[0]?.uid, lab.db.volumes?.at(-1)?.uid], [false, before.at(-1)?.uid]);
  }
});
