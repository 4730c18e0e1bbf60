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
 * only while the target's settings equal `own`, so `backup target set` ends it. `secret` has the parts that the target
 * keeps itself. The record also ends when the target gets another such secret.
 */
const recordSchema = z.object({
  name: z.string(),
  own: targetSettingsSchema,
  given: targetSettingsSchema,
  secret: z.string().optional(),
});
export type StandIns = z.infer<typeof recordSchema>;

function ownSecret({ keys }: Target): string | undefined {
  return keys?.own.length ? keys.secret : undefined;
}

/** Stores the settings with which this host has opened a target. `directory` is the host's restic directory. */
export async function keepStandIns(directory: string, target: Target, given: TargetSettings): Promise<void> {
  const record: StandIns = { name: target.name, own: target.settings, given, secret: ownSecret(target) };
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await writeFileAtomically(join(directory, FILE), `${JSON.stringify(record)}\n`, 0o600);
}

export async function readStandIns(directory: string): Promise<StandIns | undefined> {
  return recordSchema.safeParse(parseJson((await readIfThere(join(directory, FILE))) ?? '')).data;
}

/** Whether a record still applies to this target. */
export function appliesTo(record: StandIns, target: Target): boolean {
  return record.name === target.name && same(record.own, target.settings) && record.secret === ownSecret(target);
}

/** Returns the target with its files replaced by this host's stand-ins, if it has any. */
export async function withStandIns(directory: string, target: Target): Promise<Target> {
  const { name, settings } = target;
  if (target.values !== undefined) return target;
  const record = await readStandIns(directory);
  if (record === undefined || !appliesTo(record, target)) return target;
  const mixed = { ...settings };
  let allFilesExist = true;
  for (const field of TARGET_FILES) {
    const path = record.given[field];
    if (path === undefined) continue;
    if (await exists(path)) mixed[field] = path;
    else allFilesExist = false;
  }
  // If all stand-ins exist, use exactly the given settings. The user may have needed fewer files than the target names.
  return allFilesExist ? { name, settings: record.given } : { ...target, settings: mixed };
}
