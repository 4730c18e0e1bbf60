/** The janitor: a detached process that cleans up after a cluster test if n3xctl is killed. */
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import type { Context } from '../../invocation/context.ts';

/**
 * The janitor exits without cleaning up when it reads a line. End of input without a line means that n3xctl has died.
 */
const SCRIPT = 'read -r _ && exit; rm -rf "$1"; shift; exec "$@"';

/** The n3xctl of this installation, or else the one on PATH. */
function n3xctlCommand(): string[] {
  const script = import.meta.dirname.replace(/^(.*\/packages\/cli)\/.*/, '$1/bin/n3xctl.mjs');
  return script.endsWith('.mjs') && existsSync(script) ? [process.execPath, script] : ['n3xctl'];
}

/**
 * Starts the janitor in a separate session. If n3xctl dies, the janitor deletes the directory `scratch`, takes over the
 * test's lock as `holder`, and runs the clean-up. Disposing of the result stops the janitor.
 */
export function startJanitor({ terminal, options }: Context, holder: string, scratch: string): Disposable {
  const clusterFlags = [
    ...(options.socket === undefined ? [] : ['--socket', options.socket]),
    ...(options.context === undefined ? [] : ['--context', options.context]),
  ];
  const command = [...n3xctlCommand(), ...clusterFlags, 'cluster', 'test', '--clean', '--holder', holder];
  const { env, cwd } = terminal;
  const janitor = spawn('sh', ['-c', SCRIPT, 'n3x-test-janitor', scratch, ...command], {
    env,
    cwd,
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  // Without a janitor, the next test cleans up.
  for (const source of [janitor, janitor.stdin]) source.on('error', () => undefined);
  janitor.unref();
  return { [Symbol.dispose]: () => void janitor.stdin.end('\n') };
}
