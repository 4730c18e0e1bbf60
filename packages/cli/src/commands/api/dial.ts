/** `api dial`: the host's end of an ssh:// context. `sdk/client/ssh-session.ts` describes the protocol. */
import { createServer, type ServerHttp2Stream } from 'node:http2';
import type { Duplex } from 'node:stream';
import { LOCAL_PLACES } from '../../contexts/target.ts';
import type { Context } from '../../invocation/context.ts';
import { discoverSockets } from '../../sdk/client/discovery.ts';
import { SocketDialer } from '../../sdk/client/socket-dialer.ts';
import { GREETING, joinPipes, PROBLEM_HEADER, WINDOW_BYTES } from '../../sdk/client/ssh-session.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import type { Terminal } from '../../terminal/terminal.ts';

const CONNECT_MS = 10_000;
const STREAMS_MAX = 256;

/**
 * Tries each local socket in turn, and returns the first connection or the error for the user. `messagePrefix` replaces the
 * beginning of the error message.
 */
async function connectLocally(dialer: SocketDialer, messagePrefix?: string): Promise<Duplex | ConnectionError> {
  for (let tried = 1; ; tried++) {
    try {
      return (await dialer.connect(AbortSignal.timeout(CONNECT_MS))).stream;
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error;
      if (tried >= dialer.count) return dialer.unreached(error, messagePrefix);
      dialer.moveOn();
    }
  }
}

/** Pipes an HTTP/2 stream to a new connection with the local socket. Responds with 502 if there is no connection. */
async function proxyStream(dialer: SocketDialer, stream: ServerHttp2Stream): Promise<void> {
  stream.on('error', () => stream.destroy());
  // Use an empty prefix: the n3xctl at the other end adds the beginning of the error message.
  const socket = await connectLocally(dialer, '');
  const isGone = stream.destroyed || stream.closed;
  if (socket instanceof ConnectionError) {
    const problem = encodeURIComponent(`${socket.message}; ${socket.hint}`);
    if (!isGone) stream.respond({ ':status': 502, [PROBLEM_HEADER]: problem }, { endStream: true });
  } else if (isGone) socket.destroy();
  else {
    stream.respond({ ':status': 200 });
    stream.once('close', () => socket.destroy()).once('aborted', () => socket.destroy());
    socket.once('close', () => stream.unpipe(socket).resume().end());
    stream.pipe(socket).pipe(stream);
  }
}

/** Serves HTTP/2 on standard input and output, with one socket connection per stream, until the session ends. */
function multiplex(dialer: SocketDialer, { stdin, stdout }: Terminal): Promise<void> {
  return new Promise((resolve, reject) => {
    const server = createServer({ settings: { initialWindowSize: WINDOW_BYTES, maxConcurrentStreams: STREAMS_MAX } });
    server.on('stream', (stream: ServerHttp2Stream) => void proxyStream(dialer, stream).catch(reject));
    server.once('session', (session) => {
      session.setLocalWindowSize(WINDOW_BYTES);
      session.once('close', resolve);
      stdin.once('end', () => session.destroy());
    });
    stdout.write(GREETING);
    server.emit('connection', joinPipes(stdin, stdout));
  });
}

/**
 * Connects standard input and output to n3xd. It uses only local sockets, so that a context on the host cannot lead the
 * caller to another cluster.
 */
export async function dial(
  { terminal, options }: Context,
  _args: readonly string[],
  flags: { readonly multiplex?: true },
): Promise<void> {
  const { stdin, stdout, env, cwd } = terminal;
  if (options.context !== undefined) throw new UsageError('api dial works only on a host: leave out --context');
  const dialer = new SocketDialer(
    discoverSockets({ socket: options.socket, environment: env.N3X_SOCKET, cwd, ...LOCAL_PLACES }),
  );
  if (flags.multiplex === true) await multiplex(dialer, terminal);
  else {
    const socket = await connectLocally(dialer);
    if (socket instanceof ConnectionError) throw socket;
    stdin.pipe(socket).pipe(stdout, { end: false });
    await new Promise((resolve) => socket.once('close', resolve));
  }
  stdin.destroy();
}
