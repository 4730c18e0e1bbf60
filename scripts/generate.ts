/** `npm run generate`: writes all files of the repository that are made from its sources. */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { GUEST_FACTS_FILE } from '@n3x/core/guest/guest-facts';
import { LIVE_MODULE } from '@n3x/core/guest/runner-modules';
import { SECRETS_MODULE } from '@n3x/core/guest/secrets';
import { OWN_FLAKE_MODULE } from '@n3x/core/guest/switch-module';
import './operations.ts';
import { ROOT } from './reporting/suites.ts';

const FILES = {
  'nix/guest-facts.nix': GUEST_FACTS_FILE,
  'nix/guest-live.nix': LIVE_MODULE,
  'nix/guest-secrets.nix': SECRETS_MODULE,
  'nix/guest-switch.nix': OWN_FLAKE_MODULE,
};

/** Each of these tests makes a text to compare a file with. With `N3X_REWRITE=1`, it first writes that file. */
const TESTS = [
  'packages/agent/src/access/permissions.test.ts',
  'packages/cli/src/commands/collection/flake/options.test.ts',
  'packages/cli/src/program.test.ts',
  'tests/architecture/activities-page.test.ts',
  'tests/bench/page.test.ts',
  'tests/monitoring/shipped.test.ts',
];

for (const [path, text] of Object.entries(FILES)) writeFileSync(join(ROOT, path), text);
const env = { ...process.env, N3X_REWRITE: '1' };
const { status } = spawnSync(process.execPath, ['scripts/test.ts', ...TESTS], { cwd: ROOT, env, stdio: 'inherit' });
process.exit(status ?? 1);
