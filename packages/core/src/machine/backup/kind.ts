/**
 * Registers the backup commands with the state machine. Each has the command format that introduced it (`since`), who
 * may send it (`needs`: a user's permission, any `host`, or a `server`), and its handler.
 */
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
    backupTargetAdd: { since: 5, needs: 'govern', apply: applyTargetAdd },
    backupTargetSet: { since: 7, needs: 'govern', apply: applyTargetSet },
    backupTargetKeys: { since: 9, needs: 'govern', apply: applyTargetKeys },
    backupKeysStore: { since: 9, needs: 'server', apply: applyKeysStore },
    backupKeysRenew: { since: 9, needs: 'server', apply: applyTargetKeys },
    backupKeysReport: { since: 9, needs: 'server', apply: applyKeysReport },
    backupTargetRemove: { since: 5, needs: 'govern', apply: applyTargetRemove },
    backupTargetVerify: { since: 5, needs: 'govern', apply: applyRepositoryJob },
    backupTargetPrune: { since: 6, needs: 'govern', apply: applyRepositoryJob },
    backupScheduleAdd: { since: 5, needs: 'write', apply: applyScheduleAdd },
    backupScheduleSet: { since: 6, needs: 'write', apply: applyScheduleSet },
    backupScheduleRemove: { since: 5, needs: 'write', apply: applyScheduleRemove },
    backupNow: { since: 5, needs: 'operate', apply: applyBackupNow },
    backupExport: { since: 5, needs: 'write', apply: applyBackupExport },
    backupVerify: { since: 5, needs: 'operate', apply: applyRepositoryJob },
    backupDelete: { since: 5, needs: 'write', apply: applyRepositoryJob },
    backupRestore: { since: 5, needs: 'write', apply: applyBackupRestore },
    backupRestoreInPlace: { since: 7, needs: 'write', apply: applyRestoreInPlace },
    backupCancel: { since: 5, needs: 'write', apply: applyBackupCancel },
    backupDue: { since: 5, needs: 'host', apply: applyBackupDue },
    backupStart: { since: 5, needs: 'host', apply: applyBackupStart },
    backupProgress: { since: 5, needs: 'host', apply: applyBackupProgress },
    backupBoot: { since: 5, needs: 'host', apply: applyBackupBoot },
    backupExchange: { since: 7, needs: 'host', apply: applyBackupExchange },
    backupEnd: { since: 5, needs: 'host', apply: applyBackupEnd },
    backupSweep: { since: 5, needs: 'server', apply: applyBackupSweep },
    backupRenew: { since: 8, needs: 'server', apply: applyBackupRenew },
    backupTidy: { since: 6, needs: 'server', apply: applyBackupTidy },
    backupFollowUp: { since: 7, needs: 'server', apply: applyMaintenance },
    backupTestDue: { since: 7, needs: 'server', apply: applyTestDue },
    backupOverdue: { since: 5, needs: 'server', apply: applyBackupOverdue },
  },
  invariants: { all: checkBackups },
});
