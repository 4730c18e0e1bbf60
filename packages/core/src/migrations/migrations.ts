/**
 * The history of the replicated state: what each command format changes in the records that exist. Hosts run these steps
 * in the log entry that raises the format, so all of them at the same index. A restore runs them on an older state.
 */

import { writeOutClusterSettings, writeOutRollbacks } from './absent-settings.ts';
import { introducePlaces } from './data-places.ts';
import { markVolumesOfDeletedVms } from './deleted-vms.ts';
import type { Records } from './records.ts';

/** Oldest first. Once its format is released, a step must give the same records for ever. */
const MIGRATIONS: readonly { readonly format: number; readonly run: (records: Records) => void }[] = [
  { format: 8, run: introducePlaces },
  { format: 9, run: writeOutClusterSettings },
  { format: 9, run: writeOutRollbacks },
  { format: 9, run: markVolumesOfDeletedVms },
];

/** Brings the records of the command format `from` to the format `to`. */
export function migrateRecords(records: Records, from: number, to: number): void {
  for (const { format, run } of MIGRATIONS) if (from < format && format <= to) run(records);
}
