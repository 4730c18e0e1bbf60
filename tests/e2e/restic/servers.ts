/** Real servers on loopback. Each serves one folder, so that a test can look at its files, and change them. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { testPort } from '@n3x/agent/transport/test-port';
import type { TargetSettings } from '@n3x/core/model/backup/backup-target';
import { outputOf, run, until } from '../cluster.ts';
import { serverProgram } from './programs.ts';

/** The password of every server. A URL must encode it. */
export const SECRET = `p/${randomBytes(8).toString('hex')}`;

/** The kinds of targets. */
export type Kind = 'directory' | 'sftp' | 'rest' | 's3';

/** A test that cleans up. */
export interface Teardown {
  teardown(work: () => Promise<void>): void;
}

/** A running server. */
export interface Server {
  readonly kind: Kind;
  readonly port: number;
  /** For other files of the test. It is deleted with the server. */
  readonly directory: string;
  /** The folder of a repository. */
  pathOf(name: string): string;
  settingsFor(name: string, port?: number): Omit<TargetSettings, 'keyFile'>;
  stop(): Promise<void>;
}

async function sshd(directory: string, port: number): Promise<string[]> {
  const file = (name: string): string => join(directory, name);
  for (const name of ['ssh', 'host'])
    await outputOf('ssh-keygen', run('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', file(name)]));
  await writeFile(file('known'), `[127.0.0.1]:${port} ${await readFile(file('host.pub'), 'utf8')}`);
  await writeFile(file('banner'), 'Warning: permission denied to strangers. A lost key does not exist for us.\n');
  const options = [
    ...[`ListenAddress=127.0.0.1:${port}`, `AuthorizedKeysFile=${file('ssh.pub')}`, `Banner=${file('banner')}`],
    ...['AuthenticationMethods=publickey', 'StrictModes=no', 'PidFile=none', 'KexAlgorithms=curve25519-sha256'],
    ...['Subsystem=sftp internal-sftp', 'ForceCommand=internal-sftp', 'DisableForwarding=yes'],
  ];
  // As root, sshd needs an account and a folder of its own in the system.
  const plain = userInfo().uid === 0 ? ['unshare', '--map-user=nobody'] : [];
  return [
    ...plain,
    serverProgram('sshd'),
    '-D',
    '-e',
    '-f',
    '/dev/null',
    '-h',
    file('host'),
    ...options.map((one) => `-o${one}`),
  ];
}

function rclone(kind: 'rest' | 's3', served: string, port: number): string[] {
  const own =
    kind === 's3'
      ? ['s3', '--auth-key', `someone,${SECRET}`, '--dir-cache-time', '20ms']
      : ['restic', '--user', 'me', '--pass', SECRET, '--cache-objects=false'];
  return [serverProgram('rclone'), 'serve', ...own, '--addr', `127.0.0.1:${port}`, '--config', '/dev/null', served];
}

function listens(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => resolve(socket.destroy().destroyed));
    socket.on('error', () => resolve(false));
  });
}

/** Starts a program, and returns what stops it. */
async function serve([program = '', ...args]: readonly string[], port: number): Promise<() => Promise<void>> {
  const child = spawn(program, args, { stdio: ['ignore', 'ignore', 'pipe'] });
  const ended = once(child, 'exit');
  let said = '';
  child.stderr.on('data', (chunk) => {
    said = `${said}${chunk}`.slice(-2000);
  });
  await until(`${program} listens`, 60_000, async () => child.exitCode !== null || (await listens(port)));
  if (child.exitCode !== null) throw new Error(`${program} has ended: ${said}`);
  return async () => {
    child.kill('SIGKILL');
    await ended;
  };
}

/** Starts a server, which ends with the test. `more` are further flags for rclone. */
export async function startServer(t: Teardown, kind: Kind, more: readonly string[] = []): Promise<Server> {
  const directory = await mkdtemp(join(tmpdir(), 'n3x-restic-'));
  const port = await testPort();
  // Paths of repositories may have spaces.
  const served = join(directory, 'all served');
  const credentialsFile = join(directory, 'login');
  await mkdir(join(served, 'bucket'), { recursive: true });
  await writeFile(
    credentialsFile,
    `RESTIC_REST_USERNAME=me\nRESTIC_REST_PASSWORD=${SECRET}\nAWS_ACCESS_KEY_ID=someone\nAWS_SECRET_ACCESS_KEY=${SECRET}\n`,
  );
  let stop = async (): Promise<void> => undefined;
  t.teardown(async () => {
    await stop();
    await rm(directory, { recursive: true, force: true });
  });
  if (kind === 'sftp') stop = await serve(await sshd(directory, port), port);
  else if (kind !== 'directory') stop = await serve([...rclone(kind, served, port), ...more], port);
  const pathOf = (name: string): string => join(served, 'bucket', name);
  const settingsFor: Server['settingsFor'] = (name, at = port) => {
    if (kind === 'directory') return { repository: pathOf(name) };
    if (kind !== 'sftp') return { repository: `${kind}:http://127.0.0.1:${at}/bucket/${name}`, credentialsFile };
    const { uid, username } = userInfo();
    const repository = `sftp://${uid === 0 ? 'nobody' : username}@127.0.0.1:${at}/${encodeURI(pathOf(name))}`;
    return { repository, sshKeyFile: join(directory, 'ssh'), knownHostsFile: join(directory, 'known') };
  };
  return { kind, port, directory, pathOf, settingsFor, stop };
}

/** What a relay does with a request: answers with this status, never answers, ends the connection, or passes it on. */
export type Fate = number | 'silent' | 'cut' | 'slow' | undefined;

/** A relay in front of an HTTP server. */
export interface Relay {
  readonly port: number;
  /** Gets a text such as `GET snapshots/ID`. */
  decide: (what: string) => Fate | Promise<Fate>;
}

/** Slow answers share this many bytes per ms. */
const SLOW_RATE = 600;

/** Starts a relay, which ends with the test. */
export async function startRelay(t: Teardown, server: Server): Promise<Relay> {
  const relay: Relay = { port: await testPort(), decide: () => undefined };
  let turn = Promise.resolve();
  async function* slowly(source: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const chunk of source) {
      turn = turn.then(() => sleep(chunk.length / SLOW_RATE));
      await turn;
      yield chunk;
    }
  }
  const front = createServer(async (asked, answer) => {
    const { method, url: path = '', headers } = asked;
    const fate = await relay.decide(`${method} ${path.split('/').slice(3).join('/')}`);
    if (fate === 'silent') return;
    if (fate === 'cut') return void asked.socket.destroy();
    if (typeof fate === 'number') return void asked.resume().on('end', () => answer.writeHead(fate).end());
    const passed = request({ host: '127.0.0.1', port: server.port, method, path, headers, agent: false });
    const back = async (response: IncomingMessage): Promise<void> => {
      await pipeline(
        fate === 'slow' ? slowly(response) : response,
        answer.writeHead(response.statusCode ?? 502, response.headers),
      );
    };
    await Promise.all([pipeline(asked, passed), once(passed, 'response').then(([response]) => back(response))]).catch(
      () => answer.destroy(),
    );
  });
  await once(front.listen(relay.port, '127.0.0.1'), 'listening');
  t.teardown(async () => {
    front.close().closeAllConnections();
  });
  return relay;
}
