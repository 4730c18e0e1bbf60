/** Says why n3xd cannot listen, in one line. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';

/** The keys of the configuration that an address and its port come from. */
export interface ListenKeys {
  readonly address: string;
  readonly port: string;
}

const USUAL_KEYS: ListenKeys = { address: 'listen.addresses', port: 'listen.addresses' };

/** Errors of listen(2) that users can do something about. */
function reasons({ address, port }: ListenKeys): Readonly<Record<string, string>> {
  return {
    EADDRINUSE: `another program uses it: stop that program, or choose another port in ${port}`,
    EADDRNOTAVAIL: `this machine does not have the address, or not yet: see ${address}`,
    EACCES: `n3xd may not use the port: choose one above 1023 in ${port}`,
  };
}

/** Errors that may be gone at the next start (`mayPass`). For example, an address can appear late after a boot. */
const TRANSIENT = new Set(['EADDRINUSE', 'EADDRNOTAVAIL']);

/** The error for addresses that libp2p cannot listen on. It extracts the system's error from libp2p's long message. */
export function listenError(addresses: readonly string[], cause: unknown, keys = USUAL_KEYS): N3xError {
  const found = /\b(EADDRINUSE|EADDRNOTAVAIL|EACCES): [\w ]+ (\S+:\d+)/.exec(String(cause));
  const code = found?.[1] ?? '';
  const reason = reasons(keys)[code];
  if (reason === undefined) {
    return new N3xError(ERROR_CODES.config, `cannot listen on ${addresses.join(', ')}`, { cause });
  }
  return new N3xError(ERROR_CODES.config, `cannot listen on ${found?.[2]}: ${reason}`, {
    details: { mayPass: TRANSIENT.has(code) },
  });
}
