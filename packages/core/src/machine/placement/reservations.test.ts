import t from 'tap';
import { roomBlocker } from '../../host/vm/room-blocker.ts';
import { isAtRest } from '../../model/placement/reservation.ts';
import { type Vm, type VmSpecInput, type VmStatus, vmResources } from '../../model/vm/vm.ts';
import { relocate } from '../../scheduler/relocation.ts';
import { schedule } from '../../scheduler/schedule.ts';
import { activeJobs } from '../backup/queue.ts';
import { baseOf } from '../collection/members.ts';
import { sampleSpec } from '../sample.ts';
import { DataCluster, said } from '../snapshot/test-cluster.ts';

const G = 1024;
const DISK: Partial<VmSpecInput> = { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 10 }] } };

/** Three hosts of 16G. On n1 runs `db`, with 10G and two volumes. */
class Lab extends DataCluster {
  constructor(spec: Partial<VmSpecInput> = {}, reserveStopped: boolean | null = false) {
    super({ memoryMib: 10 * G, ...spec });
    if (reserveStopped !== null) this.run({ type: 'clusterSet', settings: { reserveStopped } });
    this.boot('db');
  }

  vm(name: string): Vm {
    const vm = this.state.vm(name);
    if (vm === undefined) throw new Error(`${name} is gone`);
    return vm;
  }

  get usedG(): number {
    return this.state.load(1).memoryMib / G;
  }

  report(name: string, changes: Partial<VmStatus>): void {
    const { uid, assignment, generation, restarts, status: before } = this.vm(name);
    const { pid: _, halt: _halt, ...rest } = before;
    const status = { ...rest, reason: '', observedGeneration: generation, observedRestarts: restarts, ...changes };
    this.run({
      type: 'vmReport',
      hostId: assignment?.hostId ?? 0,
      reports: [{ name, uid, epoch: assignment?.epoch ?? 0, status }],
    });
  }

  boot(name: string): void {
    const { vcpu, memoryMib } = this.vm(name).spec;
    this.report(name, { phase: 'running', pid: 7, evaluated: { vcpu, memoryMib } });
  }

  add(name: string, sizeG: number, hostId = 1, spec: Partial<VmSpecInput> = {}): void {
    this.must(this.create(name, { memoryMib: sizeG * G, ...spec }));
    this.must(this.assign(name, hostId));
    this.boot(name);
  }

  off(name: string): void {
    this.run({ type: 'vmSetPower', name, power: 'stopped' });
    this.report(name, { phase: 'stopped' });
  }

  start(name: string): string {
    return said(this.apply({ type: 'vmSetPower', name, power: 'running' }));
  }

  change(name: string, changes: Partial<Vm['spec']>): string {
    return said(this.apply({ type: 'vmUpdate', name, spec: { ...this.vm(name).spec, ...changes }, rebuild: false }));
  }

  /** Its host removes a VM that leaves, and the scheduler decides. */
  leave(name: string): void {
    const { uid, assignment } = this.vm(name);
    this.run({ type: 'vmRemoved', name, uid, hostId: assignment?.hostId ?? 0, epoch: assignment?.epoch ?? 0 });
    for (const command of schedule(this.state, 1)) this.run(command);
  }
}

t.test('a VM holds its room until its host has confirmed the stop, and gets it back with its start', async (t) => {
  const lab = new Lab();
  lab.run({ type: 'vmSetPower', name: 'db', power: 'stopped' });
  t.equal(lab.usedG, 10);
  lab.report('db', { phase: 'stopped' });
  t.same([lab.usedG, lab.state.load(1).vcpu], [0, 0]);
  t.equal(lab.state.indexes.projectUse('default').used.memoryMib, 10 * G, 'its quota still counts it');
  t.equal(lab.start('db'), 'ok');
  t.same([lab.usedG, roomBlocker(lab.state, lab.db, 1)], [10, undefined]);
});

t.test('a start without room says what is in the way, and each way out works', async (t) => {
  const crowded = (): Lab => {
    const lab = new Lab();
    lab.off('db');
    lab.add('web', 12);
    return lab;
  };
  const lab = crowded();
  t.equal(
    lab.start('db'),
    'VM db cannot start: it needs 10G of memory, and n1 has 4G of memory free of 16G. To make room, stop or move other VMs (web has 12G), or shrink it with `n3xctl vm update db --memory SIZE`, or move it with `n3xctl vm migrate db --to n2`',
  );
  t.equal(lab.db.power, 'stopped');
  t.same([lab.change('db', { memoryMib: 4 * G }), lab.start('db'), lab.usedG], ['ok', 'ok', 16]);

  const swapped = crowded();
  swapped.run({ type: 'vmSetPower', name: 'web', power: 'stopped' });
  t.equal(swapped.start('db'), 'ok', 'web is still shutting down');
  t.equal(roomBlocker(swapped.state, swapped.db, 1)?.message, 'waits until other VMs have made room on n1');
  swapped.report('web', { phase: 'stopped' });
  t.same([swapped.usedG, roomBlocker(swapped.state, swapped.db, 1)], [10, undefined]);
});

t.test('a collection starts a VM without room, which then waits and says why', async (t) => {
  const lab = new Lab();
  lab.off('db');
  lab.add('web', 12);
  const steps = [{ type: 'vmSetPower', name: 'db', power: 'running' } as const];
  const items = [{ kind: 'vm' as const, name: 'db', owns: true, steps }];
  lab.run({ type: 'collectionApply', name: 'home', request: 1, base: baseOf(lab.state, 'home', items), items });
  t.match(roomBlocker(lab.state, lab.db, 1)?.message, /^needs 10G of memory, and n1 has 4G/);
  lab.off('web');
  t.equal(roomBlocker(lab.state, lab.db, 1), undefined);
});

t.test('a VM without data starts on another host, but a start costs no disposable disk', async (t) => {
  const lab = new Lab();
  lab.add('web', 6);
  lab.off('web');
  lab.add('scratch', 6, 1, { ...DISK, disposable: true });
  lab.off('scratch');
  lab.add('mail', 6);
  t.match(lab.start('scratch'), /cannot start/);
  lab.add('two', 16, 2);
  lab.add('three', 16, 3);
  t.match(lab.start('web'), /cannot start/, 'no host has room');
  lab.off('three');
  t.equal(lab.start('web'), 'ok');
  lab.leave('web');
  t.same([lab.vm('web').assignment?.hostId, lab.state.load(3).memoryMib], [3, 6 * G]);
});

t.test('an important VM preempts others for its start', async (t) => {
  const lab = new Lab({ priority: 10 });
  lab.off('db');
  lab.add('web', 12);
  t.equal(lab.start('db'), 'ok');
  lab.leave('db');
  lab.leave('web');
  t.same([lab.db.assignment?.hostId, lab.usedG], [1, 10]);
});

t.test('a guest that has powered itself off holds nothing either', async (t) => {
  const lab = new Lab();
  const halt = { phase: 'stopped', reason: 'Exited', message: '', generation: 1, restarts: 0 } as const;
  lab.report('db', { phase: 'stopped', halt });
  lab.add('web', 12);
  t.match(lab.start('db'), /cannot start/);
  t.match(said(lab.apply({ type: 'vmRestart', name: 'db' })), /cannot start/);
  t.equal(lab.change('db', { vcpu: 2 }), 'ok');
  t.equal(roomBlocker(lab.state, lab.db, 1)?.reason, 'NoRoom', 'an update starts it, but only with room');
});

t.test('a restart, an update and the rollback of a running VM keep the room', async (t) => {
  const lab = new Lab();
  lab.run({ type: 'vmRestart', name: 'db' });
  lab.report('db', { phase: 'stopped' });
  t.equal(lab.usedG, 10);
  lab.change('db', { memoryMib: 2 * G });
  lab.report('db', { phase: 'building' });
  t.equal(lab.usedG, 10, 'the update may go back');

  const paused = new Lab();
  paused.run({ type: 'vmSnapshot', name: 'db', as: 'before' });
  paused.idle.add(1);
  paused.run({ type: 'vmRestore', name: 'db', snapshot: paused.all()[0]?.id ?? '', restart: true });
  paused.report('db', { phase: 'stopped' });
  t.same([paused.db.power, paused.usedG], ['stopped', 10]);
  paused.run({ type: 'vmStoppedForRestore', hostId: 1, name: 'db', uid: 'uid-db' });
  t.same([paused.db.power, paused.db.room, paused.usedG], ['running', undefined, 10]);
});

t.test('a restore in place keeps the room of the VM that it stops', async (t) => {
  for (const start of [true, false]) {
    const lab = new Lab();
    lab.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
    const of = { target: 'vault', backup: 'a'.repeat(64), vm: 'db' };
    const volumes = [{ name: 'data', sizeMib: 100, fsType: 'ext4' as const }];
    lab.run({ type: 'backupRestoreInPlace', name: 'db', on: 1, of, atMs: 0, volumes, start });
    const { name: job = '', replaces } = activeJobs(lab.state)[0] ?? {};
    lab.run({ type: 'backupStart', hostId: 1, job });
    const uid = replaces?.volumes[0]?.uid ?? '';
    lab.volumes.get(1)?.set(uid, { uid, pool: 'default', sizeMib: 100, epoch: 0, usedBytes: 0 });
    lab.settle();
    lab.run({ type: 'backupExchange', hostId: 1, job, bytes: 0 });
    lab.report('db', { phase: 'stopped' });
    t.same([lab.db.power, lab.usedG], ['stopped', 10]);
    lab.run({ type: 'backupExchange', hostId: 1, job, bytes: 0 });
    t.same([lab.db.power, lab.usedG], start ? ['running', 10] : ['stopped', 0]);
  }
});

t.test('--reserve keeps the room, and needs it', async (t) => {
  const lab = new Lab();
  lab.off('db');
  lab.add('web', 12);
  t.match(lab.change('db', { reserve: true }), /would no longer fit its host: n1 has 4G of memory free/);
  lab.off('web');
  t.same([lab.change('db', { reserve: true }), lab.usedG], ['ok', 10]);
  t.match(lab.start('web'), 'ok', 'it goes to another host');
  t.equal(lab.usedG, 10);
});

t.test('an upgraded cluster keeps its reservations until its owner changes the setting', async (t) => {
  const lab = new Lab({}, null);
  lab.off('db');
  t.equal(lab.usedG, 10);
  lab.run({ type: 'clusterSet', settings: { reserveStopped: false } });
  t.equal(lab.usedG, 0);
  lab.add('web', 12, 1, DISK);
  lab.run({ type: 'clusterSet', settings: { reserveStopped: true } });
  t.equal(lab.usedG, 12, 'a reservation never overcommits a host');
  lab.off('web');
  lab.change('web', { memoryMib: G });
  t.equal(lab.usedG, 11, 'it comes back when there is room');
});

t.test('a reserved VM that is shrunk while it is stopped counts with its new size', async (t) => {
  const lab = new Lab({}, null);
  lab.off('db');
  lab.change('db', { memoryMib: G });
  t.same([lab.usedG, lab.state.indexes.projectUse('default').used.memoryMib], [1, G]);
  lab.add('web', 14);
  t.same([lab.change('db', { memoryMib: 2 * G }), lab.usedG], ['ok', 16], 'also after a second change');
  lab.report('db', { phase: 'stopped' });
  t.same([lab.start('db'), lab.usedG], ['ok', 16]);

  const late = new Lab({}, null);
  late.change('db', { memoryMib: G });
  t.equal(late.usedG, 10);
  late.off('db');
  t.equal(vmResources(late.db).memoryMib, G, 'and if it is stopped during the update');
});

t.test('a stopped VM needs only a host that is large enough, and prefers one where it could start', async (t) => {
  const lab = new Lab();
  lab.off('db');
  t.match(lab.change('db', { memoryMib: 17 * G }), /would no longer fit/);
  lab.add('two', 12, 2);
  lab.run({ type: 'clusterSet', settings: { strategy: 'least-available' } });
  t.match(relocate(lab.state, lab.db, 'drain'), { host: { id: 3 } });
  lab.add('three', 12, 3);
  t.equal(relocate(lab.state, lab.db, 'drain').type, 'to', 'a drain is not stuck');
  lab.run({ type: 'vmCreate', name: 'cold', uid: 'cold', spec: sampleSpec({ memoryMib: 16 * G }), power: 'stopped' });
  t.equal(lab.vm('cold').room, 'released');
});

t.test('two starts do not both count on the room of a VM that shuts down', async (t) => {
  const lab = new Lab();
  for (const [name, sizeG, priority] of [
    ['a', 5, 0],
    ['b', 5, 0],
    ['c', 5, 0],
    ['first', 5, 10],
  ] as const) {
    lab.add(name, sizeG, 1, { ...DISK, placement: { host: 'n1' }, priority });
    lab.off(name);
  }
  lab.add('other', 5);
  lab.run({ type: 'vmSetPower', name: 'db', power: 'stopped' });
  t.same([lab.start('c'), lab.start('b')], ['ok', 'ok']);
  t.match(lab.start('a'), /a cannot start: c already waits for the room that is getting free on n1/);
  t.equal(lab.start('first'), 'ok', 'a more important VM goes ahead');
  lab.run({ type: 'vmSetPower', name: 'first', power: 'stopped' });
  lab.report('db', { phase: 'stopped' });
  t.same(
    ['a', 'b', 'c'].map((name) => lab.vm(name).room),
    ['released', undefined, undefined],
  );
});

for (const type of ['start', 'restart'] as const) {
  t.test(`the ${type} of a guest that has powered itself off needs only its pending size`, async (t) => {
    const lab = new Lab();
    const spec = { ...lab.db.spec, memoryMib: 4 * G };
    lab.run({ type: 'vmUpdate', name: 'db', spec, rebuild: false, when: 'nextStart' });
    const halt = {
      phase: 'stopped',
      reason: 'Exited',
      message: '',
      generation: lab.db.generation,
      restarts: 0,
    } as const;
    lab.report('db', { phase: 'stopped', halt });
    lab.add('big', 10);
    lab.add('small', 4);
    const start = () => (type === 'start' ? lab.start('db') : said(lab.apply({ type: 'vmRestart', name: 'db' })));
    t.match(start(), /needs 4G of memory/);
    t.same(lab.db.pending?.fields, ['memoryMib']);
    lab.off('small');
    t.equal(start(), 'ok');
    t.same([lab.db.spec.memoryMib, lab.db.pending, isAtRest(lab.db), lab.usedG], [4 * G, undefined, false, 14]);
  });
}
