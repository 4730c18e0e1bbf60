/** The guest of the trials with KVM. */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import type { Lab } from '../../lab.ts';
import { missingForKvmGuest } from '../../requirements.ts';
import { must } from '../../run-command.ts';
import { commonFile } from '../machine.ts';

/** Makes the disk of `image.sh`, and returns its path in the machines. */
export async function guestImage(lab: Lab): Promise<string> {
  const missing = missingForKvmGuest();
  if (missing.length > 0) throw new Error(missing.join('\n'));
  const { outside, inside } = commonFile(lab.place, `${randomUUID()}.raw`);
  await must(['sh', join(import.meta.dirname, 'image.sh'), outside]);
  return inside;
}
