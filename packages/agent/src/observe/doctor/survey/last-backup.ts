/** The time at which this host last delivered a complete cluster backup. */

import { join } from 'node:path';
import { writeFile } from '../../../base/disk.ts';
import { textOf } from './subject.ts';

const FILE = 'last-backup';

/** Records a backup of this cluster. */
export async function noteBackup(dataDir: string, clusterId: string): Promise<void> {
  await writeFile(join(dataDir, FILE), `${clusterId} ${Date.now()}\n`);
}

/** Wall clock in ms; 0 if this host knows no backup of this cluster. */
export async function lastBackupAtMs(dataDir: string, clusterId: string): Promise<number> {
  const [id, atMs] = ((await textOf(dataDir, FILE)) ?? '').split(' ');
  return id === clusterId ? Number(atMs) || 0 : 0;
}
