/** Registers the backup commands with the state machine. */
import { kind } from '../kind.ts';
import { BACKUP_COMMANDS } from './commands.ts';
import { applyRestoreInPlace } from './in-place.ts';
import { checkBackups } from './invariants.ts';
import { applyKeysReport, applyKeysStore, applyTargetKeys } from './keys.ts';
import { applyMaintenance, applyTestDue } from './maintenance.ts';
import {
  applyBackupBoot,
  applyBackupCancel,
  applyBackupEnd,
  applyBackupExchange,
  applyBackupProgress,
  applyBackupStart,
  applyBackupSweep,
  applyBackupTidy,
} from './progress.ts';
import { applyBackupRestore, applyRepositoryJob } from './read.ts';
import { applyBackupRenew } from './renew.ts';
import { applyBackupDue, applyBackupExport, applyBackupNow, applyBackupOverdue } from './save.ts';
import {
  applyScheduleAdd,
  applyScheduleRemove,
  applyScheduleSet,
  applyTargetAdd,
  applyTargetRemove,
  applyTargetSet,
} from './settings.ts';

/** Backup targets, schedules and jobs. */
export const BACKUP = kind({
  commands: BACKUP_COMMANDS,
  rules: {
    backupTargetAdd: { needs: 'govern', apply: applyTargetAdd },
    backupTargetSet: { needs: 'govern', apply: applyTargetSet },
    backupTargetKeys: { since: 9, needs: 'govern', apply: applyTargetKeys },
    backupKeysStore: { since: 9, needs: 'server', apply: applyKeysStore },
    backupKeysRenew: { since: 9, needs: 'server', apply: applyTargetKeys },
    backupKeysReport: { since: 9, needs: 'server', apply: applyKeysReport },
    backupTargetRemove: { needs: 'govern', apply: applyTargetRemove },
    backupTargetVerify: { needs: 'govern', apply: applyRepositoryJob },
    backupTargetPrune: { needs: 'govern', apply: applyRepositoryJob },
    backupScheduleAdd: { needs: 'write', apply: applyScheduleAdd },
    backupScheduleSet: { needs: 'write', apply: applyScheduleSet },
    backupScheduleRemove: { needs: 'write', apply: applyScheduleRemove },
    backupNow: { needs: 'operate', apply: applyBackupNow },
    backupExport: { needs: 'write', apply: applyBackupExport },
    backupVerify: { needs: 'operate', apply: applyRepositoryJob },
    backupDelete: { needs: 'write', apply: applyRepositoryJob },
    backupRestore: { needs: 'write', apply: applyBackupRestore },
    backupRestoreInPlace: { needs: 'write', apply: applyRestoreInPlace },
    backupCancel: { needs: 'write', apply: applyBackupCancel },
    backupDue: { needs: 'host', apply: applyBackupDue },
    backupStart: { needs: 'host', apply: applyBackupStart },
    backupProgress: { needs: 'host', apply: applyBackupProgress },
    backupBoot: { needs: 'host', apply: applyBackupBoot },
    backupExchange: { needs: 'host', apply: applyBackupExchange },
    backupEnd: { needs: 'host', apply: applyBackupEnd },
    backupSweep: { needs: 'server', apply: applyBackupSweep },
    backupRenew: { needs: 'server', apply: applyBackupRenew },
    backupTidy: { needs: 'server', apply: applyBackupTidy },
    backupFollowUp: { needs: 'server', apply: applyMaintenance },
    backupTestDue: { needs: 'server', apply: applyTestDue },
    backupOverdue: { needs: 'server', apply: applyBackupOverdue },
  },
  invariants: { all: checkBackups },
});
