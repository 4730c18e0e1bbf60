/** Gives a request the keyring of its host, if that host may handle the values of secrets. */
import { N3xError } from '@n3x/core/base/errors';
import { secretServers } from '@n3x/core/machine/secret/readers';
import type { Keyring } from '../../secrets/keyring.ts';
import type { Call } from './call.ts';

/**
 * Returns this host's keyring. Throws `N3X_FORBIDDEN` unless the host is a server, because values of secrets never pass
 * through an agent.
 */
export async function serverKeyring(call: Pick<Call, 'backend' | 'stateNow'>): Promise<Keyring> {
  const { hostId, name } = call.backend.local();
  const all = secretServers(call.stateNow());
  if (all.some(({ id }) => id === hostId)) return await call.backend.keyring();
  const example = all.find(({ reachable }) => reachable) ?? all[0];
  const message = `only servers handle the values of secrets, and host ${name} is not a server: run this on ${example?.name ?? 'a server'}`;
  throw new N3xError('N3X_FORBIDDEN', message);
}
