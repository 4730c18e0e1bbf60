/** Which snapshots ask their guest to freeze its file systems. */
import t from 'tap';
import { stepsTowards } from '../../collection/steps.ts';
import { changedSettings } from '../../model/backup/backup-schedule.ts';
import type { Command } from '../command.ts';
import { newerFields } from '../fields-since.ts';
import { recordKey } from '../state/record-codec.ts';
import { DataCluster } from './test-cluster.ts';

const NIGHTLY = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };

class Lab extends DataCluster {
  constructor(format?: number) {
    super();
    const { cluster } = this.state;
    if (cluster !== undefined && format !== undefined) {
      const older = { ...cluster, commandFormat: format };
      this.state.put(older);
      this.state.seal([[recordKey(older), older]]);
    }
    this.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  }

  /** What the host's driver was told for each snapshot so far. */
  get asked() {
    return this.actions.flatMap((action) => (action.type === 'take' ? (action.quiesce ?? 'no') : []));
  }

  get nightly() {
    return this.state.table('backupschedule').get('nightly')?.settings;
  }

  /** Applies a file with the schedule. */
  declare(settings: { quiesce?: boolean }): number {
    const declared = { kind: 'backupschedule', name: 'nightly', ...NIGHTLY, ...settings } as const;
    const steps = stepsTowards(this.state, declared, () => '');
    if (typeof steps === 'string') throw new Error(steps);
    for (const step of steps) this.run(step);
    return steps.length;
  }

  runNightly(): void {
    const slotMs = new Date(this.wallMs).setUTCHours(26, 30, 0, 0);
    this.wallMs = slotMs + 1_000;
    this.run({ type: 'backupDue', name: 'db', hostId: 1, schedule: 'nightly', slotMs });
  }
}

const REQUESTS: readonly ((lab: Lab, flags: { quiesce?: boolean }) => Command)[] = [
  (_, flags) => ({ type: 'vmSnapshot', name: 'db', ...flags }),
  (lab, flags) => ({ type: 'volumeSnapshot', uid: lab.uid(), ...flags }),
  (_, flags) => ({ type: 'backupNow', name: 'db', target: 'vault', ...flags }),
  (_, flags) => ({ type: 'backupExport', name: 'db', ...flags }),
  (_, flags) => ({ type: 'vmClone', name: 'db', to: 'copy', uid: 'uid-copy', power: 'running', ...flags }),
];

for (const [flags, asked] of [
  [{}, 'withAgent'],
  [{ quiesce: true }, 'asked'],
  [{ quiesce: false }, 'no'],
] as const) {
  t.test(`requests and schedules with ${JSON.stringify(flags)}`, async (t) => {
    for (const request of REQUESTS) {
      const lab = new Lab();
      const command = request(lab, flags);
      lab.run(command);
      t.same(lab.asked, [asked], command.type);
    }
    const lab = new Lab();
    lab.declare(flags);
    lab.runNightly();
    t.same(lab.asked, [asked], 'a backup of a schedule');
  });
}

t.test('scheduled snapshots freeze the guest, and replicas do not', async (t) => {
  const scheduled = new Lab();
  scheduled.run({ type: 'volumeSet', uid: scheduled.uid(), changes: { snapshotSeconds: 3_600 } });
  scheduled.settle(3_600);
  t.same(new Set(scheduled.asked), new Set(['withAgent']));
  const replicated = new Lab();
  replicated.run({ type: 'volumeSet', uid: replicated.uid(), changes: { replicateSeconds: 300 } });
  t.same(replicated.asked, ['no']);
});

t.test('the schedule of an upgraded cluster freezes guests by itself', async (t) => {
  const lab = new Lab(8);
  lab.declare({ quiesce: true });
  lab.declare({ quiesce: false });
  t.strictSame(lab.nightly, NIGHTLY, 'format 8 stores no false');
  t.equal(lab.declare({ quiesce: false }), 0);
  t.match(newerFields(8, { type: 'vmSnapshot', name: 'db', quiesce: false }), [{ before: 'omit' }]);
  lab.run({ type: 'vmSnapshot', name: 'db' });
  lab.run({ type: 'commandFormatRaise', format: 9 });
  lab.runNightly();
  t.same(lab.asked, ['no', 'withAgent']);
});

t.test('a schedule keeps its choice until a file or a change names another', async (t) => {
  const lab = new Lab();
  lab.declare({});
  lab.declare({ quiesce: false });
  t.equal(lab.nightly?.quiesce, false);
  t.equal(changedSettings({ ...NIGHTLY, quiesce: false }, { at: ['03:00'] }).quiesce, false);
  lab.declare({});
  t.strictSame(lab.nightly, NIGHTLY);
  t.equal(lab.declare({}), 0);
});
