/** How the programs start under a Node that is older than the one they are written for. */
import { spawnSync } from 'node:child_process';
import { join, resolve } from 'node:path';
import t from 'tap';

const ROOT = resolve(import.meta.dirname, '..', '..');
const OLD_NODE = "data:text/javascript,Object.defineProperty(process.versions, 'node', { value: '24.21.0' })";

for (const [folder, program] of [
  ['agent', 'n3xd'],
  ['cli', 'n3xctl'],
  ['sim', 'n3x-sim'],
] as const) {
  const script = join(ROOT, 'packages', folder, 'bin', `${program}.mjs`);
  const { status, stderr } = spawnSync(process.execPath, ['--import', OLD_NODE, script, '--help'], {
    encoding: 'utf8',
  });
  t.same([status, stderr], [2, `${program}: cannot run under Node 24.21.0: install Node 26 or later\n`]);
}
