/** Opens a link in a browser on this computer, or explains how to reach it from another one with `ssh -L`. */
import { spawn } from 'node:child_process';
import { hostname } from 'node:os';
import type { Terminal } from '../terminal/terminal.ts';

type Env = Terminal['env'];

/** The program that opens links, with its arguments. Undefined if the user would not see its window. */
export function browserCommand(env: Env, platform: string = process.platform): readonly string[] | undefined {
  const chosen = env.BROWSER?.split(':')[0]?.trim();
  if (chosen) return chosen.split(/\s+/);
  // After sudo, the browser would run as root.
  if (env.SUDO_USER) return undefined;
  if (platform === 'darwin') return env.SSH_CONNECTION ? undefined : ['open'];
  return env.DISPLAY || env.WAYLAND_DISPLAY ? ['xdg-open'] : undefined;
}

/** Starts the browser, which outlives n3xctl. The link replaces `%s`, or comes last. */
export function launch(
  [program = '', ...browserArgs]: readonly string[],
  link: string,
  env: Env,
  onFailure: () => void,
): void {
  const args = (browserArgs.includes('%s') ? browserArgs : [...browserArgs, '%s']).map((one) =>
    one === '%s' ? link : one,
  );
  // The browser must not inherit the API key.
  const { N3X_TOKEN: _key, ...rest } = env;
  const child = spawn(program, args, { env: rest, stdio: 'ignore', detached: true });
  child.once('error', onFailure);
  child.once('exit', (code) => {
    if (code !== 0) onFailure();
  });
  child.unref();
}

/** How to reach `port` from another computer. */
export function forwardingAdvice(env: Env, port: number): string {
  // `SSH_CONNECTION` has the client's address and port, and then the server's.
  const [, , host = hostname(), sshPort = '22'] = env.SSH_CONNECTION?.split(' ') ?? [];
  const user = env.SUDO_USER || env.USER;
  const target = `${sshPort === '22' ? '' : `-p ${sshPort} `}${user ? `${user}@` : ''}${host}`;
  return `If your browser is on another computer, run this there first:
  ssh -N -L ${port}:127.0.0.1:${port} ${target}
If port ${port} is in use there, put another one after -L and into the link.`;
}
