/** A backup target, as the driver needs it. */
import type { BackupTarget } from '@n3x/core/model/backup/backup-target';
import type { TargetValues } from './stored-keys.ts';

export interface Target extends Pick<BackupTarget, 'name' | 'settings' | 'keys'> {
  /** Values to try in the place of files. With this field, nothing is taken from the cluster's state. */
  readonly values?: TargetValues;
}
