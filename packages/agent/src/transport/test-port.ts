/** For tests: ports of 127.0.0.1 that stay reserved for a test, even while nothing listens on them. */
import { randomInt } from 'node:crypto';
import { createServer, type Server } from 'node:net';

/** Below the range from which Linux assigns ports (from 32768) and the one that n3x uses for VMs (from 20000). */
const FIRST = 10_000;
const LAST = 19_999;
/** Maximum number of ports to try. */
const TRIES = 200;

/** Names held by this process until it ends. */
const held: Server[] = [];

/**
 * An unused port that no other test on this machine gets while this process lives. The kernel's choice would be free
 * for anyone until it is used, and while a daemon is down between two runs.
 */
export async function testPort(): Promise<number> {
  for (let tried = 0; tried < TRIES; tried++) {
    const port = randomInt(FIRST, LAST + 1);
    // An abstract socket. It disappears with the process, and other network namespaces do not share it.
    const name = await listening({ path: `\0n3x-test-port-${port}` });
    if (name === undefined) continue;
    const probe = await listening({ host: '127.0.0.1', port });
    if (probe === undefined) {
      name.close();
      continue;
    }
    await new Promise((closed) => probe.close(closed));
    held.push(name.unref());
    return port;
  }
  throw new Error(`none of ${TRIES} ports from ${FIRST} to ${LAST} is free`);
}

/** A server at this place. Undefined when somebody else already listens there. */
function listening(place: { path: string } | { host: string; port: number }): Promise<Server | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'EADDRINUSE') resolve(undefined);
      else reject(error);
    });
    server.listen(place, () => resolve(server));
  });
}
