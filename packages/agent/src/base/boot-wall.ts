/**
 * Timestamps that are kept on disk and stay comparable when the wall clock is set. They count from the wall time of the
 * boot, as the first n3xd of this boot read it, and advance with the boot clock. So they look like wall time, and
 * differences between them are exact within one boot.
 */

import { describeError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import { z } from 'zod';
import { writeFileAtomically } from './atomic-file.ts';
import { bootId, bootMs } from './boot-clock.ts';
import { readFile } from './disk.ts';

const fileSchema = z.object({ bootId: z.string(), bootedAtMs: z.number() });

/** The wall time of the boot according to the current clock, in ms since 1970. */
export function bootedAtMs(): number {
  return Math.round(Date.now() - bootMs());
}

/**
 * Returns the wall time of this boot as stored in `path`. If none is stored for this boot, it takes the time from the
 * current clock and stores it.
 */
export async function loadOrStoreBootTime(path: string, journal: JournalPort): Promise<number> {
  const boot = await bootId();
  const kept = await readBootFile(path);
  if (kept?.bootId === boot) return kept.bootedAtMs;
  const now = bootedAtMs();
  try {
    await writeFileAtomically(path, `${JSON.stringify({ bootId: boot, bootedAtMs: now })}\n`, 0o600);
  } catch (error) {
    // The disk may be full. Then the next n3xd of this boot reads the clock again.
    journal.log('warn', 'clock.notKept', { path, error: describeError(error) });
  }
  return now;
}

async function readBootFile(path: string): Promise<z.infer<typeof fileSchema> | undefined> {
  try {
    return fileSchema.parse(JSON.parse(await readFile(path, 'utf8')));
  } catch {
    // The file is missing or damaged. It will be written again.
    return undefined;
  }
}
