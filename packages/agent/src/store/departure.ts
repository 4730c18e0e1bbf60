/**
 * `left.json` in the data directory: the last cluster that this host left. Without it, the settings that once made the
 * host join would make it join again.
 */

import { join } from 'node:path';
import { z } from 'zod';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { readFile } from '../base/disk.ts';
import { unlessCode } from '../base/files.ts';

const FILE = 'left.json';
const FILE_MODE = 0o600;

const departureSchema = z.object({
  clusterId: z.string(),
  /** Public id of the token that the host joined with. Absent if the host created the cluster itself. */
  joinedWith: z.string().optional(),
});
/** A membership that has ended. */
export type Departure = z.infer<typeof departureSchema>;

/** Records a departure durably. Call it before giving up the membership. Rejects with the system's error. */
export async function noteDeparture(dataDir: string, membership: Departure): Promise<void> {
  const { clusterId, joinedWith } = membership;
  const departure: Departure = { clusterId, ...(joinedWith === undefined ? {} : { joinedWith }) };
  await writeFileAtomically(join(dataDir, FILE), `${JSON.stringify(departure)}\n`, FILE_MODE);
}

/** The last departure. Undefined for a host that has never left a cluster. Rejects when the file cannot be read. */
export async function readDeparture(dataDir: string): Promise<Departure | undefined> {
  const text = await unlessCode(readFile(join(dataDir, FILE), 'utf8'), 'ENOENT');
  return text === undefined ? undefined : departureSchema.parse(JSON.parse(text));
}
