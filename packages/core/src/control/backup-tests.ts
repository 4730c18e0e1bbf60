/** Plans the test restores of backup schedules. */

import type { BackupCommand } from '../machine/backup/commands.ts';
import { planRestore, restoredSpec, testProblem, testSpec } from '../machine/backup/draft.ts';
import { dueTest } from '../machine/backup/maintenance-due.ts';
import { goodIn } from '../machine/backup/record.ts';
import { restoreCommand } from '../machine/backup/restore-command.ts';
import { splitVolumes } from '../machine/backup/save.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { clip } from '../machine/state/transaction.ts';
import type { BackupSchedule } from '../model/backup/backup-schedule.ts';
import type { Cluster } from '../model/cluster/cluster.ts';
import { copyMib } from '../model/mirror/mirror.ts';
import { guestAttributeField } from '../model/vm/flake-attribute.ts';
import { projectOf, qualifiedName } from '../model/vm/vm-name.ts';
import { declarationsOf } from '../model/volume/vm-data.ts';

function hasCluster(state: ClusterState): state is ClusterState & { readonly cluster: Cluster } {
  return state.cluster !== undefined;
}

/**
 * Returns the command for a schedule's next test restore. If the test cannot run, the command's `plan` is a string that
 * says why. Returns undefined if no test is due, or if the test must wait briefly, for example until its host is ready.
 */
export function planTest(
  state: ClusterState,
  schedule: BackupSchedule,
  wallMs: number,
): BackupCommand<'backupTestDue'> | undefined {
  const vm = dueTest(state, schedule, wallMs);
  const lastGoodBackup = vm && goodIn(vm, schedule.settings.target);
  if (vm === undefined || lastGoodBackup === undefined || !hasCluster(state)) return undefined;
  const of = { target: lastGoodBackup.target, backup: lastGoodBackup.id, vm: vm.name };
  const command = { type: 'backupTestDue', schedule: schedule.name, of } as const;
  const name = qualifiedName(projectOf(vm.name), `backup-test-${lastGoodBackup.id.slice(0, 8)}`);
  // The VM of an earlier test of this backup may still be being deleted.
  if (state.vm(name)?.deleting === true) return undefined;
  const { volumes, excluded } = splitVolumes(vm, (one) => lastGoodBackup.excluded?.includes(one.name) === true);
  // Describe the VM as the backup has it: without the volumes that the backup excludes.
  const saved = {
    ...vm,
    ...guestAttributeField(vm),
    excluded,
    volumes: volumes.map((one) => ({ ...one, sizeMib: copyMib(one) })),
  };
  const spec = testSpec(restoredSpec(saved, { name }));
  const problem = testProblem(state, spec);
  if (problem !== undefined) return { ...command, plan: problem };
  const plan = planRestore(state, spec, { name, mustStart: true, declared: declarationsOf(vm) }, wallMs);
  if (!plan.ok) return plan.isBrief ? undefined : { ...command, plan: clip(plan.message, 480) };
  const uid = `${lastGoodBackup.id.slice(0, 16)}-${state.index}`;
  return { ...command, plan: restoreCommand(saved, plan, { name, uid, after: 'test' }) };
}
