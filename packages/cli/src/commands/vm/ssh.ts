/** `vm ssh`: the user's own ssh over a connection that n3xd makes to the guest, on whichever host that is. */

import { spawn } from 'node:child_process';
import type { Duplex } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { sshKeyIdentity } from '@n3x/core/model/ssh-key';
import { callerKeys } from '../../arguments/ssh-keys.ts';
import type { Deadline } from '../../client/deadline.ts';
import { GUEST_STARTED_HEADER, TUNNEL_UPGRADE } from '../../client/operations.ts';
import { throwIfRevoked } from '../../client/revocation.ts';
import { type Context, WAIT_TIMEOUT_MS } from '../../context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { ExitWith } from '../../output/exit-codes.ts';
import { keysText } from '../../output/guest-text.ts';
import { stateText } from '../../wait/vm-verdict.ts';
import { waitForVm } from '../../wait/vm-wait.ts';
import { signalExitCode } from '../lock/child.ts';
import { knownGuest } from './known-guests.ts';
import { relay } from './ssh-relay.ts';
import { findEither, isSet } from './vm-or-set.ts';

/** Flags of `vm ssh`. */
export interface VmSshOptions {
  readonly user: string;
  readonly identity?: string;
}

/** How long, in ms, one attempt to reach the guest may take. */
const OPEN_MS = 12_000;
/** Time, in ms, in which a guest may still be starting its ssh server. */
const YOUNG_MS = 60_000;
const RETRY_MS = 500;
/** Phases before `running` that need no help. */
const ON_ITS_WAY: ReadonlySet<string> = new Set(['pending', 'building', 'starting']);
/** Phases in which a guest may answer. */
const UP: ReadonlySet<string> = new Set(['running', 'unhealthy']);
/** Exit code of ssh for its own errors, such as a refused key (ssh(1)). */
const SSH_FAILED = 255;

/** `vm ssh NAME [-- COMMAND...]`. Ends with ssh's exit code, which is the command's. */
export async function ssh(context: Context, args: readonly string[], options: VmSshOptions): Promise<void> {
  const [name = '', ...command] = args;
  const vm = await runningVm(context, name);
  const { stream, startedAt } = await reach(context, vm, context.requestDeadline());
  const way = await relay(stream);
  try {
    const known = knownGuest(context.terminal.env, vm.uid, startedAt);
    const settings = {
      ProxyCommand: way.proxyCommand,
      HostKeyAlias: known.alias,
      UserKnownHostsFile: `"${known.file.replaceAll('%', '%%')}"`,
      GlobalKnownHostsFile: '/dev/null',
      StrictHostKeyChecking: 'accept-new',
      HashKnownHosts: 'no',
      CheckHostIP: 'no',
      // The connection is for this run alone.
      ControlPath: 'none',
      LogLevel: 'ERROR',
    };
    const { stdin, stdout } = context.terminal;
    const exitCode = await run(context, [
      ...Object.entries(settings).flatMap(([key, value]) => ['-o', `${key}=${value}`]),
      ...['-l', options.user],
      // Without IdentitiesOnly ssh offers the keys of the agent first, and the guest may hang up before the named one.
      ...(options.identity === undefined ? [] : ['-i', options.identity, '-o', 'IdentitiesOnly=yes']),
      // A command at a terminal may draw on it.
      ...(command.length > 0 && stdin.isTTY === true && stdout.isTTY === true ? ['-t'] : []),
      ...['--', name, ...command],
    ]);
    if (exitCode === SSH_FAILED) {
      await throwIfRevoked(context.client, { action: 'vm.tunnel', name });
      await tellKeys(context, vm, options);
    }
    throw new ExitWith(exitCode);
  } finally {
    way.close();
  }
}

/** After a failed login: says whose keys the guest accepts, if the caller has none of them. */
async function tellKeys(context: Context, { name, spec }: VmView, { identity }: VmSshOptions): Promise<void> {
  const keys = spec.source.kind === 'inline' ? spec.source.sshKeys : undefined;
  if (keys === undefined || identity !== undefined || context.quiet) return;
  const own = (await callerKeys(context.terminal.env)).map(sshKeyIdentity);
  if (keys.some((key) => own.includes(sshKeyIdentity(key)))) return;
  context.note(
    `hint: vm ${name} accepts ${keysText(keys)}: log in with that key (-i FILE), or name all keys that it should accept: n3xctl vm update ${name} --ssh-key FILE`,
  );
}

/** The VM. Waits for it if it will start without help. */
async function runningVm(context: Context, name: string): Promise<VmView> {
  const found = await findEither(context, name, context.requestDeadline());
  if ('set' in found) throw isSet(name);
  const { vm } = found;
  const wanted = vm.power === 'running' && !vm.deleting;
  if (wanted && UP.has(vm.phase)) return vm;
  if (wanted && ON_ITS_WAY.has(vm.phase)) {
    return await waitForVm(context, { goal: 'running', vm, deadline: context.deadline(WAIT_TIMEOUT_MS) });
  }
  throw new CommandFailure(ERROR_CODES.refused, `vm ${name} is not running: ${stateText(vm)}`, {
    ...(vm.deleting ? {} : { hint: wanted ? `n3xctl vm logs ${name}` : `n3xctl vm start ${name} --wait` }),
  });
}

interface Reached {
  readonly stream: Duplex;
  /** Tells one boot of the guest from another. */
  readonly startedAt: string;
}

/** Opens a connection to the guest's ssh server, which speaks first. Tries again while the guest has only just booted. */
async function reach(context: Context, vm: VmView, deadline: Deadline): Promise<Reached> {
  const { name, status } = vm;
  const { interrupted } = context.terminal;
  for (;;) {
    let why: string;
    try {
      const options = { params: { name }, query: { port: 22 }, signal: interrupted, openMs: OPEN_MS };
      const { stream, headers } = await context.client.upgrade('openVmTunnel', TUNNEL_UPGRADE, options);
      if (await speaks(stream)) return { stream, startedAt: String(headers[GUEST_STARTED_HEADER]) };
      stream.destroy();
      why = 'nothing answers on its port 22';
    } catch (error) {
      if (
        !(error instanceof N3xError) ||
        error.code !== ERROR_CODES.unreachable ||
        !('ways' in (error.details ?? {}))
      ) {
        throw error;
      }
      why = error.message;
    }
    const isYoung = Date.now() - status.sinceMs < YOUNG_MS;
    if (!isYoung || interrupted.aborted || deadline.remainingMs() <= RETRY_MS) throw await noLogin(context, vm, why);
    await pause(RETRY_MS);
  }
}

/** Whether the other side sends something before it closes. The data stays in the stream. */
function speaks(stream: Duplex): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => finish(false), OPEN_MS);
    const finish = (spoke: boolean) => {
      clearTimeout(timer);
      stream.removeListener('readable', read);
      stream.removeListener('close', closed);
      resolve(spoke);
    };
    const closed = () => finish(false);
    const read = () => {
      const chunk: Buffer | null = stream.read();
      if (chunk === null) {
        if (stream.readableEnded) closed();
        return;
      }
      stream.unshift(chunk);
      finish(true);
    };
    stream.on('error', () => stream.destroy());
    stream.once('close', closed);
    stream.on('readable', read);
  });
}

/** The error for a guest without a reachable ssh server, with a hint. */
async function noLogin(context: Context, { name, spec: { source } }: VmView, why: string): Promise<CommandFailure> {
  const meanwhile = `meanwhile: n3xctl vm console ${name}`;
  const message = `cannot reach an ssh server in the guest of vm ${name}`;
  const details = { why };
  if (source.kind === 'inline') {
    const hint =
      source.sshKeys === undefined
        ? `n3xctl vm update ${name} --ssh-key FILE --wait restarts it with a login; ${meanwhile}`
        : `${why}; ${meanwhile}`;
    return new CommandFailure(ERROR_CODES.unreachable, message, { hint, details });
  }
  const [key = 'ssh-ed25519 AAAA...'] = await callerKeys(context.terminal.env);
  const hint = [
    `add two lines to its flake, then n3xctl vm update ${name} --rebuild; ${meanwhile}`,
    '  services.openssh.enable = true;',
    `  users.users.root.openssh.authorizedKeys.keys = [ ${JSON.stringify(key)} ];`,
  ].join('\n');
  return new CommandFailure(ERROR_CODES.unreachable, message, { hint, details });
}

/** Runs the user's ssh on this terminal and gives its exit code. */
async function run(context: Context, args: readonly string[]): Promise<number> {
  const { env, cwd, takeSignals } = context.terminal;
  const child = spawn('ssh', args, { env: { ...env }, cwd, stdio: 'inherit' });
  const giveBack = takeSignals?.((signal) => void child.kill(signal)) ?? (() => undefined);
  try {
    return await new Promise<number>((resolve, reject) => {
      child.once('error', (error: NodeJS.ErrnoException) => {
        const missing = 'ssh not found: install OpenSSH';
        reject(error.code === 'ENOENT' ? new CommandFailure(ERROR_CODES.invalid, missing, { cause: error }) : error);
      });
      child.once('exit', (code, signal) => resolve(signal === null ? (code ?? 1) : signalExitCode(signal)));
    });
  } finally {
    giveBack();
  }
}
