/** Random histories of backups, for tests. Every entry is checked against the invariants. */
import * as fc from 'fast-check';
import { vmSpecSchema } from '../../model/vm/vm.ts';
import type { Command } from '../command.ts';
import { DataCluster } from '../snapshot/test-cluster.ts';
import { needlessSnapshots } from './bases.ts';
import { activeJobs } from './queue.ts';

const target = 'vault';
const of = { target, backup: 'a'.repeat(64), vm: 'db' };
const spec = vmSpecSchema.parse({ source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 10 }] } });
const SAVED = [{ name: 'data', sizeMib: 10, fsType: 'ext4' as const }];
const ADD: Command = { type: 'backupTargetAdd', name: target, settings: { repository: '/srv/r', keyFile: '/key' } };

/** Commands that may fit the state. `pick` varies them. */
function choices({ state, wallMs }: DataCluster, pick: number): Command[] {
  const jobs = activeJobs(state);
  const { name: job = 'j1', hostId = 1, type } = jobs[pick % jobs.length] ?? {};
  const on = 1 + (pick % 3);
  const name = `copy${pick % 2}`;
  const restore = { type: 'backupRestore' as const, name, uid: `u${state.index}`, spec, on, labels: [] };
  const made = type === 'backup' ? { made: { id: of.backup, atMs: wallMs, isBase: true } } : {};
  const settings = {
    target,
    select: {},
    at: ['02:30'],
    timeZone: 'UTC',
    keep: { last: 1 },
    verifyDays: 1,
    testDays: 1,
  };
  return [
    ADD,
    pick % 2 === 0
      ? { type: 'backupTargetRemove', name: target }
      : { type: 'backupTargetSet', name: target, files: { caFile: `/ca${pick}` } },
    { type: 'backupTargetVerify', name: target, on },
    { type: 'backupScheduleAdd', name: 'nightly', settings },
    { type: 'backupScheduleSet', name: 'nightly', changes: { keep: { last: 1 + (pick % 3) } } },
    { type: 'backupTargetPrune', name: target, on },
    { type: 'backupTidy', name: target, on },
    { type: 'backupScheduleRemove', name: 'nightly' },
    { type: 'backupNow', name: 'db', target },
    { type: 'backupExport', name: 'db' },
    { type: pick % 2 === 0 ? 'backupVerify' : 'backupDelete', on, of },
    { ...restore, of, after: 'test' },
    { ...restore, after: 'start' },
    { type: 'backupRestoreInPlace', name: 'db', on: 1, of, atMs: 0, volumes: SAVED, start: true },
    { type: 'backupExchange', hostId: 1, job: jobs.find(({ replaces }) => replaces)?.name ?? job, bytes: 0 },
    { type: 'backupCancel', job },
    { type: 'backupDue', hostId: 1, name: 'db', schedule: 'nightly', slotMs: wallMs },
    { type: 'backupStart', hostId, job },
    { type: 'backupProgress', hostId, job, bytes: pick },
    { type: 'backupBoot', hostId, job },
    {
      type: 'backupEnd',
      hostId,
      job,
      ok: pick % 4 > 0,
      message: '',
      bytes: 0,
      ...made,
      ...(pick % 8 === 0 && { isPassing: true }),
    },
    { type: 'backupFollowUp', schedule: 'nightly', on },
    {
      type: 'backupTestDue',
      schedule: 'nightly',
      of,
      plan: pick % 2 === 0 ? 'no room' : { ...restore, after: 'test' },
    },
    { type: 'backupRenew', job: jobs.find(({ saved }) => saved)?.name ?? job },
    { type: 'backupSweep', lost: [2] },
    { type: 'backupOverdue', name: 'db', schedule: 'nightly' },
    { type: 'hostReachable', hostId: 2, reachable: pick % 3 === 0 },
  ];
}

/** Few random histories would get as far as a good backup. */
function backUp(lab: DataCluster): void {
  for (const wanted of ['backupTargetAdd', 'backupScheduleAdd', 'backupNow', 'backupEnd'])
    lab.run(choices(lab, 1).find(({ type }) => type === wanted) ?? ADD);
}

/** A history. Playing it returns the types of the commands that had an effect, and throws when a rule is broken. */
export const arbitraryBackupHistory: fc.Arbitrary<() => Set<string>> = fc
  .array(fc.tuple(fc.noBias(fc.nat()), fc.nat(59)), { minLength: 60, maxLength: 80 })
  .map((steps) => () => {
    const lab = new DataCluster();
    const effects = new Set<string>();
    if (steps.length % 2 === 0) backUp(lab);
    for (const [which, pick] of [[0, 0] as const, ...steps]) {
      const commands = choices(lab, pick);
      const command = commands[which % commands.length] ?? ADD;
      const result = lab.apply(command);
      if (result.ok && result.changed) effects.add(command.type);
      // Only time ends the bases that no schedule needs, and then the leader sweeps.
      const left = needlessSnapshots(lab.state, lab.wallMs).filter(({ id }) => id !== lab.db.backups?.good[0]?.base);
      if (left.length > 0) throw new Error(`${command.type} has left a snapshot`);
      for (const { uid } of activeJobs(lab.state).flatMap(({ replaces }) => replaces?.volumes ?? []))
        lab.apply({ type: 'volumeRestored', hostId: 1, uid });
      if (pick % 5 === 0) for (const { snapshot = '' } of activeJobs(lab.state)) lab.snapshots.get(1)?.delete(snapshot);
      lab.settle(pick * 600);
    }
    return effects;
  });
