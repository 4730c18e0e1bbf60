/** The guest of the trials with KVM. */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import type { Lab } from '../../lab.ts';
import { missingForKvmGuest } from '../../requirements.ts';
import { must } from '../../run-command.ts';
import { type CommonFile, commonFile } from '../machine.ts';

/** Makes the disk of `image.sh`. */
export async function guestImage(lab: Lab): Promise<CommonFile> {
  const missing = missingForKvmGuest();
  if (missing.length > 0) throw new Error(missing.join('\n'));
  const disk = commonFile(lab.place, `${randomUUID()}.raw`);
  await must(['sh', join(import.meta.dirname, 'image.sh'), disk.outside]);
  return disk;
}
