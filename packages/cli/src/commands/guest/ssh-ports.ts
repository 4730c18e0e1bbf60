/** One run of ssh that offers ports of a guest's localhost as private Unix sockets. */
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { codeOf } from '../../sdk/client/dialer.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { type LoginOptions, loginMs, openLogin, UNATTENDED_FLAGS } from './login.ts';
import { start } from './programs.ts';

const POLL_MS = 20;
/** Time limit in ms for a login. The user may have to type a passphrase. */
const LOGIN_MS = 120_000;
const SETTINGS = [
  'ExitOnForwardFailure=yes',
  'ClearAllForwardings=no',
  'PreferredAuthentications=publickey',
  // Only at this level does ssh say that the guest has refused a connection.
  'LogLevel=INFO',
];

/** A logged-in ssh. */
export interface SshPorts {
  isOpen(): boolean;
  connect(port: number): Promise<Socket>;
  close(): void;
}

/** What to forward. */
export interface SshPortsOptions extends LoginOptions {
  readonly ports: readonly number[];
  /** Called with ssh's reason when the guest refuses a connection. */
  readonly onRefused: (why: string) => void;
}

/** Logs in. Rejects with `N3X_UNREACHABLE` if that fails. */
export async function openSshPorts(context: Context, vm: VmView, options: SshPortsOptions): Promise<SshPorts> {
  const login = await openLogin(context, vm, options, new Deadline(context.timeoutMs ?? loginMs(vm)));
  const directory = mkdtempSync(join(tmpdir(), 'n3x-ports-'));
  const pathOf = (port: number) => join(directory, String(port));
  const forwards = [...new Set(options.ports)].flatMap((port) => ['-L', `${pathOf(port)}:localhost:${port}`]);
  // ssh uses the first value given for a setting, so `SETTINGS` must come first.
  const args = [
    ...SETTINGS.flatMap((one) => ['-o', one]),
    ...login.argumentsFor([...UNATTENDED_FLAGS, '-N', ...forwards], []),
  ];
  const ssh = start(context.terminal, 'ssh', args, { stdio: ['ignore', 'ignore', 'pipe'] });
  ssh.child.stderr?.on('data', (text: string) => {
    const why = /open failed: (?:connect failed: )?(.{0,200})/.exec(text)?.[1];
    if (why !== undefined) options.onRefused(printable(why));
  });
  let isOpen = true;
  const close = (): void => {
    isOpen = false;
    ssh.child.kill();
    login.close();
    rmSync(directory, { recursive: true, force: true });
  };
  ssh.ended.then(close, close);
  const deadline = new Deadline(LOGIN_MS);
  // ssh creates its sockets after the login.
  while (!options.ports.every((port) => existsSync(pathOf(port)))) {
    if (!isOpen || context.terminal.interrupted.aborted || deadline.remainingMs() <= 0) {
      close();
      await ssh.ended;
      throw new N3xError(
        ERROR_CODES.unreachable,
        `cannot log into vm ${vm.name}: ${ssh.said().split('; ').at(-1) || 'no answer'}`,
      );
    }
    await pause(POLL_MS);
  }
  return { isOpen: () => isOpen, connect: (port) => dial(pathOf(port)), close };
}

async function dial(path: string): Promise<Socket> {
  const socket = connect({ path, allowHalfOpen: true });
  try {
    await once(socket, 'connect');
    return socket;
  } catch (cause) {
    throw new N3xError(ERROR_CODES.unreachable, `ssh does not accept the connection (${codeOf(cause)})`, { cause });
  }
}
