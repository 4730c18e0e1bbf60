import t from 'tap';
import { vmVolumes } from '../../model/vm/vm.ts';
import { lowSpace } from '../../model/volume/pool.ts';
import { planOvercommitNotes, planRestore } from '../backup/draft.ts';
import { restoreCommand } from '../backup/restore-command.ts';
import { sampleFacts, sampleSettings, sampleSpec } from '../sample.ts';
import { DataCluster, said, XFS } from '../snapshot/test-cluster.ts';
import { warningsOf } from '../warning/warnings.ts';
import { freeMib } from './room.ts';

const MIB = 1_048_576;
const OF = { target: 'vault', backup: 'a'.repeat(64), vm: 'web' };
const withDisk = (sizeMib: number) => ({ source: { kind: 'inline' as const, volumes: [{ name: 'data', sizeMib }] } });

/** Pools of 1000M. The stopped VM `db` has two volumes of 100M on n1, with 10M of data each. */
class Lab extends DataCluster {
  constructor() {
    super();
    this.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
    this.run({ type: 'vmSnapshot', name: 'db', as: 'before' });
    this.stop();
    this.write();
  }

  write(): void {
    for (const { uid, pool, sizeMib } of vmVolumes(this.db))
      this.volumes.get(1)?.set(uid, { uid, pool, sizeMib, epoch: 0, usedBytes: 10 * MIB });
    this.settle();
  }

  rollBack(): string {
    const result = this.apply({ type: 'vmRestore', name: 'db', snapshot: this.all()[0]?.id ?? '' });
    this.settle();
    this.write();
    return said(result);
  }

  get freeMib(): number | undefined {
    const host = this.state.host(1);
    return host && freeMib(this.state, host, 'default');
  }

  restore(name: string, sizeMib: number, dataMib?: number): string {
    const { state } = this;
    const isFounded = (one: typeof state): one is Parameters<typeof planRestore>[0] => one.cluster !== undefined;
    if (!isFounded(state)) throw new Error('no cluster');
    const spec = sampleSpec(withDisk(sizeMib));
    const plan = planRestore(
      state,
      spec,
      { name, host: 'n1', dataMib: dataMib === undefined ? undefined : [dataMib] },
      this.wallMs,
    );
    if (!plan.ok) return plan.message;
    const notes = planOvercommitNotes(state, plan).join();
    const saved = { name, uid: name, spec, volumes: [{ name: 'data', sizeMib, fsType: 'ext4' as const }] };
    this.run(restoreCommand(saved, plan, { name, uid: name, after: 'start', of: OF }));
    return notes || 'ok';
  }
}

t.test('replaced volumes count by their data, and refusals name them', async (t) => {
  const lab = new Lab();
  t.same([lab.rollBack(), lab.rollBack(), lab.freeMib], ['ok', 'ok', 760]);
  lab.create('big', withDisk(770));
  const named = /where replaced volumes take 40M \(v\d+-0, .*\) until `n3xctl volume prune`/;
  t.match(said(lab.assign('big')), named);
  t.match(said(lab.apply({ type: 'volumeGrow', uid: lab.uid(), sizeMib: 900 })), named);
});

t.test('a replaced volume needs its whole size again before a guest gets it', async (t) => {
  const lab = new Lab();
  const old = lab.uid();
  lab.rollBack();
  lab.create('big', withDisk(770));
  lab.run({ type: 'vmPlace', name: 'big', host: 'n1' });
  const source = { kind: 'inline' as const, volumes: [{ name: 'old', sizeMib: 100, from: old }] };
  t.match(
    said(lab.create('rescue', { source })),
    /a guest could write 90M more to it, and the pool default of n1 has 10M left/,
  );
});

t.test('a restore fits by its data if its size does not', async (t) => {
  const lab = new Lab();
  t.equal(lab.restore('small', 100, 10), 'ok');
  t.match(lab.restore('web', 5000), /raise the pool's `overcommit`/, 'an older backup has no such figure');
  t.match(lab.restore('web', 5000, 900), /Not even its 900M of data fit/);
  t.match(
    lab.restore('web', 5000, 500),
    /^the data fits into the pool default of n1, but the volumes there are then 4.2G larger/,
  );
  t.equal(lab.state.vm('web')?.assignment?.hostId, 1);
  t.match(lab.restore('mail', 5000, 500), /Not even/, 'the data that is on its way counts');
  t.match(lab.restore('mail', 5000, 300), /^the data fits/);
  t.equal(lab.rollBack(), 'ok', 'the other VMs can still roll back');
  lab.create('new', withDisk(1));
  t.match(said(lab.assign('new')), /has nothing free/);
});

t.test('so does a restore in place, which speaks of current data only if there is some', async (t) => {
  const lab = new Lab();
  lab.reach(1, false);
  lab.run({ type: 'hostRemove', name: 'n1', force: true });
  lab.members([2, 3]);
  lab.run({ type: 'hostRemoved', hostId: 1 });
  lab.pool(2, { sizeMib: 50 });
  const restore = (dataMib: number): string => {
    const volumes = ['data', 'log'].map((name) => ({ name, sizeMib: 100, fsType: 'ext4' as const, dataMib }));
    return said(lab.apply({ type: 'backupRestoreInPlace', name: 'db', on: 2, of: OF, atMs: 0, volumes, start: true }));
  };
  t.match(restore(30), /^VM db cannot be restored in place: n2 has 50M free of 50M/);
  t.equal(restore(20), 'ok');
});

t.test('a pool is low before it is full, and its figures change in steps', async (t) => {
  const at = (freeMib: number, sizeMib = 10_000) => ({ sizeMib, freeMib });
  t.equal(lowSpace(at(2500), 1000, 0), undefined);
  t.same(lowSpace(at(2400), 1000, 0), at(2400));
  t.same(lowSpace(at(2350), 1000, 0, at(2400)), at(2400));
  t.same(lowSpace(at(2600), 1000, 0, at(2400)), at(2600), 'it does not end at its limit');
  t.equal(lowSpace(at(2900), 1000, 0, at(2600)), undefined);
  t.equal(lowSpace(at(100_000, 1_000_000), 1000, 50_000), undefined, 'its guests cannot fill this one');
  t.ok(lowSpace(at(100_000, 1_000_000), 1000, 200_000));

  const lab = new Lab();
  lab.rollBack();
  const settings = lab.state.host(1)?.settings ?? sampleSettings();
  const facts = sampleFacts({ pools: [{ name: 'default', sizeMib: 1000, can: XFS, low: at(120, 1000) }] });
  lab.run({ type: 'hostReport', hostId: 1, addresses: [], settings, facts });
  t.match(
    warningsOf(lab.state, lab.wallMs).find(({ code }) => code === 'PoolLow')?.message,
    /^its pool default is 88 % full, with 120M free of 1000M, where replaced volumes take 20M/,
  );
});
