/** Finds tofu. As a script, it fails with the reason if tofu is missing or too old. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';

const OWN = join(import.meta.dirname, '../../../node_modules/.n3x-programs/opentofu/bin/tofu');

/** The tofu from scripts/with-setup.sh, or else from `PATH`. */
export const TOFU = existsSync(OWN) ? OWN : 'tofu';

if (import.meta.main) {
  const { stdout } = spawnSync(TOFU, ['version'], { encoding: 'utf8' });
  const [, major = 0, minor = 0] = /v(\d+)\.(\d+)/.exec(stdout ?? '')?.map(Number) ?? [];
  if (major * 1000 + minor < 1011) {
    console.log('tofu is missing or too old: install OpenTofu 1.11 or later, or micromamba');
    process.exitCode = 1;
  }
}
