import t from 'tap';
import { drainProgress } from '../../control/drain-progress.ts';
import { planMoves } from '../../control/moves.ts';
import { chooseJobs } from '../../host/backups/choose.ts';
import { moveOf } from '../../model/move/move.ts';
import { type Vm, type VmSpecInput, vmSpecSchema, vmVolumes } from '../../model/vm/vm.ts';
import { explainUnplaceable } from '../../scheduler/feasible.ts';
import { sampleFacts, sampleSettings } from '../sample.ts';
import { DataCluster, said } from '../snapshot/test-cluster.ts';
import { atItsData } from './parked.ts';

/** `old` has its data on n2 and no host, as after a restore. n2 has no room for it. */
class Lab extends DataCluster {
  constructor(power: Vm['power'], asked: Partial<VmSpecInput> = {}) {
    super();
    const source = { kind: 'inline', volumes: [{ name: 'data', sizeMib: 10 }] };
    const spec = vmSpecSchema.parse({ source, ...asked });
    this.run({ type: 'backupRestore', name: 'old', uid: 'o', spec, on: 2, labels: [], after: 'stay', dataOnly: true });
    for (const one of vmVolumes(this.old)) this.volumes.get(2)?.set(one.uid, { ...one, epoch: 0, usedBytes: 0 });
    this.settle();
    const { settings = sampleSettings(), facts = sampleFacts() } = this.state.host(2) ?? {};
    this.run({ type: 'hostReport', hostId: 2, addresses: [], settings, facts: { ...facts, memoryMib: 16 } });
    this.run({ type: 'vmSetPower', name: 'old', power });
  }

  get old(): Vm {
    const vm = this.state.vm('old');
    if (vm === undefined) throw new Error('old is gone');
    return vm;
  }

  get progress() {
    const host = this.state.host(2);
    return host && drainProgress(this.state, host, this.wallMs);
  }

  lead(): void {
    for (const one of planMoves(this.state, { selfId: 1, wallMs: this.wallMs, inFlight: new Set() }))
      if (one.type === 'command') this.must(this.apply(one.command));
  }

  migrate(): string {
    const epoch = atItsData(this.state, this.old).assignment?.epoch ?? 0;
    return said(this.apply({ type: 'vmMove', name: 'old', uid: 'o', epoch, cause: 'migrate', targetId: 3 }));
  }

  /** Both hosts do their parts of the move. */
  arrive(): void {
    const { index = 0, targetId = 0 } = moveOf(this.old) ?? {};
    const vm = { name: 'old', uid: 'o' };
    this.run({ type: 'vmRemoved', hostId: 2, ...vm, epoch: this.old.assignment?.epoch ?? 0, moveIndex: index });
    const volumes = vmVolumes(this.old).map(({ uid }) => ({ uid, epoch: 0 }));
    this.run({ type: 'vmMoveCopied', hostId: targetId, ...vm, index, volumes });
  }
}

for (const power of ['stopped', 'running'] as const) {
  t.test(`a drain moves a VM without a host that should be ${power}, and ends only then`, async (t) => {
    const lab = new Lab(power);
    lab.run({ type: 'hostDrain', name: 'n2', mode: 'drain', parallel: 1 });
    t.match(lab.progress, { waiting: 1, vms: [{ name: 'old' }] });
    lab.lead();
    t.strictSame([moveOf(lab.old)?.step, lab.progress?.drain?.outcome], ['leave', undefined]);
    lab.arrive();
    lab.lead();
    t.strictSame([lab.progress?.drain?.outcome, lab.progress?.moved, lab.old.power], ['drained', 1, power]);
    t.not(lab.old.assignment?.hostId, 2);
    t.equal(lab.old.volumes?.[0]?.place?.hostId, lab.old.assignment?.hostId);
    t.equal(said(lab.apply({ type: 'hostLeave', name: 'n2' })), 'ok');
  });

  t.test(`after a cancelled move, it does not keep a host that it does not fit (${power})`, async (t) => {
    const lab = new Lab(power);
    const { volumes, status } = lab.old;
    t.equal(lab.migrate(), 'ok');
    t.equal(lab.migrate(), 'ok');
    lab.run({ type: 'vmMigrateCancel', name: 'old' });
    t.strictSame([lab.old.assignment, lab.old.volumes, lab.old.status.phase], [null, volumes, status.phase]);
    t.equal(lab.state.load(2).memoryMib, 0);
  });
}

t.test('the host of its data asks for its scheduled backups', async (t) => {
  const lab = new Lab('stopped');
  lab.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/vault', keyFile: '/key' } });
  const settings = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { last: 1 } };
  lab.run({ type: 'backupScheduleAdd', name: 'nightly', settings });
  const { state, wallMs } = lab;
  const { due } = chooseJobs({ state, hostId: 2, wallMs, active: [], isBegun: () => false, slotMs: () => wallMs });
  t.match([lab.old.assignment, due.get('vault')], [null, { name: 'old', schedule: 'nightly' }]);
});

t.test('one that cannot move is named, and the advice leads to a migration', async (t) => {
  const lab = new Lab('running', { failover: 'stay' });
  t.match(explainUnplaceable(lab.old, lab.state.hosts(), lab.state.indexes)?.message, /n3xctl vm migrate old/);
  t.match(said(lab.apply({ type: 'hostLeave', name: 'n2' })), /data of VM old: move a VM with `n3xctl vm migrate`/);
  lab.run({ type: 'hostDrain', name: 'n2', mode: 'drain', parallel: 1 });
  lab.lead();
  t.match(lab.progress?.drain, { outcome: 'stuck', left: 1, message: /old must stay on its host/ });
  t.equal(lab.migrate(), 'ok');
  lab.arrive();
  t.equal(lab.old.assignment?.hostId, 3);
});
