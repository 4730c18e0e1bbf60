/** Connections to the remote API. Attempts overlap as in RFC 8305, so a dead address costs only a moment. */
import { ConnectionError } from '../errors/connection-error.ts';
import { pause } from './deadline.ts';
import type { Connection, Dialer } from './dialer.ts';

/** Head start in ms of each address over the next one. */
const HEAD_START_MS = 400;
/** Maximum number of addresses in an error. */
const ADDRESSES_SHOWN_MAX = 3;

/** One URL of the remote API. */
export interface Address {
  readonly url: string;
  /** Hashes of the public keys that the host may present. Empty for ordinary certificate checks. */
  readonly pins: readonly string[];
  /** Identifies the host. It is the same for all addresses of one host. */
  readonly host: string;
}

/** Dials the first address that completes its handshake. */
export class TlsDialer implements Dialer {
  readonly type = 'tls';
  readonly count: number;
  readonly #ca: string | undefined;
  #addresses: readonly Address[];

  /** `addresses` is not empty, and in the order of preference. `ca` (PEM) replaces all pins. */
  constructor(addresses: readonly Address[], ca: string | undefined) {
    this.#addresses = addresses;
    this.#ca = ca;
    this.count = new Set(addresses.map(({ host }) => host)).size;
  }

  /**
   * Starts an attempt for each address in turn, and keeps the first that succeeds. With `stay`, it tries only the
   * preferred address.
   */
  async connect(signal: AbortSignal, stay: boolean): Promise<Connection> {
    const { connectTls } = await import('./tls-connect.ts');
    const winnerFound = new AbortController();
    const stopSignal = AbortSignal.any([signal, winnerFound.signal]);
    const failures: ConnectionError[] = [];
    let winner: Connection | undefined;
    const attempt = async (address: Address): Promise<void> => {
      try {
        // Each attempt has its own signal, because Node warns about many listeners on one.
        const connection = await connectTls(address, this.#ca, AbortSignal.any([stopSignal]));
        if (winner !== undefined) return void connection.stream.destroy();
        winner = connection;
        this.#addresses = [address, ...this.#addresses.filter((one) => one !== address)];
        winnerFound.abort();
      } catch (error) {
        if (!(error instanceof ConnectionError)) throw error;
        failures.push(error);
      }
    };
    const attempts: Promise<void>[] = [];
    for (const address of stay ? this.#addresses.slice(0, 1) : this.#addresses) {
      const headStartTimer = new AbortController();
      attempts.push(attempt(address));
      await Promise.race([attempts.at(-1), pause(HEAD_START_MS, headStartTimer.signal)]).finally(() =>
        headStartTimer.abort(),
      );
      if (stopSignal.aborted) break;
    }
    await Promise.all(attempts);
    if (winner === undefined) throw combineFailures(failures);
    return winner;
  }

  /** Moves all addresses of the current host to the end of the list. */
  moveOn(): void {
    const currentHost = this.#addresses[0]?.host;
    this.#addresses = this.#addresses.toSorted(
      (a, b) => Number(a.host === currentHost) - Number(b.host === currentHost),
    );
  }

  unreached(last: ConnectionError | undefined): ConnectionError {
    return last ?? new ConnectionError(`cannot reach n3xd at ${this.#addresses[0]?.url}`, { connected: false });
  }
}

/** Combines the failures of all attempts into one error. */
function combineFailures(failures: readonly ConnectionError[]): ConnectionError {
  // An untrusted peer matters more than an unreachable peer. Only its error has a hint, so errors with hints go first.
  const sorted = failures.toSorted((a, b) => Number(a.hint === undefined) - Number(b.hint === undefined));
  const named = sorted.slice(0, ADDRESSES_SHOWN_MAX).map(({ message }) => message);
  const more = sorted.length > ADDRESSES_SHOWN_MAX ? `; and ${sorted.length - ADDRESSES_SHOWN_MAX} more` : '';
  return new ConnectionError(`cannot reach n3xd at ${named.join('; ')}${more}`, {
    connected: false,
    hint: sorted[0]?.hint ?? 'check your network, and api.listen and the firewall of the hosts',
  });
}
