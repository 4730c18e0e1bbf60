/**
 * `switch.json` in the data directory holds the name of the host's fencing watchdog. ("Switch" is an old word for that
 * watchdog.) Each time the host creates or joins a cluster, the watchdog gets a new random name, so that a lease from
 * one cluster never renews another's. When a cluster is recovered, the name stays.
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

/**
 * The watchdog's name. Undefined if the host became a member under an earlier build. Rejects when the file cannot be
 * read.
 */
export async function readWatchdogName(dataDir: string): Promise<string | undefined> {
  const text = await unlessCode(readFile(join(dataDir, FILE), 'utf8'), 'ENOENT');
  return text === undefined ? undefined : watchdogSchema.parse(JSON.parse(text)).name;
}
