/** The worker for volumes, with pools that fail. */
import t from 'tap';
import type { Command } from '../../machine/command.ts';
import { DataCluster, XFS } from '../../machine/snapshot/test-cluster.ts';
import type { FoundVolumes, VolumeAction } from '../../ports/volumes.ts';
import { volumeBlocker } from './start-blocker.ts';
import { VolumeWorker } from './worker.ts';

const FAILED = { failed: [{ pool: 'default', message: 'not mounted' }] };

/** The worker of n1. Each of its actions succeeds, and changes nothing. */
function workerOf(lab: DataCluster) {
  const actions: VolumeAction[] = [];
  const offered: Command[] = [];
  const open: number[] = [];
  const perform = (token: number, action: VolumeAction): void => {
    open.push(token);
    actions.push(action);
  };
  const ports = { volumes: { perform }, journal: { log: () => undefined, fatal: () => undefined } };
  const worker = new VolumeWorker({ id: 1, ports, offer: (_, command) => offered.push(command) });
  const look = (found: Partial<FoundVolumes>, nowMs = 0): void => {
    worker.handle({ type: 'volumesObserved', volumes: [], copies: [], ...found }, nowMs);
    for (const token of open.splice(0)) worker.handle({ type: 'volumeDone', token, outcome: { ok: true } }, nowMs);
    worker.run({ state: lab.state, current: true, nowMs });
  };
  return { worker, actions, offered, look };
}

t.test('a volume is not reported as removed while its pool is away, or while it cannot be read', async (t) => {
  const lab = new DataCluster();
  const uid = lab.uid(1);
  lab.stop();
  lab.run({ type: 'volumeDetach', uid });
  lab.must(lab.apply({ type: 'volumeDelete', uid }));
  const { actions, offered, look } = workerOf(lab);
  look(FAILED);
  t.same([actions, offered], [[], []]);
  const volumes = [...(lab.volumes.get(1)?.values() ?? [])].filter((one) => one.uid !== uid);
  look({ volumes, unreadable: [uid] });
  t.match(actions, [{ type: 'remove', volume: { uid } }]);
  t.same(offered, []);
  look({ volumes, failed: [{ pool: 'other', message: 'EIO' }] });
  t.same(offered, [{ type: 'volumeRemoved', hostId: 1, uid }]);
});

t.test('an action whose effect does not show is repeated ever more rarely', async (t) => {
  const lab = new DataCluster();
  lab.create('web', { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 10 }] } });
  lab.must(lab.assign('web', 1));
  const { actions, look } = workerOf(lab);
  for (let nowMs = 0; nowMs < 10_000; nowMs += 50) look({}, nowMs);
  t.equal(actions.length, 4, 'after 1, 2 and 4 s');
});

t.test('a pool in memory is volatile, unless its settings allow that', async (t) => {
  const lab = new DataCluster();
  const { worker } = workerOf(lab);
  const isVolatile = (backend: string) => {
    const host = lab.state.host(1);
    return (
      host && worker.poolFacts([{ name: 'default', sizeMib: 0, can: { ...XFS, backend } }], host, 0)[0]?.isVolatile
    );
  };
  t.strictSame([isVolatile('tmpfs'), isVolatile('xfs')], [true, undefined]);
  lab.pool(1, { allowsTmpfs: true });
  t.equal(isVolatile('tmpfs'), undefined);
});

t.test('the host reports a failed pool with its first time, and new facts when it is back', async (t) => {
  const lab = new DataCluster();
  const { worker, look } = workerOf(lab);
  const atStart = { name: 'default', sizeMib: 0 };
  const facts = (wallMs: number) =>
    [lab.state.host(1) ?? []].flat().flatMap((host) => worker.poolFacts([atStart], host, wallMs));
  lab.pool(1, { failure: 'EIO' });
  t.match(facts(5), [{ failure: { message: 'EIO' } }], 'a restart of n3xd does not hide it');
  look(FAILED);
  t.same(facts(5), [{ ...atStart, failure: { message: 'not mounted', sinceMs: lab.wallMs } }]);
  t.match(volumeBlocker(lab.state, lab.db, 1, worker), { reason: 'VolumeMissing', message: /has failed: not mounted/ });
  const measured = [{ name: 'default', sizeMib: 1000, can: XFS }];
  look({ measured });
  t.same(facts(5), measured);
});

t.test('a volume whose image is there does not count as missing, even if it cannot be read', async (t) => {
  const lab = new DataCluster();
  lab.stop();
  const { worker, offered, look } = workerOf(lab);
  const missing = (unreadable: string[]) => {
    look({ unreadable });
    for (const command of offered.splice(0)) lab.must(lab.apply(command));
    return lab.db.volumes?.map((one) => one.missing === true);
  };
  t.same(missing([lab.uid(0)]), [false, true]);
  t.same(missing([lab.uid(0), lab.uid(1)]), [false, false]);
  t.match(
    volumeBlocker(lab.state, lab.db, 1, worker)?.message,
    /is in the pool default of n1, but its stamp.json is gone/,
  );
});
