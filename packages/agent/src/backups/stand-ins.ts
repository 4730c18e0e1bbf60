/**
 * Stand-ins are the key and credential files that a user has given to `cluster restore`. They exist only on the host
 * that ran the restore. So the target's settings keep their own paths, and this host uses the stand-ins instead for as
 * long as they exist.
 */
import { join } from 'node:path';
import { parseJson } from '@n3x/core/base/json';
import { same } from '@n3x/core/machine/state/difference';
import { TARGET_FILES, type TargetSettings, targetSettingsSchema } from '@n3x/core/model/backup/backup-target';
import { z } from 'zod';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { mkdir } from '../base/disk.ts';
import { exists, readIfThere } from '../base/files.ts';
import type { Target } from './restic-error.ts';

const FILE = 'stand-ins.json';

/**
 * The stored record: `own` has the target's settings in the cluster, and `given` those with the stand-ins. It applies
 * only while the target's settings equal `own`, so `backup target set` ends it.
 */
const recordSchema = z.object({ name: z.string(), own: targetSettingsSchema, given: targetSettingsSchema });

/** Stores the settings with which this host has opened a target. `directory` is the host's restic directory. */
export async function keepStandIns(
  directory: string,
  { name, settings }: Target,
  given: TargetSettings,
): Promise<void> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await writeFileAtomically(join(directory, FILE), `${JSON.stringify({ name, own: settings, given })}\n`, 0o600);
}

/** Returns the target with its files replaced by this host's stand-ins, if it has any. */
export async function withStandIns(directory: string, target: Target): Promise<Target> {
  const { name, settings } = target;
  const record = recordSchema.safeParse(parseJson((await readIfThere(join(directory, FILE))) ?? '')).data;
  if (record?.name !== name || !same(record.own, settings)) return target;
  const mixed = { ...settings };
  let allFilesExist = true;
  for (const field of TARGET_FILES) {
    const path = record.given[field];
    if (path === undefined) continue;
    if (await exists(path)) mixed[field] = path;
    else allFilesExist = false;
  }
  // If all stand-ins exist, use exactly the given settings. The user may have needed fewer files than the target names.
  return { name, settings: allFilesExist ? record.given : mixed };
}
