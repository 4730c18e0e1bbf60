/**
 * `vm screen --listen`: relays a VM's VNC console to local viewers. The console has no password, so it is served on a
 * Unix socket that only the user can open, and never on a TCP port.
 */
import { once } from 'node:events';
import { createServer, type Server, type Socket } from 'node:net';
import { resolve } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { codeOf } from '../../sdk/client/dialer.ts';
import { throwIfRevoked } from '../../sdk/client/revocation.ts';
import { splice } from '../../sdk/client/splice.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { CONSOLE_OTHERS_HEADER, SCREEN_UPGRADE } from '../../sdk/operations/operations.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { untilStopped } from '../../verbs/until-stopped.ts';
import { isFatal } from '../guest/guest-ports.ts';

const VIEWERS_MAX = 16;
/**
 * Maximum length of a socket path on macOS. Linux allows 107, and some versions of Node silently truncate a longer
 * path.
 */
const PATH_BYTES_MAX = 103;
const OWNER_ONLY_UMASK = 0o177;

async function listen(server: Server, path: string): Promise<void> {
  if (Buffer.byteLength(path) > PATH_BYTES_MAX) {
    throw new UsageError(`--listen: ${path} is too long for a socket: use at most ${PATH_BYTES_MAX} bytes`);
  }
  const previousUmask = process.umask(OWNER_ONLY_UMASK);
  try {
    await once(server.listen(path), 'listening');
  } catch (error) {
    const code = codeOf(error);
    if (code === 'EADDRINUSE') throw new UsageError(`--listen: ${path} exists: remove it, or choose another path`);
    throw new UsageError(`--listen: cannot create ${path} (${code}): choose a directory that you can write to`);
  } finally {
    process.umask(previousUmask);
  }
}

/** Connects one viewer to the VM's VNC console, until either side closes. */
async function serve(context: Context, name: string, viewer: Socket): Promise<void> {
  const gone = new AbortController();
  const { signal } = gone;
  viewer.on('error', () => viewer.destroy()).once('close', () => gone.abort());
  try {
    const options = { params: { name }, signal };
    const { stream, headers } = await context.client.upgrade('openVmScreen', SCREEN_UPGRADE, options);
    const others = headers[CONSOLE_OTHERS_HEADER];
    if (others !== undefined) context.tell(`you share this VNC console with: ${printable(String(others))}`);
    splice(viewer, stream);
  } catch (error) {
    if (signal.aborted) return;
    viewer.destroy();
    throw error;
  }
  if (!signal.aborted) await once(signal, 'abort');
}

/** Listens until the user interrupts or loses the permission, or a viewer finds the VM deleted. Then removes the socket. */
export async function serveViewers(context: Context, name: string, pathArg: string): Promise<void> {
  // Refuse anything that looks like `PORT` or `HOST:PORT`.
  if (/^([^/]*:)?\d*$/.test(pathArg)) {
    throw new UsageError(
      '--listen takes a path like vnc.sock, and no port: everyone on this computer could use a port',
    );
  }
  const path = resolve(context.terminal.cwd, pathArg);
  const failed = Promise.withResolvers<unknown>();
  const viewers = new Set<Socket>();
  const report = (error: unknown): void => {
    if (isFatal(error)) failed.resolve(error);
    else context.note(`note: a viewer got no VNC console: ${printable(describeError(error))}`);
  };
  const server = createServer((viewer) => {
    viewers.add(viewer.once('close', () => viewers.delete(viewer)));
    serve(context, name, viewer)
      // n3xd may have closed the connection because the user has lost the permission.
      .then(() => (server.listening ? throwIfRevoked(context.client, { action: 'vm.console', name }) : undefined))
      .catch(report);
  });
  server.maxConnections = VIEWERS_MAX;
  try {
    await untilStopped(context.terminal, async () => {
      await listen(server, path);
      server.on('error', report);
      await context.showItem({ vm: name, path }, () => `${path}\n`);
      context.tell('open this socket in your VNC viewer. Ctrl-C removes it');
      throw await failed.promise;
    });
  } finally {
    server.close();
    for (const viewer of viewers) viewer.destroy();
  }
}
