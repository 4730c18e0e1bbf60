/** Trials that are also started by hand are programs. This makes tests of them. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import type { Test } from 'tap';

/** Asserts that `node COMMAND` exits with 0 in the root. Its output goes to standard error, which a failure shows. */
export async function passes(t: Test, command: string): Promise<void> {
  const cwd = join(import.meta.dirname, '../..');
  const child = spawn(process.execPath, command.split(' '), { cwd, stdio: ['ignore', 2, 2] });
  const [code, signal] = await once(child, 'exit');
  t.equal(code ?? signal, 0, `node ${command}`);
}
