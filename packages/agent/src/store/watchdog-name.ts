/**
 * `switch.json` in the data directory: the name of the membership's fencing watchdog. Each membership gets a new random
 * name, so that none renews the lease of another. A recovered cluster keeps its name.
 */

import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { z } from 'zod';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { readFile } from '../base/disk.ts';
import { unlessCode } from '../base/files.ts';

const FILE = 'switch.json';
const FILE_MODE = 0o600;

const watchdogSchema = z.object({ name: z.string().regex(/^[0-9a-f]{16}$/) });

/**
 * Generates a random name, and stores it durably. Call it before recording a membership. Rejects with the system's
 * error.
 */
export async function nameWatchdog(dataDir: string): Promise<void> {
  const name = randomBytes(8).toString('hex');
  await writeFileAtomically(join(dataDir, FILE), `${JSON.stringify({ name })}\n`, FILE_MODE);
}

/** The name. Undefined for a membership that began under an earlier build. Rejects when the file cannot be read. */
export async function readWatchdogName(dataDir: string): Promise<string | undefined> {
  const text = await unlessCode(readFile(join(dataDir, FILE), 'utf8'), 'ENOENT');
  return text === undefined ? undefined : watchdogSchema.parse(JSON.parse(text)).name;
}
