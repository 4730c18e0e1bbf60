/** Programs for arm64 on a Debian for x86_64. They are downloaded once, and stay inside the clone. */

import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { withOutsideNetwork } from '../../scripts/reporting/network.ts';
import { must } from '../hosts/run-command.ts';

/**
 * The directory of a part. `guest` is for the tiny guest's `N3X_GUEST_FOREIGN`. `node` has Node for arm64 and qemu-user
 * in its folder `debian`.
 */
export async function arm64Programs(part: 'guest' | 'node'): Promise<string> {
  const directory = join(import.meta.dirname, '../../node_modules/.n3x-arm64', part);
  if (existsSync(join(directory, 'complete'))) return directory;
  await rm(directory, { recursive: true, force: true });
  await must(withOutsideNetwork(['sh', join(import.meta.dirname, 'arm64-programs.sh'), part, directory]), {
    timeoutMs: 1_800_000,
  });
  return directory;
}
