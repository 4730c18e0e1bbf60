/** Free TCP ports of the loopback address. */
import { createServer, type Server } from 'node:net';

/** `count` different ports that are currently unused. Another process may take one before its use. */
export async function freePorts(count: number): Promise<number[]> {
  const servers = await Promise.all(Array.from({ length: count }, () => listen(0)));
  const ports = servers.map((server) => {
    const address = server.address();
    if (address === null || typeof address === 'string') throw new Error('a TCP server has no port');
    return address.port;
  });
  await Promise.all(servers.map((server) => new Promise((closed) => server.close(closed))));
  return ports;
}

/** Whether a port is currently unused. */
export function isFree(port: number): Promise<boolean> {
  return listen(port).then(
    (server) => new Promise((done) => server.close(() => done(true))),
    () => false,
  );
}

function listen(port: number): Promise<Server> {
  return new Promise((done, refuse) => {
    const server = createServer();
    server.once('error', refuse);
    server.listen(port, '127.0.0.1', () => done(server));
  });
}
