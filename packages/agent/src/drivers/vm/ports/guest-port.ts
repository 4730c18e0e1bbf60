/**
 * Connects a host to a port of its guest. Tries these routes in order: a vsock (for ssh only), a forwarded port, the
 * guest's address, QEMU's user network.
 */

import { BlockList, connect, isIPv6, type Socket } from 'node:net';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { Duplex } from 'node:stream';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { forwardsItself } from '@n3x/core/model/vm/vm';
import type { DriverVm } from '@n3x/core/ports/driver';
import { execPiped } from '../../../base/exec.ts';
import { exists } from '../../../base/files.ts';
import { connectOwned, type ProcessSocket } from '../../../base/owned-socket.ts';
import type { RunnerFacts } from '../../microvm/runner.ts';
import { reachableAddresses } from '../probes/probe.ts';
import { connectThroughQemu, findQemuAccess } from './qemu-forward.ts';

/** The port on which sshd listens, on AF_VSOCK too (systemd-ssh-generator(8)). */
const SSH_PORT = 22;
/** Time limit in ms for each route. */
const ROUTE_MS = 3_000;
/** Exists if the kernel can connect to guests. Without it, a vsock would lead to the hypervisor of this host. */
const VHOST_VSOCK = '/sys/class/misc/vhost-vsock';
/**
 * Hypervisors that offer the vsocks of their guest as a Unix socket, each with the name of that socket (microvm.nix
 * lib/runners).
 */
const VSOCK_SOCKET: Readonly<Record<string, string>> = {
  'cloud-hypervisor': 'notify.vsock',
  firecracker: 'notify.vsock',
};

/** Facts about a VM that runs on this host. */
export interface GuestPortContext {
  readonly vm: Pick<DriverVm, 'name' | 'spec' | 'allocation' | 'seenAddresses'>;
  /** Its state directory, which is also the working directory of its hypervisor. */
  readonly directory: string;
  readonly pid: number;
  readonly runner: RunnerFacts;
  /** The addresses that its own flake gives it. */
  readonly staticAddresses?: readonly string[] | undefined;
  /** Where the kernel shows its vsock device. */
  readonly vhostVsock?: string;
}

/**
 * A timeout: the guest has neither accepted nor refused the connection. A busy guest may still accept a later attempt.
 */
class Silence extends Error {
  constructor() {
    super(`no answer within ${ROUTE_MS / 1000} s`);
  }
}

/** Opens a connection to a TCP port of the guest. Rejects with `N3X_UNREACHABLE`, which says why each route failed. */
export async function openGuestPort(context: GuestPortContext, port: number): Promise<Duplex> {
  const failures: string[] = [];
  let silent = false;
  for (const [routeName, open] of routesTo(context, port)) {
    try {
      return await open();
    } catch (error) {
      silent ||= error instanceof Silence;
      failures.push(`${routeName}: ${describeError(error)}`);
    }
  }
  const { name } = context.vm;
  const { vsockCid, hypervisor } = context.runner;
  // Tells the client that a vsock would help. stratovirt is excepted.
  const lacksVsock = vsockCid === undefined && hypervisor !== 'stratovirt';
  const why = failures.join('; ') || 'its host knows no address of the guest';
  throw new N3xError('N3X_UNREACHABLE', `port ${port} of VM ${name} cannot be reached: ${why}`, {
    details: { name, port, ways: failures, ...(lacksVsock && { lacksVsock }), ...(silent && { silent }) },
  });
}

type Route = readonly [name: string, open: () => Promise<Duplex>];

/** Yields the routes that may lead to a port of the guest, in the order in which to try them. */
function* routesTo(context: GuestPortContext, port: number): Generator<Route> {
  const { vm, directory, pid, runner } = context;
  const { hypervisor = '', vsockCid } = runner;
  const vsockSocket = VSOCK_SOCKET[hypervisor];
  if (port === SSH_PORT && vsockCid !== undefined) {
    yield vsockSocket === undefined
      ? ['vsock', () => throughKernel(vsockCid, port, context.vhostVsock ?? VHOST_VSOCK)]
      : ['vsock', () => throughVsockSocket({ path: join(directory, vsockSocket), pid }, port)];
  }
  const { source } = vm.spec;
  // Only a port that the hypervisor forwards is tried, not one that the host's firewall does.
  if (source.kind === 'inline' && forwardsItself(source)) {
    const at = source.forwards.findIndex(({ protocol, guestPort }) => protocol === 'tcp' && guestPort === port);
    const forwarded = vm.allocation.hostPorts[at];
    if (forwarded !== undefined) yield ['forwarded port', () => dial({ host: '127.0.0.1', port: forwarded })];
  }
  const ofFlake = context.staticAddresses?.filter((address) => !isHostAddress(address)) ?? [];
  for (const host of new Set([...reachableAddresses(vm), ...ofFlake])) yield [host, () => dial({ host, port })];
  if (hypervisor === 'qemu' || hypervisor === '') {
    yield [
      'user network',
      async () => {
        const access = await findQemuAccess(pid);
        if (typeof access === 'string') throw new Error(access);
        return await connectThroughQemu(access, port);
      },
    ];
  }
}

/**
 * Whether an address belongs to this host. A guest may use such an address on an internal bridge, but a connection to
 * it would reach the host.
 */
function isHostAddress(address: string): boolean {
  const familyOf = (one: string) => (isIPv6(one) ? 'ipv6' : 'ipv4');
  const own = new BlockList();
  for (const entry of Object.values(networkInterfaces()).flatMap((entries) => entries ?? [])) {
    own.addAddress(entry.address, familyOf(entry.address));
  }
  return own.check(address, familyOf(address));
}

/** Connects a socket within the time limit. */
function dial(target: { readonly host: string; readonly port: number }): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect(target);
    const timer = setTimeout(() => socket.destroy(new Silence()), ROUTE_MS);
    const failed = (error: NodeJS.ErrnoException) => {
      clearTimeout(timer);
      reject(error);
    };
    socket.once('error', failed);
    socket.once('connect', () => {
      clearTimeout(timer);
      socket.removeListener('error', failed);
      // After this, an error simply ends the stream.
      socket.on('error', () => socket.destroy());
      resolve(socket);
    });
  });
}

/**
 * Connects through the Unix socket by which cloud-hypervisor and firecracker offer the guest's vsocks. The client
 * writes `CONNECT` and the port. The answer is `OK` and the port of the host's end; if no process listens in the guest,
 * the socket closes (firecracker's docs/vsock.md).
 */
async function throughVsockSocket(muxer: ProcessSocket, port: number): Promise<Duplex> {
  const socket = await connectOwned(muxer);
  socket.write(`CONNECT ${port}\n`);
  const line = await firstLine(socket);
  if (/^OK \d+$/.test(line)) return socket;
  socket.destroy();
  throw new Error(line === '' ? 'nothing listens on it in the guest' : `the hypervisor answered "${line}"`);
}

/** Reads up to the first newline and not a byte further. If the stream ends first, returns the unfinished line. */
function firstLine(stream: Socket): Promise<string> {
  return new Promise((resolve) => {
    let text = '';
    const timer = setTimeout(() => stream.destroy(), ROUTE_MS);
    const finish = () => {
      clearTimeout(timer);
      stream.removeListener('readable', read);
      stream.removeListener('close', finish);
      stream.removeListener('end', finish);
      stream.removeListener('error', finish);
      resolve(text);
    };
    const read = () => {
      for (let byte: Buffer | null = stream.read(1); byte !== null; byte = stream.read(1)) {
        if (byte[0] === 0x0a) return finish();
        text += byte.toString('latin1');
      }
    };
    if (stream.destroyed) return finish();
    stream.on('readable', read);
    stream.once('close', finish);
    stream.once('end', finish);
    stream.once('error', finish);
  });
}

/** The other hypervisors use the kernel's vsocks. Node does not support them, so socat makes the connection. */
async function throughKernel(cid: number, port: number, device: string): Promise<Duplex> {
  if (!(await exists(device))) throw new Error('this host has no vhost-vsock device');
  const child = execPiped(['socat', '-d', '-d', 'STDIO', `VSOCK-CONNECT:${cid}:${port}`]);
  // Node takes a pair of its own streams, which its types lack.
  const stream = Duplex.from({ readable: child.stdout, writable: child.stdin } as never);
  // An error simply ends the stream.
  stream.on('error', () => stream.destroy());
  stream.once('close', () => child.kill());
  return await new Promise((resolve, reject) => {
    let stderrText = '';
    const fail = (why: string | Silence) => {
      clearTimeout(timer);
      stream.destroy();
      reject(typeof why === 'string' ? new Error(why) : why);
    };
    const timer = setTimeout(() => fail(new Silence()), ROUTE_MS);
    child.once('error', (error: NodeJS.ErrnoException) =>
      fail(error.code === 'ENOENT' ? 'socat is not in the PATH of n3xd' : describeError(error)),
    );
    // Wait for `close`, because `exit` may come before the last output on standard error. socat marks errors with an
    // `E`.
    child.once('close', () => fail(/ E (.*)/.exec(stderrText)?.[1] ?? 'socat ended'));
    child.stderr.on('data', (chunk: Buffer) => {
      if (stderrText.length < 4096) stderrText += chunk.toString();
      // socat prints this last, right before it carries bytes.
      if (!stderrText.includes('starting data transfer loop')) return;
      clearTimeout(timer);
      resolve(stream);
    });
  });
}
