/**
 * Dials all addresses of a peer with short delays in between, and keeps the first connection that proves to be the
 * peer. libp2p alone would try them one at a time, so two addresses that drop packets could use up the whole time
 * limit. That happens on hosts with several networks.
 */
import type { Connection, Transport } from '@libp2p/interface';
import { CODE_P2P, type Multiaddr } from '@multiformats/multiaddr';
import { abortUnanswered } from '../base/waiting.ts';
import { AddressError } from './error-text.ts';

/** Time in ms that an address has before the next one is dialled too. */
const HEAD_START_MS = 150;
/** Time limits per address in ms: for TCP's answer, and then for the handshake with its two round trips. */
const ADDRESS_MS = 2_000;
const HANDSHAKE_MS = 4_000;

type Dial = Transport['dial'];

/** Wraps a transport factory, so that a dial to a known peer races all its addresses from `addressesOf`. */
export function racingDials<Components>(
  make: (components: Components) => Transport,
  addressesOf: (peerId: string) => readonly Multiaddr[],
): (components: Components) => Transport {
  return (components) => {
    const transport = make(components);
    const dial: Dial = transport.dial.bind(transport);
    transport.dial = (address, options) => {
      const peerId = address.getComponents().findLast(({ code }) => code === CODE_P2P)?.value;
      const addresses = peerId === undefined ? [] : addressesOf(peerId);
      return addresses.length < 2 ? dial(address, options) : race(dial, addresses, options);
    };
    return transport;
  };
}

/**
 * Dials the addresses with staggered starts, and resolves with the first connection. Rejects with an `AggregateError`
 * when no address works.
 */
function race(dial: Dial, addresses: readonly Multiaddr[], options: Parameters<Dial>[1]): Promise<Connection> {
  return new Promise((resolve, reject) => {
    const attempts = new Set<AbortController>();
    const failures: Error[] = [];
    let next = 0;
    let isSettled = false;
    let timer: NodeJS.Timeout | undefined;
    const end = (): void => {
      isSettled = true;
      clearTimeout(timer);
      for (const attempt of attempts) attempt.abort(new Error('another address was faster'));
    };
    const dialNext = (): void => {
      clearTimeout(timer);
      const address = addresses[next];
      if (address === undefined || isSettled) return;
      next += 1;
      timer = setTimeout(dialNext, HEAD_START_MS);
      // A connection keeps listening to its dial signal, so the winner's signal is never aborted.
      const attempt = new AbortController();
      attempts.add(attempt);
      let limit = abortUnanswered(attempt, ADDRESS_MS);
      const onProgress = ({ type }: { readonly type: string }): void => {
        // This event means that TCP has connected and the handshake begins.
        if (type !== 'upgrader:encrypt-outbound-connection') return;
        clearTimeout(limit);
        limit = abortUnanswered(attempt, HANDSHAKE_MS);
      };
      dial(address, { ...options, onProgress, signal: AbortSignal.any([options.signal, attempt.signal]) })
        .finally(() => {
          clearTimeout(limit);
          attempts.delete(attempt);
        })
        .then(
          (connection) => {
            if (isSettled) {
              connection.abort(new Error('another address was faster'));
              return;
            }
            end();
            resolve(connection);
          },
          (error: unknown) => {
            if (isSettled) return;
            const why = attempt.signal.aborted ? attempt.signal.reason : error;
            failures.push(new AddressError(String(address.decapsulateCode(CODE_P2P)), why));
            if (failures.length < addresses.length && !options.signal.aborted) {
              dialNext();
              return;
            }
            end();
            reject(new AggregateError(failures, 'none of the peer’s addresses works'));
          },
        );
    };
    dialNext();
  });
}
