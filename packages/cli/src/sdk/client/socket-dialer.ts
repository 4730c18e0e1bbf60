/** Connections to Unix sockets. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { ConnectionError } from '../errors/connection-error.ts';
import { type Connection, codeOf, type Dialer, reasonOf } from './dialer.ts';

/** Dials one socket at a time. */
export class SocketDialer implements Dialer {
  readonly type = 'socket';
  readonly count: number;
  readonly #sockets: readonly string[];
  #current = 0;

  /** `sockets` is not empty, and in the order of preference. */
  constructor(sockets: readonly string[]) {
    this.#sockets = sockets;
    this.count = sockets.length;
  }

  async connect(signal: AbortSignal): Promise<Connection> {
    const path = this.#sockets[this.#current] ?? '';
    const stream = connect({ path });
    stream.on('error', () => stream.destroy());
    try {
      await once(stream, 'connect', { signal });
    } catch (cause) {
      stream.destroy();
      throw new ConnectionError(`no answer on ${path}`, { connected: false, cause });
    }
    return { stream, name: path, host: 'n3xd', prefix: '' };
  }

  moveOn(): void {
    this.#current = (this.#current + 1) % this.count;
  }

  /** `start` is the beginning of the message, before the list of sockets. */
  unreached(last: ConnectionError | undefined, start = 'cannot reach n3xd on '): ConnectionError {
    const reason = reasonOf(last?.cause);
    const where = this.#sockets.join(', ');
    return new ConnectionError(`${start}${where}${reason === undefined ? '' : `: ${reason}`}`, {
      connected: last?.connected ?? false,
      hint:
        codeOf(last?.cause) === 'EACCES'
          ? 'use sudo, or add your user to the group of the socket (n3x by default) and log in again'
          : 'is n3xd running? Start it, or a development cluster with "npm start"',
    });
  }
}
