/** For tests: a host of a cluster in memory with the real listener, on loopback. */
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { type ConnectionOptions, connect } from 'node:tls';
import { guarded } from '../../access/test-access.ts';
import { readConfig } from '../../config/load.ts';
import { testPort } from '../../transport/test-port.ts';
import { type ApiServerOptions, startApiServer } from '../server.ts';
import type { Teardown } from '../test-cluster.ts';
import { RemoteApi, situationOf } from './remote-api.ts';

/** Waits for a condition. The time limit of the test ends the wait. */
export async function eventually(holds: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await holds())) await setTimeout(50);
}

/** The head of a request. */
export function head(line: string, headers: Record<string, string> = {}): string {
  const lines = Object.entries({ host: 'n3x', ...headers }).map(([name, value]) => `${name}: ${value}\r\n`);
  return `${line} HTTP/1.1\r\n${lines.join('')}\r\n`;
}

/** Sends text and returns the next bytes that arrive. Empty if the connection closes first. */
export function exchange(socket: Socket, text: string): Promise<string> {
  return new Promise((resolve) => {
    socket.once('data', (chunk) => resolve(String(chunk))).once('close', () => resolve(''));
    socket.write(text);
  });
}

/** Starts the host. */
export async function listening(
  t: Teardown,
  options: Partial<ApiServerOptions> = {},
  unauthenticated = { connections: 64, timeMs: 600_000 },
) {
  const lab = await guarded(t);
  const { directory, host } = lab.one;
  const port = await testPort();
  const on = `api.listen = ["127.0.0.1:${port}"]\n`;
  const read = (text: string) => {
    const check = readConfig(text, { file: null, base: directory, hostname: 'n1' });
    if (!check.ok) throw new Error(check.problems.join());
    return check.loaded.config;
  };
  let config = read(on);
  const problems: unknown[] = [];
  const journal: ApiServerOptions['journal'] = {
    log: (level, _, fields) => void (level === 'error' && problems.push(fields['message'])),
  };
  const socket = join(directory, 'main.sock');
  const userSocket = join(directory, 'ops.sock');
  const sockets = [{ path: userSocket, group: null, user: 'ops' }];
  const hasName = (name: string): boolean => remote.hasName(name);
  const server = await startApiServer({
    backend: host,
    socket,
    sockets,
    journal,
    hasName,
    closeGraceMs: 50,
    ...options,
  });
  host.server = server;
  const situation = () =>
    situationOf(
      config,
      ['/ip4/192.0.2.1/tcp/7420'],
      lab.cluster.state === null ? undefined : { state: lab.cluster.state, hostId: 1 },
    );
  const remote = new RemoteApi(
    { dataDir: directory, journal, unauthenticated, situation, accept: server.accept },
    () => undefined,
  );
  t.teardown(() => server.close().then(() => remote.close()));
  await remote.refresh();
  const ca = remote.facts.api?.certificates ?? '';
  const configure = (text: string): Promise<void> => {
    config = read(text);
    return remote.refresh();
  };
  /** Connects with the CA file of the first moment. */
  const dial = async (more: ConnectionOptions = {}) => {
    const client = connect({ host: '127.0.0.1', port, ca, ...more });
    await once(
      client.on('error', () => client.destroy()),
      'secureConnect',
    );
    return client.resume();
  };
  const ops = lab.user('ops', { role: 'admin' });
  const ask = async (line: string, headers: Record<string, string> = {}) =>
    exchange(await dial(), head(line, { ...ops.headers, ...headers }));
  return { ...lab, directory, port, on, ca, problems, socket, userSocket, remote, configure, dial, ops, ask };
}
