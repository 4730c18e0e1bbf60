/**
 * One run of `ssh HOST n3xctl api dial --multiplex`. After a greeting, its standard streams speak HTTP/2. Each CONNECT
 * stream (RFC 9113, 8.5) is a connection to the socket of that host.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { type ClientHttp2Session, connect } from 'node:http2';
import { Duplex, type Readable, type Writable } from 'node:stream';
import { ConnectionError } from '../errors/connection-error.ts';
import { codeOf } from './dialer.ts';

/** The first line from `api dial --multiplex`. Login scripts may print other text before it. */
export const GREETING = 'n3x-dial 1\n';
/** Header of a refused stream: the reason, percent-encoded. */
export const PROBLEM_HEADER = 'n3x-problem';
/** The HTTP/2 flow-control window in each direction. The default of 64 KiB would make a distant host slow. */
export const WINDOW_BYTES = 2 * 1024 * 1024;
/** Number of characters kept from the end of ssh's stderr. */
const STDERR_LENGTH_MAX = 2_000;
/** Exit code of the host's n3xctl for a verb that it does not know. */
const EXIT_WRONG_USAGE = 2;
/** Exit code of a shell for an unknown command. */
const EXIT_NOT_FOUND = 127;

/** The target of ssh, and how to run it. */
export interface SshOptions {
  /** `ssh://[USER@]HOST[:PORT][/SOCKET]`, already checked. */
  readonly url: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Whether ssh may ask for a password or about a host key. */
  readonly mayAsk: boolean;
}

function sshArguments({ url, mayAsk }: SshOptions): string[] {
  const { username, hostname, port, pathname } = new URL(url);
  const settings = ['ClearAllForwardings=yes', 'RemoteCommand=none', 'ConnectTimeout=10', 'ServerAliveInterval=15'];
  return [
    // No terminal, no forwarding of the ssh agent, and no X11.
    '-T',
    '-a',
    '-x',
    ...[...settings, ...(mayAsk ? [] : ['BatchMode=yes'])].flatMap((setting) => ['-o', setting]),
    ...(username === '' ? [] : ['-l', username]),
    ...(port === '' ? [] : ['-p', port]),
    ...['--', hostname.replace(/^\[(.*)\]$/, '$1'), 'n3xctl', 'api', 'dial', '--multiplex'],
    ...(pathname === '' ? [] : ['--socket', pathname]),
  ];
}

/**
 * Joins two pipes into one connection for HTTP/2. Writes complete at once: Node does not read during a write, so two
 * busy ends would deadlock. The flow-control windows limit what can queue up.
 */
export function joinPipes(input: Readable, output: Writable): Duplex {
  const pipes = new Duplex({
    read: () => void input.resume(),
    write: (chunk, _encoding, done) => {
      output.write(chunk);
      done();
    },
  });
  input.on('data', (chunk) => pipes.push(chunk) || input.pause());
  return pipes;
}

/** Wraps an HTTP/2 stream as a socket that closes when the other side has ended. */
function asSocket(stream: Duplex): Duplex {
  const socket = new Duplex({
    allowHalfOpen: false,
    read: () => void stream.resume(),
    write: (chunk: Buffer, _encoding, done) => void stream.write(chunk, done),
    final: (done) => {
      stream.end();
      done();
    },
    destroy: (error, done) => {
      stream.destroy();
      done(error);
    },
  });
  stream.on('data', (chunk) => socket.push(chunk) || stream.pause());
  stream.once('end', () => socket.push(null)).once('close', () => stream.readableEnded || socket.destroy());
  return socket.on('error', () => socket.destroy());
}

/** A running ssh. */
export class SshSession {
  readonly #url: string;
  readonly #child: ChildProcessWithoutNullStreams;
  /** Resolves with the HTTP/2 session after the greeting, or with the error if ssh ends before it. */
  readonly #started = Promise.withResolvers<ClientHttp2Session | ConnectionError>();
  #session: ClientHttp2Session | undefined;
  #stderr = '';
  #hasEnded = false;

  constructor(options: SshOptions) {
    this.#url = options.url;
    const child = spawn('ssh', sshArguments(options), { env: { ...options.env } });
    this.#child = child;
    child.stdin.on('error', () => child.stdin.destroy());
    child.stderr.on('data', (chunk) => {
      this.#stderr = (this.#stderr + String(chunk)).slice(-STDERR_LENGTH_MAX);
    });
    child.on('error', (error) => {
      this.#closeWithError(
        this.#failure(codeOf(error) === 'ENOENT' ? 'ssh not found: install OpenSSH' : error.message),
      );
    });
    child.once('close', (code) => this.#closeWithError(this.#exitError(code)));
    let recentOutput = Buffer.alloc(0);
    const scanForGreeting = (chunk: Buffer): void => {
      recentOutput = Buffer.concat([recentOutput.subarray(-GREETING.length), chunk]);
      const at = recentOutput.indexOf(GREETING);
      if (at < 0) return;
      child.stdout.removeListener('data', scanForGreeting).pause();
      child.stdout.unshift(recentOutput.subarray(at + GREETING.length));
      this.#startHttp2();
    };
    child.stdout.on('data', scanForGreeting);
  }

  /** Whether further connections need a new session. */
  get isClosed(): boolean {
    return this.#hasEnded;
  }

  #startHttp2(): void {
    const pipes = joinPipes(this.#child.stdout, this.#child.stdin);
    const settings = { initialWindowSize: WINDOW_BYTES };
    const session = connect('http://n3xd', { createConnection: () => pipes, settings });
    session.once('connect', () => session.destroyed || session.setLocalWindowSize(WINDOW_BYTES));
    session.on('error', () => this.close()).once('close', () => this.close());
    this.#session = session;
    this.#started.resolve(session);
  }

  #closeWithError(why: ConnectionError): void {
    this.#started.resolve(why);
    this.close();
  }

  #failure(reason: string, hint?: string): ConnectionError {
    const message = `cannot reach n3xd at ${this.#url}: ${reason.replaceAll(/\p{Cc}+/gu, ' ')}`;
    return new ConnectionError(message, { connected: false, ...(hint === undefined ? {} : { hint }) });
  }

  #exitError(code: number | null): ConnectionError {
    if (code === EXIT_NOT_FOUND) return this.#failure('the host has no n3xctl in the PATH of this user');
    const lines = this.#stderr.split(/[\r\n]+/).filter((line) => line !== '' && !line.startsWith('hint: '));
    if (code === EXIT_WRONG_USAGE) {
      return this.#failure(`the settings of the host's n3xctl are wrong: ${lines.at(-1)}`);
    }
    const login = this.#url.split('/', 3).join('/');
    return this.#failure(lines.at(-1) ?? 'ssh ended without an answer', `try: ssh ${login} n3xctl version`);
  }

  /** Opens a connection to the socket. Rejects with `ConnectionError`. */
  async open(signal: AbortSignal): Promise<Duplex> {
    const timedOut = Promise.withResolvers<ConnectionError>();
    const giveUp = () => timedOut.resolve(this.#failure('no connection in time', '--timeout gives ssh more time'));
    signal.addEventListener('abort', giveUp);
    if (signal.aborted) giveUp();
    try {
      const session = await Promise.race([timedOut.promise, this.#started.promise]);
      if (session instanceof ConnectionError) throw session;
      if (session.destroyed || session.closed) throw this.#failure('ssh has ended');
      const stream = session.request({ ':method': 'CONNECT', ':authority': 'n3xd' });
      stream.on('error', () => stream.destroy());
      const answered = new Promise<ConnectionError | undefined>((resolve) => {
        stream.once('close', () => resolve(this.#failure('ssh has ended')));
        stream.once('response', ({ [PROBLEM_HEADER]: problem }) => {
          resolve(problem === undefined ? undefined : this.#failure(decodeURIComponent(String(problem))));
        });
      });
      const failure = await Promise.race([timedOut.promise, answered]);
      if (failure === undefined) return asSocket(stream);
      stream.destroy();
      throw failure;
    } finally {
      signal.removeEventListener('abort', giveUp);
    }
  }

  /** Ends ssh and all its connections. May be called again. */
  close(): void {
    this.#hasEnded = true;
    this.#session?.destroy();
    this.#child.kill();
    // A shared master connection of ssh may keep the pipes open.
    for (const pipe of [this.#child.stdin, this.#child.stdout, this.#child.stderr]) pipe.destroy();
  }
}
