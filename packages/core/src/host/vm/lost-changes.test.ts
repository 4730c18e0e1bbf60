/** Guests whose volumes differ from a restored state. */
import t from 'tap';
import type { Command } from '../../machine/command.ts';
import { hasNoOtherCopy } from '../../machine/set/step.ts';
import { said } from '../../machine/snapshot/test-cluster.ts';
import { effectiveStatus } from '../../machine/vm/effective.ts';
import { RecoveredCluster } from '../../machine/volume/test-recovered.ts';
import { warningsOf } from '../../machine/warning/warnings.ts';
import { vmVolumes } from '../../model/vm/vm.ts';
import { resolvedNotes } from '../../notes/taken-volume.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import type { FailedPool, ObservedVolume } from '../../ports/volumes.ts';
import { unrecordedOn, wrongDiskProblem } from '../volumes/guest-volumes.ts';
import { Backoff } from './backoff.ts';
import { reconcile } from './reconcile.ts';

type Managed = Partial<NonNullable<ObservedVm['managed']>>;

class Lab extends RecoveredCluster {
  hostId = 1;
  failed: FailedPool[] | undefined;
  unreadable: string[] | undefined;
  ranHere: ReadonlySet<string> = new Set();
  readonly data = { uid: this.uid(0), name: 'data' };
  readonly log = { uid: this.uid(1), name: 'log' };

  /** Puts a volume on the host that a guest has written in the lost time. */
  written({ uid, name }: { uid: string; name: string } = this.newer) {
    this.volumes.get(this.hostId)?.set(uid, { ...this.newer, uid, epoch: this.lostIndex, usedBytes: 0 });
    return { uid, name };
  }

  /** A guest that was last started in the lost time. */
  stopped(volumes: readonly { uid: string; name: string }[], managed: Managed = {}): ObservedVm {
    const mark = { cluster: this.state.cluster?.id ?? '', host: `n${this.hostId}` };
    const counters = { builtGeneration: 1, startedGeneration: 4, restarts: 0 };
    const own = { uid: this.db.uid, epoch: this.db.assignment?.epoch ?? 0, mark, ...counters, ...managed };
    return { name: 'db', managed: own, currentRunner: '/runner', ready: false, volumes };
  }

  running(volumes: readonly { uid: string; name: string }[], managed: Managed = {}): ObservedVm {
    const open = volumes.map((one) => ({ ...one, isOpen: true }));
    return {
      ...this.stopped(open, managed),
      process: { pid: 7, startedAtMs: 0 },
      bootedRunner: '/runner',
      ready: true,
    };
  }

  disks(...observed: ObservedVm[]) {
    const { state, hostId, failed, unreadable } = this;
    const found = this.volumes.get(hostId) ?? new Map<string, ObservedVolume>();
    return {
      state,
      hostId,
      observed,
      volumes: { observed: found, failed, unreadable, copies: new Map(), failure: () => undefined },
    };
  }

  /** Two passes of the host, whose reports are applied. Returns the types of its actions. */
  look(...observed: ObservedVm[]): string[] {
    const clocks = { nowMs: 0, bootMs: 0, wallMs: 0, lease: { nowMs: 0, untilMs: 1, problem: null } };
    const types = [1, 2].flatMap(() => {
      const rest = { inFlight: new Map(), networks: new Map(), backoff: new Backoff() };
      const result = reconcile({ ...this.disks(...observed), ...rest, ...clocks, ranHere: this.ranHere });
      const { actions, reports, dataFound, compared, thaw } = result;
      this.ranHere = new Set(result.ranHere);
      if (reports.length > 0) this.must(this.apply({ type: 'vmReport', hostId: this.hostId, reports: [...reports] }));
      for (const command of [...compared, ...dataFound]) this.must(this.apply(command));
      return [...actions.map(({ type }) => type), ...thaw.map(() => 'thaw')];
    });
    return [...new Set(types)];
  }

  resolve(keep: 'found' | 'recorded'): string {
    return said(this.apply({ type: 'vmResolveVolumes', name: 'db', keep }));
  }

  get uids(): string[] {
    return vmVolumes(this.db).map(({ uid }) => uid);
  }

  get detached(): string[] {
    return [...this.state.table('volume').all()].flatMap(({ uid, deleting }) => (deleting ? [] : uid));
  }
}

t.test('a guest on a newer volume is named, runs on, and is not copied or restarted', async (t) => {
  const lab = new Lab();
  const guest = lab.running([lab.written(), lab.log], { restarts: 2, epoch: lab.lostIndex });
  t.match(wrongDiskProblem(lab.disks(guest), lab.data.uid), /lost a change/, 'even before the log knows');
  t.same(lab.look(guest), []);
  t.same(lab.look({ ...guest, name: 'renamed' }), []);
  t.equal(unrecordedOn(lab.disks()), undefined, 'a found volume is no orphan');
  const message = `has used data (${lab.newer.uid}), but its record has data (${lab.data.uid})`;
  t.match(effectiveStatus(lab.db, lab.state.host(1)), { phase: 'running', reason: 'VolumesDiffer', message });
  t.same(
    warningsOf(lab.state, 0).map(({ code }) => code),
    ['VolumesDiffer'],
  );
  lab.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  const { name, uid, spec, assignment } = lab.db;
  const refused: Command[] = [
    { type: 'backupNow', name, target: 'vault' },
    { type: 'backupExport', name },
    { type: 'vmSnapshot', name },
    { type: 'volumeSnapshot', uid: lab.data.uid },
    { type: 'vmRestart', name },
    { type: 'vmRename', name, to: 'other' },
    { type: 'vmUpdate', name, spec, rebuild: true },
    { type: 'vmMove', name, uid, epoch: assignment?.epoch ?? 0, cause: 'migrate', targetId: 2 },
  ];
  for (const command of refused) t.match(said(lab.apply(command)), /has used/, command.type);
  t.match(lab.resolve('found'), /stop it/);
  lab.run({ type: 'vmSetPower', name, power: 'stopped' });
  t.same(lab.look(guest), ['stop']);
});

t.test('after each lost change, the VM starts only with a choice, and no data is deleted', async (t) => {
  const changes = {
    restore: (lab: Lab) => [lab.written(), lab.log],
    create: (lab: Lab) => [lab.data, lab.log, lab.written({ ...lab.newer, name: 'more' })],
    detach: (lab: Lab) => [lab.data],
  };
  for (const [what, change] of Object.entries(changes)) {
    for (const keep of ['found', 'recorded'] as const) {
      const lab = new Lab();
      const used = change(lab);
      const choices = { found: used.map(({ uid }) => uid), recorded: lab.uids };
      const guest = lab.stopped(used, { builtGeneration: 4 });
      t.same(lab.look(guest), [], `${what}, ${keep}`);
      t.match(lab.db.status, { phase: 'failed', reason: 'VolumesDiffer' });
      lab.stop();
      t.equal(lab.resolve(keep), 'ok');
      t.same(lab.uids, choices[keep]);
      t.same([...lab.uids, ...lab.detached].sort(), [...new Set(Object.values(choices).flat())].sort());
      lab.run({ type: 'vmSetPower', name: 'db', power: 'running' });
      t.same(lab.look(guest), ['build'], 'the lost build may have other disks');
      t.same(lab.look(lab.stopped(used, { builtGeneration: lab.db.generation })), ['start']);
    }
  }
});

t.test('a protected VM can keep the newer volume, with the settings of the old one', async (t) => {
  const lab = new Lab();
  lab.run({ type: 'volumeSet', uid: lab.data.uid, changes: { snapshotSeconds: 3600 } });
  lab.run({ type: 'vmProtect', name: 'db', isOn: true });
  lab.look(lab.running([lab.written(), lab.log]));
  lab.stop();
  t.equal(lab.resolve('found'), 'ok');
  t.match(lab.db.volumes?.[0], { uid: lab.newer.uid, line: lab.data.uid, protection: { snapshotSeconds: 3600 } });
});

t.test('lost restarts end no guest, and later changes of volumes raise no alarm', async (t) => {
  const lab = new Lab();
  t.same(lab.look(lab.running([lab.data, lab.log], { restarts: 1, startedGeneration: 1 })), []);
  const counters = { restarts: 3, startedGeneration: 9 };
  t.same(lab.look(lab.running([lab.data, lab.log], counters)), []);
  lab.stop();
  lab.run({ type: 'volumeDetach', uid: lab.log.uid });
  lab.look(lab.stopped([lab.data, lab.log], counters));
  t.same(warningsOf(lab.state, 0), []);
});

t.test('after a lost failover or move, the guest runs on elsewhere, unless the VM runs twice', async (t) => {
  for (const keep of ['found', 'recorded'] as const) {
    for (const isMove of [true, false]) {
      const lab = new Lab();
      const atHome = lab.running([lab.data, lab.log], { startedGeneration: 1 });
      lab.hostId = 2;
      const used = isMove ? [lab.written(lab.data), lab.written(lab.log)] : [lab.written()];
      const guest = lab.running(used, { epoch: lab.lostIndex });
      t.same(lab.look(guest), []);
      t.equal(lab.db.foundVolumes?.host, 'n2');
      lab.hostId = 1;
      t.same(lab.look(atHome), []);
      lab.hostId = 2;
      t.same(lab.look(guest), ['stop']);
      if (keep === 'found') lab.stop();
      t.equal(lab.resolve(keep), 'ok');
      lab.look(lab.stopped(used, { epoch: lab.lostIndex }));
      t.same([lab.db.volumes?.[0]?.place?.host, lab.db.foundVolumes], [keep === 'found' ? 'n2' : 'n1', undefined]);
    }
  }
});

t.test('no VM starts on an image that an unknown guest has, and the host names what is newer', async (t) => {
  const lab = new Lab();
  const own = lab.stopped([lab.data, lab.log], { startedGeneration: 1 });
  const other = { ...lab.running([lab.data], { uid: 'other', epoch: lab.lostIndex }), name: 'heir' };
  t.same(lab.look(own, other), []);
  t.match(lab.db.status, { reason: 'VolumeInUse', message: /heir has volume/ });
  t.match(wrongDiskProblem(lab.disks(own, other), lab.data.uid), /heir has volume/);
  t.same(lab.look(own), ['start']);
  t.equal(unrecordedOn(lab.disks(own)), undefined);
  lab.written();
  t.same(unrecordedOn(lab.disks(own, other)), { vms: ['heir'], volumes: [`default/${lab.newer.uid}`] });
});

t.test('a VM waits for the failed pool of its newer volume', async (t) => {
  const lab = new Lab();
  lab.failed = [{ pool: 'fast', message: 'not mounted' }];
  t.same(lab.look(lab.stopped([lab.data, lab.log, { ...lab.newer, name: 'more' }])), []);
  t.match(lab.db.status.message, /n1 cannot read it/);
});

t.test('a lost move costs neither the only guest nor the last good image', async (t) => {
  const lab = new Lab();
  lab.hostId = 2;
  const guest = lab.running([lab.written(lab.data), lab.written(lab.log)], { epoch: lab.lostIndex });
  lab.look(guest);
  t.notOk(hasNoOtherCopy(lab.state, lab.db), 'so a set would not replace it');
  lab.hostId = 1;
  lab.look();
  lab.reach(1, false);
  lab.hostId = 2;
  t.same(lab.look(guest), [], 'n1 knows that it must not start the VM');
  lab.reach(1, true);
  lab.stop();
  lab.reach(2, false);
  t.match(lab.resolve('found'), /may run on n2/);
  lab.reach(2, true);
  lab.run({ type: 'vmProtect', name: 'db', isOn: true });
  t.match(lab.resolve('found'), /is protected/);
  lab.run({ type: 'vmProtect', name: 'db', isOn: false });
  const before = lab.db;
  lab.run({ type: 'vmResolveVolumes', name: 'db', keep: 'found' });
  t.ok(lab.volumes.get(1)?.has(lab.data.uid));
  t.match(resolvedNotes(before, lab.db, '')[0]?.message, /n1 deletes its image of volume data once db has run/);
});

t.test('a lost move is named although the VM has got other volumes meanwhile', async (t) => {
  const lab = new Lab();
  lab.stop();
  lab.volumes.get(1)?.clear();
  lab.settle();
  lab.run({ type: 'volumeRecreate', name: 'db' });
  lab.hostId = 2;
  const guest = lab.stopped([lab.written(lab.data)], { epoch: lab.lostIndex });
  lab.look(guest);
  t.equal(lab.resolve('recorded'), 'ok');
  lab.look(guest);
  t.same([lab.state.table('volume').get(lab.data.uid)?.place?.host, lab.db.foundVolumes], ['n2', undefined]);
});

t.test('the old link of a detached volume raises no alarm while the process shows what is open', async (t) => {
  const lab = new Lab();
  lab.stop();
  lab.run({ type: 'volumeDetach', uid: lab.log.uid });
  const guest = lab.running([lab.data], { startedGeneration: 9 });
  lab.look({ ...guest, volumes: [{ ...lab.data, isOpen: true }, lab.log] });
  t.same([lab.db.generation, lab.db.foundVolumes], [10, undefined]);
});

t.test('a stopped VM names a volume that has lost its stamp', async (t) => {
  const lab = new Lab();
  lab.stop();
  lab.volumes.get(1)?.delete(lab.log.uid);
  lab.unreadable = [lab.log.uid];
  lab.look();
  t.match(lab.db.status, { phase: 'stopped', reason: 'VolumeMissing', message: /volume log .* stamp.json is gone/ });
});

/** A guest of `db` as the state knows it, while n2 has not joined the recovered cluster. */
function awaiting(): { lab: Lab; stopped: ObservedVm; running: ObservedVm; frozen: ObservedVm } {
  const lab = new Lab();
  lab.await(2, 'lost');
  const volumes = [lab.data, lab.log];
  const managed = { startedGeneration: 1 };
  const running = lab.running(volumes, managed);
  return { lab, stopped: lab.stopped(volumes, managed), running, frozen: { ...running, frozen: true } };
}

t.test('a VM neither starts nor thaws until each other host has compared its guests', async (t) => {
  const { lab, stopped, frozen } = awaiting();
  t.same([lab.look(stopped), lab.look(frozen)], [[], []]);
  t.match(lab.db.status, { reason: /^WaitsForHosts$/, message: /waits for n2, .*host delete/ });
  lab.await(2, 'voter');
  t.same(lab.look(stopped), [], 'its join is not enough');
  lab.hostId = 2;
  lab.look();
  lab.hostId = 1;
  t.same([lab.look(stopped), lab.look(frozen)], [['start'], ['thaw']]);
});

t.test('it stays so if that host has newer data', async (t) => {
  const { lab, stopped, frozen } = awaiting();
  lab.await(2, 'voter');
  lab.hostId = 2;
  lab.look(lab.stopped([lab.written(lab.data), lab.written(lab.log)], { epoch: lab.lostIndex }));
  t.same([lab.db.foundVolumes?.host, lab.state.host(2)?.awaited], ['n2', undefined]);
  lab.hostId = 1;
  t.same([lab.look(stopped), lab.look(frozen)], [[], []]);
});

t.test('it starts once that host is given up', async (t) => {
  const { lab, stopped } = awaiting();
  lab.must(lab.apply({ type: 'hostRemove', name: 'n2', force: true }));
  t.same(lab.look(stopped), ['start']);
});

t.test('a guest that has run on since the recovery may restart', async (t) => {
  const { lab, stopped, running } = awaiting();
  t.same([lab.look(running), lab.look(stopped)], [[], ['start']]);
});
