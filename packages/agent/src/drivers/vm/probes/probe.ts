/** Probes a guest once according to its spec: whether it has booted, or whether it is healthy. */

import { connect } from 'node:net';
import { createContext, Script } from 'node:vm';
import { same } from '@n3x/core/machine/state/difference';
import { DEFAULT_READINESS, type Probe } from '@n3x/core/model/vm/health';
import { forwardsItself } from '@n3x/core/model/vm/vm';
import type { DriverVm } from '@n3x/core/ports/driver';
import type { RunResult } from '../../../base/exec.ts';
import { commandPath } from '../../../base/exec.ts';
import { errorCode } from '../../../base/files.ts';
import type { RunnerForward } from '../../microvm/runner.ts';

/** How long, in ms, a connection must stay open to count. */
const STAY_OPEN_MS = 150;
/** Maximum length of an answer in characters. */
const ERROR_LENGTH_MAX = 200;

/** The result of a probe. `said` is one line for users: what was tried and why it failed. */
export type Answer = { readonly ok: true } | { readonly ok: false; readonly said: string };

/** Everything that a probe may use. */
export interface ProbeContext {
  /** The console output since the start of the process. */
  consoleText(): Promise<string>;
  /** The notification from the guest's systemd to its unit. */
  notified(): Promise<Answer>;
  /** Whether the guest's agent answers in time. */
  agentAnswers(timeoutMs: number): Promise<boolean>;
  /** The ports of the host that the running runner forwards to the guest. */
  forwards(): Promise<readonly RunnerForward[]>;
  /** Whether the VM's own process listens on a TCP port of the host. */
  listens(port: number): Promise<boolean>;
  /** Whether the guest itself has accepted the connection from `clientPort` to one of its forwarded ports. */
  accepted(hostPort: number, clientPort: number): Promise<boolean>;
  /** Runs a program for the VM, with these variables and only its runner's rights. Never rejects. */
  run(argv: readonly [string, ...string[]], env: NodeJS.ProcessEnv, timeoutMs: number): Promise<RunResult>;
}

const OK: Answer = { ok: true };

/** Builds the result of a failed probe, with its text cut to one short line. */
export function no(said: string): Answer {
  const line = said.replace(/\p{Cc}+/gu, ' ').trim();
  return { ok: false, said: line.length > ERROR_LENGTH_MAX ? `${line.slice(0, ERROR_LENGTH_MAX - 1)}…` : line };
}

/** Probes once. An answer after `timeoutMs` does not count. Never rejects for a guest that does not answer. */
export async function ask(probe: Probe, vm: DriverVm, context: ProbeContext, timeoutMs: number): Promise<Answer> {
  switch (probe.type) {
    case 'process':
      return OK;
    case 'console':
      if (matches(probe.pattern, await context.consoleText())) return OK;
      // Only a pattern that the user wrote means something to the user.
      return no(
        same(probe, DEFAULT_READINESS)
          ? 'the serial console shows no login'
          : `no line of the console matches ${probe.pattern}`,
      );
    case 'notify':
      return await context.notified();
    case 'agent':
      // Use one text for all causes, because each change of the text adds an entry to the cluster's log.
      return (await context.agentAnswers(timeoutMs)) ? OK : no('its guest agent does not answer');
    case 'tcp':
      return await probePort(vm, context, probe, (target) => tcpProblem(target, timeoutMs, context));
    case 'http':
      return await probePort(vm, context, probe, ({ host, port }) =>
        httpProblem(`http://${host.includes(':') ? `[${host}]` : host}:${port}${probe.path}`, timeoutMs),
      );
    case 'command':
      return await runCommandProbe(probe.argv, vm, context, timeoutMs);
  }
}

/**
 * Probes a guest's port at the endpoint where the host reaches it. `attempt` returns why it failed, or undefined on
 * success.
 */
async function probePort(
  vm: DriverVm,
  context: ProbeContext,
  { type, port: guestPort }: { readonly type: string; readonly port: number },
  attempt: (target: Endpoint) => Promise<string | undefined>,
): Promise<Answer> {
  const target = endpointOf(vm, guestPort, vm.spec.source.kind === 'flake' ? await context.forwards() : []);
  const fail = (why: string) => no(`${type} port ${guestPort}: ${why}`);
  if (target === undefined) return fail('is not forwarded, and the VM has no address');
  const why = await attempt(target);
  if (why !== undefined) return fail(why);
  // Before QEMU listens, and after it has failed to, another program may answer there.
  if (target.isForwarded && !(await context.listens(target.port))) {
    return fail(`host port ${target.port} belongs to another program`);
  }
  return OK;
}

/** Where the host reaches a port of a guest. */
export interface Endpoint {
  readonly host: string;
  readonly port: number;
  /** Whether it is a port of the host, on which other programs could listen too. */
  readonly isForwarded: boolean;
}

/**
 * Where the host can reach a guest's TCP port: the forwarded port, or else an address of the guest. `forwards` are those of
 * a user's flake. The port may also be the host's end of such a forward.
 */
export function endpointOf(
  vm: DriverVm,
  guestPort: number,
  forwards: readonly RunnerForward[] = [],
): Endpoint | undefined {
  const { source } = vm.spec;
  // Use the forwarded port only if the hypervisor forwards it. The host's firewall forwards nothing from its loopback.
  if (source.kind === 'inline' && forwardsItself(source)) {
    const index = source.forwards.findIndex((entry) => entry.protocol === 'tcp' && entry.guestPort === guestPort);
    const port = index < 0 ? undefined : (vm.allocation.hostPorts[index] ?? source.forwards[index]?.hostPort);
    if (port !== undefined) return { host: '127.0.0.1', port, isForwarded: true };
  }
  const tcp = forwards.filter(({ protocol }) => protocol === 'tcp');
  const forward = tcp.find((one) => one.guestPort === guestPort) ?? tcp.find((one) => one.hostPort === guestPort);
  if (forward !== undefined) {
    const { hostAddress, hostPort: port } = forward;
    return { host: hostAddress === '0.0.0.0' ? '127.0.0.1' : hostAddress, port, isForwarded: true };
  }
  const [host] = reachableAddresses(vm);
  return host === undefined ? undefined : { host, port: guestPort, isForwarded: false };
}

/**
 * Addresses at which the host can reach a guest. Excludes macvtap interfaces, which the kernel isolates from the host.
 */
export function reachableAddresses({
  spec: { source },
  allocation,
  seenAddresses,
}: Pick<DriverVm, 'spec' | 'allocation' | 'seenAddresses'>): string[] {
  return (allocation.addresses ?? []).flatMap(({ position, ipv4, ipv6 }) => {
    if (source.kind === 'inline' && source.interfaces[position]?.type === 'macvtap') return [];
    const leased = seenAddresses?.find((one) => one.position === position)?.leased;
    return [ipv4?.address, ipv6?.address, leased].filter((address) => address !== undefined);
  });
}

/** Time limit in ms for a pattern search, so that a slow pattern cannot block the daemon. */
const MATCH_MS = 50;
const search = new Script('new RegExp(pattern, "m").test(text)');
const sandbox = createContext({ pattern: '', text: '' });

/** Whether any line matches. An invalid pattern, or one that takes too long, does not match. */
export function matches(pattern: string, text: string): boolean {
  sandbox['pattern'] = pattern;
  sandbox['text'] = text;
  try {
    return search.runInContext(sandbox, { timeout: MATCH_MS }) === true;
  } catch {
    return false;
  } finally {
    sandbox['text'] = '';
  }
}

function timeoutText(timeoutMs: number): string {
  return `no answer within ${timeoutMs / 1000} s`;
}

/**
 * Returns why a port does not stay open, if it does not. User networking accepts immediately, then connects to the guest,
 * and closes again when nobody listens there. So a port counts only once the guest has accepted and the connection stays
 * open.
 */
function tcpProblem(
  { host, port, isForwarded }: Endpoint,
  timeoutMs: number,
  context: Pick<ProbeContext, 'accepted'>,
): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = connect({ port, host });
    const deadline = performance.now() + timeoutMs;
    const finish = (why: string | undefined) => {
      clearTimeout(timer);
      socket.destroy();
      resolve(why);
    };
    const checkAccepted = async (): Promise<void> => {
      if (!isForwarded || (await context.accepted(port, socket.localPort ?? 0))) finish(undefined);
      else if (performance.now() >= deadline) finish(timeoutText(timeoutMs));
      else if (!socket.destroyed) timer = setTimeout(checkAccepted, STAY_OPEN_MS);
    };
    let timer = setTimeout(() => finish(timeoutText(timeoutMs)), timeoutMs);
    socket.once('connect', () => {
      clearTimeout(timer);
      timer = setTimeout(checkAccepted, STAY_OPEN_MS);
    });
    socket.once('data', () => finish(undefined));
    socket.once('error', (error: NodeJS.ErrnoException) => finish(error.code ?? error.message));
    socket.once('close', () => finish('closed at once'));
    socket.once('end', () => finish('closed at once'));
  });
}

/** Returns why a URL does not answer like a healthy guest, if it does not. */
async function httpProblem(url: string, timeoutMs: number): Promise<string | undefined> {
  try {
    const response = await fetch(url, { redirect: 'manual', signal: AbortSignal.timeout(timeoutMs) });
    await response.body?.cancel();
    return response.status >= 200 && response.status < 400 ? undefined : `answered ${response.status}`;
  } catch (error) {
    if (error instanceof Error && error.name === 'TimeoutError') return timeoutText(timeoutMs);
    const cause = error instanceof Error ? error.cause : undefined;
    const code = cause instanceof Error ? (errorCode(cause) ?? cause.message) : undefined;
    return code === undefined || code === '' ? 'no answer' : code;
  }
}

/** The environment of a command: facts about the VM and, of the daemon's own variables, only PATH. */
export function commandEnvironment(vm: DriverVm): NodeJS.ProcessEnv {
  const { source } = vm.spec;
  const { cid, macs, interfaceNames } = vm.allocation;
  const ports: Record<string, string> = {};
  if (source.kind === 'inline') {
    source.forwards.forEach(({ protocol, guestPort, hostPort: asked }, index) => {
      const port = vm.allocation.hostPorts[index] ?? asked;
      if (port !== undefined) ports[`N3X_VM_PORT_${protocol.toUpperCase()}_${guestPort}`] = String(port);
    });
  }
  return {
    PATH: commandPath(),
    N3X_VM_NAME: vm.name,
    N3X_VM_UID: vm.uid,
    N3X_VM_CID: String(cid),
    N3X_VM_MACS: macs.join(' '),
    N3X_VM_INTERFACES: interfaceNames.join(' '),
    N3X_VM_ADDRESSES: reachableAddresses(vm).join(' '),
    ...ports,
  };
}

async function runCommandProbe(
  argv: readonly string[],
  vm: DriverVm,
  context: ProbeContext,
  timeoutMs: number,
): Promise<Answer> {
  const [program = '', ...rest] = argv;
  const result = await context.run([program, ...rest], commandEnvironment(vm), timeoutMs);
  if (result.spawnError !== undefined) return no(`command ${program}: cannot run it: ${result.spawnError}`);
  if (result.timedOut) return no(`command ${program}: ${timeoutText(timeoutMs)}`);
  if (result.code === 0) return OK;
  const exitText = result.code === null ? `ended by ${result.signal ?? 'a signal'}` : `exit code ${result.code}`;
  const line = lastLine(result.stderr) ?? lastLine(result.stdout);
  return no(`command ${program}: ${exitText}${line === undefined ? '' : `: ${line}`}`);
}

function lastLine(text: string): string | undefined {
  return text
    .split('\n')
    .map((line) => line.trim())
    .findLast((line) => line !== '');
}
