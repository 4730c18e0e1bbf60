/** Logins with the user's own ssh, over a connection that n3xd makes to the guest, on whichever host that is. */

import type { Duplex } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { keysText, sshKeyIdentity } from '@n3x/core/model/user/ssh-key';
import { type Context, REQUEST_TIMEOUT_MS, WAIT_TIMEOUT_MS } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import type { Deadline } from '../../sdk/client/deadline.ts';
import { throwIfRevoked } from '../../sdk/client/revocation.ts';
import { GUEST_STARTED_HEADER, TUNNEL_UPGRADE } from '../../sdk/operations/operations.ts';
import { callerKeys } from '../../sdk/requests/ssh-keys.ts';
import { findEither, notAVmError } from '../../verbs/vm-or-set.ts';
import { stateText } from '../../wait/vm-goal.ts';
import { waitForVm } from '../../wait/vm-wait.ts';
import { knownGuest } from './known-guests.ts';
import { SSH_FAILED } from './programs.ts';
import { relay } from './ssh-relay.ts';

/** Flags of the verbs that log in. */
export interface LoginOptions {
  readonly user: string;
  readonly identity?: string;
}

/** How long, in ms, one attempt to reach the guest may take. */
export const OPEN_MS = 12_000;
/** Time in ms after its start during which a guest's ssh server may not be up yet. */
const SSH_STARTUP_MS = 60_000;
/** Replaces `SSH_STARTUP_MS` for an image-based VM, which may count as running while it is still in its firmware. */
const IMAGE_BOOT_MS = 300_000;
const RETRY_MS = 500;
/** Phases from which a VM reaches `running` without the user's help. */
const TRANSITIONAL_PHASES: ReadonlySet<string> = new Set(['pending', 'building', 'starting', 'stopping']);
/** Phases in which a guest may answer. */
export const UP_PHASES: ReadonlySet<string> = new Set(['running', 'unhealthy']);
/** Flags of ssh for runs without a login shell. They override the user's settings, and notice a guest that has gone. */
export const UNATTENDED_FLAGS = ['-e', 'none', '-o', 'RemoteCommand=none', '-o', 'ServerAliveInterval=15'];

/** A connection to the ssh server of a guest, for one run of ssh. */
export interface Login {
  /** The arguments of ssh. */
  argumentsFor(flags: readonly string[], command: readonly string[]): string[];
  close(): void;
}

function isImageBased({ spec: { source } }: VmView): boolean {
  return source.kind === 'inline' && source.boot !== undefined;
}

/** The default time limit in ms for reaching the ssh server of a VM. */
export function loginMs(vm: VmView): number {
  return isImageBased(vm) ? IMAGE_BOOT_MS : REQUEST_TIMEOUT_MS;
}

/** Connects to the ssh server of a running VM. Rejects with a hint if it has none. */
export async function openLogin(
  context: Context,
  vm: VmView,
  options: LoginOptions,
  deadline: Deadline,
): Promise<Login> {
  const { stream, startedAt } = await connectToSshServer(context, vm, deadline);
  const known = knownGuest(context.terminal.env, vm.uid, startedAt);
  const proxy = await relay(stream);
  const settings = {
    ProxyCommand: proxy.proxyCommand,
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
  return {
    argumentsFor: (flags, command) => [
      ...Object.entries(settings).flatMap(([key, value]) => ['-o', `${key}=${value}`]),
      ...['-l', options.user],
      // Without IdentitiesOnly ssh offers the keys of the agent first, and the guest may hang up before the named one.
      ...(options.identity === undefined ? [] : ['-i', options.identity, '-o', 'IdentitiesOnly=yes']),
      ...[...flags, '--', vm.name, ...command],
    ],
    close: proxy.close,
  };
}

/** Logs into a VM once it runs. `run` starts ssh and returns its exit code, which is also the result. */
export async function withLogin(
  context: Context,
  name: string,
  options: LoginOptions,
  run: (login: Login) => Promise<number>,
): Promise<number> {
  const vm = await runningVm(context, name);
  const login = await openLogin(context, vm, options, context.deadline(loginMs(vm)));
  try {
    const exitCode = await run(login);
    if (exitCode === SSH_FAILED) {
      await throwIfRevoked(context.client, { action: 'vm.tunnel', name });
      await hintAcceptedKeys(context, vm, options);
    }
    return exitCode;
  } finally {
    login.close();
  }
}

/** After a failed login, prints which ssh keys the guest accepts, if the caller has none of them. */
async function hintAcceptedKeys(context: Context, { name, spec }: VmView, { identity }: LoginOptions): Promise<void> {
  const keys = spec.source.kind === 'inline' ? spec.source.sshKeys : undefined;
  if (keys === undefined || identity !== undefined || context.quiet) return;
  const ownKeys = (await callerKeys(context.terminal.env)).map(sshKeyIdentity);
  if (keys.some((key) => ownKeys.includes(sshKeyIdentity(key)))) return;
  const update = `, or add yours: n3xctl vm update ${name} --add-ssh-key FILE`;
  context.note(`hint: vm ${name} accepts ${keysText(keys)}: log in with that key (-i FILE)${update}`);
}

/** Returns the VM once it is running. Waits if it is about to start, and otherwise throws. */
export async function runningVm(context: Context, name: string): Promise<VmView> {
  const found = await findEither(context, name, context.requestDeadline());
  if ('set' in found) throw notAVmError(name);
  const { vm } = found;
  const shouldRun = vm.power === 'running' && !vm.deleting;
  if (shouldRun && UP_PHASES.has(vm.phase)) return vm;
  // A stopped VM is about to run if its host has not seen the start request yet, or is in the middle of a restart.
  const hasPendingStart = vm.status.observedGeneration < vm.generation || vm.status.observedRestarts < vm.restarts;
  if (shouldRun && (TRANSITIONAL_PHASES.has(vm.phase) || (vm.phase === 'stopped' && hasPendingStart))) {
    // A VM may never get a host. Without a terminal there is no progress line, so say what the command waits for.
    if (vm.phase === 'pending' && context.terminal.stderr.isTTY !== true) {
      context.tell(`waiting for vm ${name}, which is ${stateText(vm)}`);
    }
    return await waitForVm(context, { goal: 'running', vm, deadline: context.deadline(WAIT_TIMEOUT_MS) });
  }
  throw new CommandFailure(ERROR_CODES.refused, `vm ${name} is not running: ${stateText(vm)}`, {
    ...(vm.deleting ? {} : { hint: shouldRun ? `n3xctl vm logs ${name}` : `n3xctl vm start ${name} --wait` }),
  });
}

interface SshConnection {
  readonly stream: Duplex;
  /** Tells one boot of the guest from another. */
  readonly startedAt: string;
}

/**
 * Opens a connection to the guest's ssh server, and waits for its greeting. Retries while the guest has only just
 * booted.
 */
async function connectToSshServer(context: Context, vm: VmView, deadline: Deadline): Promise<SshConnection> {
  const { name, status } = vm;
  const { interrupted } = context.terminal;
  // An image-based guest can reboot without n3x noticing. So with `--timeout`, retry however long ago the VM started.
  const startupMs = isImageBased(vm) ? (context.timeoutMs === undefined ? IMAGE_BOOT_MS : Infinity) : SSH_STARTUP_MS;
  for (let attempt = 1; ; attempt++) {
    let why: string;
    let lacksVsock = false;
    try {
      const options = { params: { name }, query: { port: 22 }, signal: interrupted };
      const { stream, headers } = await context.client.upgrade('openVmTunnel', TUNNEL_UPGRADE, options);
      if (await sendsGreeting(stream)) return { stream, startedAt: String(headers[GUEST_STARTED_HEADER]) };
      stream.destroy();
      why = 'nothing answers on its port 22';
    } catch (error) {
      // Retry only if n3xd has tried to reach the guest and failed, which `ways` in the details shows.
      if (
        !(error instanceof N3xError) ||
        error.code !== ERROR_CODES.unreachable ||
        !('ways' in (error.details ?? {}))
      ) {
        throw error;
      }
      why = error.message;
      lacksVsock = error.details?.['lacksVsock'] === true;
    }
    const mayStillBeBooting = Date.now() - status.sinceMs < startupMs;
    if (!mayStillBeBooting || interrupted.aborted || deadline.remainingMs() <= RETRY_MS)
      throw await noSshServerError(context, vm, why, lacksVsock);
    if (attempt === 1 && isImageBased(vm))
      context.tell(`waiting for the ssh server of vm ${name}; to watch it boot: n3xctl vm screen ${name}`);
    await pause(RETRY_MS);
  }
}

/** Whether the other side sends something before it closes. The data stays in the stream. */
function sendsGreeting(stream: Duplex): Promise<boolean> {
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
async function noSshServerError(
  context: Context,
  { name, spec: { source }, allocation }: VmView,
  why: string,
  lacksVsock: boolean,
): Promise<CommandFailure> {
  const bootsFromImage = source.kind === 'inline' && source.boot !== undefined;
  const meanwhile = `meanwhile: n3xctl vm ${bootsFromImage ? 'screen' : 'console'} ${name}`;
  const message = `cannot reach an ssh server in the guest of vm ${name}`;
  const details = { why };
  if (source.kind === 'inline') {
    const hint =
      source.sshKeys === undefined && !bootsFromImage
        ? `n3xctl vm update ${name} --ssh-key FILE --wait restarts it with a login; ${meanwhile}`
        : `${why}; ${bootsFromImage ? 'it may still be booting: --timeout 10m waits longer; ' : ''}${meanwhile}`;
    return new CommandFailure(ERROR_CODES.unreachable, message, { hint, details });
  }
  const [key = 'ssh-ed25519 AAAA...'] = await callerKeys(context.terminal.env);
  const hint = [
    `add ${lacksVsock ? 'three' : 'two'} lines to its flake, then n3xctl vm update ${name} --rebuild; ${meanwhile}`,
    '  services.openssh.enable = true;',
    `  users.users.root.openssh.authorizedKeys.keys = [ ${JSON.stringify(key)} ];`,
    ...(lacksVsock ? [`  microvm.vsock.cid = ${allocation.cid};`] : []),
  ].join('\n');
  return new CommandFailure(ERROR_CODES.unreachable, message, { hint, details });
}
