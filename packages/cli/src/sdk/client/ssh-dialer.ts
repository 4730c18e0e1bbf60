/** Connections through ssh. One ssh process carries all connections of a command. */
import { ConnectionError } from '../errors/connection-error.ts';
import type { Connection, Dialer } from './dialer.ts';
import type { SshOptions, SshSession } from './ssh-session.ts';

/** Starts ssh for the first connection, and again if it has ended. */
export class SshDialer implements Dialer {
  readonly type = 'ssh';
  readonly count = 1;
  readonly #options: SshOptions;
  #session: SshSession | undefined;
  #isClosed = false;

  constructor(options: SshOptions) {
    this.#options = options;
  }

  async connect(signal: AbortSignal): Promise<Connection> {
    const { SshSession } = await import('./ssh-session.ts');
    if (this.#isClosed) throw this.unreached(undefined);
    if (this.#session === undefined || this.#session.isClosed) this.#session = new SshSession(this.#options);
    return { stream: await this.#session.open(signal), name: this.#options.url, host: 'n3xd', prefix: '' };
  }

  moveOn(): void {
    // There is only one host.
  }

  unreached(last: ConnectionError | undefined): ConnectionError {
    return last ?? new ConnectionError(`cannot reach n3xd at ${this.#options.url}`, { connected: false });
  }

  close(): void {
    this.#isClosed = true;
    this.#session?.close();
  }
}
