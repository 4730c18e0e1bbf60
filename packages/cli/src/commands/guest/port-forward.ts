/** `vm port-forward`. n3xctl holds the local ports itself, so they stay open while the VM restarts or moves. */
import { once } from 'node:events';
import { createServer, isIP, type Server, type Socket } from 'node:net';
import type { VmView } from '@n3x/core/api/schemas';
import { describeError, ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { codeOf } from '../../sdk/client/dialer.ts';
import { splice } from '../../sdk/client/splice.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parsePort } from '../../sdk/requests/network.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { throwIfForbidden } from '../../verbs/permission.ts';
import { untilStopped } from '../../verbs/until-stopped.ts';
import { GuestPorts, isFatal } from './guest-ports.ts';
import { type LoginOptions, runningVm } from './login.ts';

export interface PortForwardOptions extends LoginOptions {
  readonly address: string;
  readonly via: 'auto' | 'ssh' | 'network';
}

/** Maximum number of open connections of one local port. */
const CONNECTIONS_MAX = 1024;
/** Time in ms in which the same note is not repeated. */
const REPEAT_MS = 10_000;

interface Forward {
  /** 0 means any free port. */
  readonly localPort: number;
  readonly guestPort: number;
}

function parseForwards(texts: readonly string[]): Forward[] {
  const taken = new Set<number>();
  return texts.map((text) => {
    const [, local, guest] = /^(?:(\d*):)?(\d+)$/.exec(text) ?? [];
    if (guest === undefined) throw new UsageError(`"${text}" is not [LOCAL:]PORT of TCP, for example 8080:80`);
    const guestPort = parsePort('port', guest);
    const localPort = local === '' || local === '0' ? 0 : parsePort('local port', local ?? guest);
    if (localPort !== 0 && taken.has(localPort)) throw new UsageError(`local port ${localPort} is named twice`);
    taken.add(localPort);
    return { localPort, guestPort };
  });
}

/** Listens, and returns the port. */
async function listen(server: Server, address: string, { localPort, guestPort }: Forward): Promise<number> {
  try {
    await once(server.listen(localPort, address), 'listening');
  } catch (error) {
    const code = codeOf(error);
    const advice = `name another one as LOCAL:${guestPort}, or any free one as :${guestPort}`;
    if (code === 'EADDRINUSE') throw new N3xError(ERROR_CODES.conflict, `local port ${localPort} is in use: ${advice}`);
    if (code === 'EACCES') throw new UsageError(`only root may listen on port ${localPort}: ${advice}`);
    throw code === 'EADDRNOTAVAIL' ? new UsageError(`--address: this computer has no address ${address}`) : error;
  }
  const bound = server.address();
  return typeof bound === 'object' && bound !== null ? bound.port : localPort;
}

/** Logs in if that is wanted and possible. Returns the transport. */
async function chooseTransport(
  context: Context,
  vm: VmView,
  ports: GuestPorts,
  { via, identity }: PortForwardOptions,
): Promise<'ssh' | 'network'> {
  if (via === 'network') return via;
  const { source } = vm.spec;
  const requiresSsh = via === 'ssh' || identity !== undefined;
  let why = `vm ${vm.name} has no ssh login`;
  try {
    if (requiresSsh || source.kind !== 'inline' || source.sshKeys !== undefined) {
      await ports.logIn(vm);
      return 'ssh';
    }
  } catch (error) {
    if (requiresSsh || isFatal(error) || context.terminal.interrupted.aborted) throw error;
    why = describeError(error).replace(/\.$/, '');
  }
  context.tell(`${why}. So the service must listen on the guest's network, and its firewall must allow the port`);
  return 'network';
}

/**
 * Returns a function that prints a note, unless it printed the same one recently. Many connections may fail for the
 * same reason.
 */
function throttledNotes(context: Context): (text: string) => void {
  const recent = new Set<string>();
  return (text) => {
    if (recent.has(text)) return;
    recent.add(text);
    setTimeout(() => recent.delete(text), REPEAT_MS).unref();
    context.note(`note: ${printable(text)}`);
  };
}

/** `vm port-forward NAME [LOCAL:]PORT...` */
export async function portForward(
  context: Context,
  [name = '', ...texts]: readonly string[],
  options: PortForwardOptions,
): Promise<void> {
  const wanted = parseForwards(texts);
  const address = options.address === 'localhost' ? '127.0.0.1' : options.address;
  if (isIP(address) === 0) throw new UsageError(`--address: "${address}" is not an IP address, such as ::1 or 0.0.0.0`);
  const vm = await runningVm(context, name);
  await throwIfForbidden(context, { action: 'vm.tunnel', name });
  const note = throttledNotes(context);
  const ports = new GuestPorts(context, name, {
    ...options,
    ports: wanted.map(({ guestPort }) => guestPort),
    onRefused: (why) =>
      note(`the guest's localhost did not accept the connection (${why}): start the service, or try --via network`),
  });
  // The ports listen before the transport is chosen. Early connections wait for this.
  const transportChosen = Promise.withResolvers<void>();
  // Resolves with an error that ends the command.
  const fatalError = Promise.withResolvers<unknown>();
  const servers: Server[] = [];
  const sockets = new Set<Socket>();
  const serve = async (socket: Socket, port: number): Promise<void> => {
    sockets.add(socket.on('error', () => socket.destroy()).once('close', () => sockets.delete(socket)));
    const stillWanted = (why: unknown): boolean => {
      if (!socket.destroyed) note(`connections are waiting: ${describeError(why)}`);
      return !socket.destroyed;
    };
    try {
      await transportChosen.promise;
      splice(socket, await ports.connect(port, stillWanted));
    } catch (error) {
      if (isFatal(error)) fatalError.resolve(error);
      else if (!socket.destroyed) note(`a connection failed: ${describeError(error)}`);
      socket.destroy();
    }
  };
  try {
    const forwards: Forward[] = [];
    for (const one of wanted) {
      const server = createServer(
        { allowHalfOpen: true, noDelay: true },
        (socket) => void serve(socket, one.guestPort),
      );
      server.maxConnections = CONNECTIONS_MAX;
      servers.push(server);
      forwards.push({ ...one, localPort: await listen(server, address, one) });
      server.on('error', (error) => note(`a connection failed: ${describeError(error)}`));
    }
    const via = await chooseTransport(context, vm, ports, options);
    transportChosen.resolve();
    if (!/^(127\.|::1$)/.test(address)) context.warn([`everyone who reaches ${address} can use these ports`]);
    const line = ({ localPort, guestPort }: Forward): string => {
      const local = `${isIP(address) === 6 ? `[${address}]` : address}:${localPort}`;
      return context.quiet ? `${local}\n` : `forwarding ${local} to port ${guestPort} of vm ${name}, via ${via}\n`;
    };
    await untilStopped(context.terminal, async () => {
      await context.showItem({ vm: name, address, via, forwards }, () => forwards.map(line).join(''));
      throw await fatalError.promise;
    });
  } finally {
    for (const server of servers) server.close();
    for (const socket of sockets) socket.destroy();
    ports.close();
  }
}
