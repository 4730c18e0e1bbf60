/**
 * Keeps the hosts and pins of a context up to date. A pin is the hash of a host's TLS public key, by which n3xctl
 * authenticates the host.
 */
import type { Whoami } from '@n3x/core/api/user-schemas';
import { N3xError } from '@n3x/core/base/errors';
import type { ApiClient } from '../sdk/client/api-client.ts';
import { Deadline } from '../sdk/client/deadline.ts';
import { ConnectionError } from '../sdk/errors/connection-error.ts';
import { UsageError } from '../sdk/errors/usage-error.ts';
import { isHttpsUrl, isSshUrl } from '../sdk/requests/remote.ts';
import type { Terminal } from '../terminal/terminal.ts';
import type { KnownHost, SavedContext } from './schema.ts';
import { changeContexts, withContext } from './store.ts';

/** Time in ms between two refreshes while the same host answers. */
const REFRESH_MS = 300_000;
/** Time in ms by which a refresh may delay the end of a command. */
const TIMEOUT_MS = 3_000;

/** All pins of these hosts. */
export function pinsOf(hosts: readonly KnownHost[]): string[] {
  return hosts.flatMap(({ pins }) => pins);
}

/** Returns the context updated with the cluster's current hosts and pins. */
export function refreshed(saved: SavedContext, cluster: Whoami['cluster'], lastUrl: string | undefined): SavedContext {
  const updated = { ...saved, cluster: { id: cluster.id, name: cluster.name }, lastUrl, refreshedAtMs: Date.now() };
  const endpoints = cluster.endpoints.map(({ host, urls, pins }) => ({ host, urls: urls.filter(isHttpsUrl), pins }));
  if (isSshUrl(saved.url ?? '') || endpoints.length === 0) return updated;
  // If the user's URL has the pin of a host, it leads to the hosts, so it gets all their current pins. Any other pin
  // belongs to a proxy, and is kept.
  const hostPins = new Set(pinsOf([...saved.endpoints, ...endpoints]));
  const proxyPins = saved.pins.filter((pin) => !hostPins.has(pin));
  const pins = proxyPins.length === saved.pins.length ? proxyPins : [...proxyPins, ...pinsOf(endpoints)];
  return { ...updated, endpoints, pins };
}

/** The context without the addresses and pins of one host. */
export function withoutHost(saved: SavedContext, name: string): SavedContext {
  const removedPins = pinsOf(saved.endpoints.filter(({ host }) => host === name));
  const pins = saved.pins.filter((pin) => !removedPins.includes(pin));
  // Drop the user's URL with its last pin. Otherwise it would be checked against the system's CAs.
  const url = pins.length === 0 && saved.pins.length > 0 ? undefined : saved.url;
  return { ...saved, url, pins, endpoints: saved.endpoints.filter(({ host }) => host !== name) };
}

/** Returns the caller's project if all of the caller's grants are in that one project. */
export function onlyProject({ grants }: Whoami): string | undefined {
  const [first, ...others] = new Set(grants.map(({ project }) => project));
  return others.length === 0 ? first : undefined;
}

/**
 * Refreshes a context after a command, if the last refresh is old, a different host or TLS key has answered, or
 * `always` is set.
 */
export async function refreshContext(
  env: Terminal['env'],
  saved: SavedContext,
  client: ApiClient,
  always: boolean,
): Promise<void> {
  const isRecent = saved.cluster !== undefined && Math.abs(Date.now() - saved.refreshedAtMs) < REFRESH_MS;
  if (!always && isRecent && !client.sawNewKey && client.answeredBy === saved.lastUrl) return;
  try {
    const { cluster } = await client.call('whoami', { deadline: new Deadline(TIMEOUT_MS) });
    await changeContexts(env, (file) => {
      // Another n3xctl may have replaced or removed it since.
      const stored = file.contexts.find(
        ({ name, key, url }) => name === saved.name && key === saved.key && url === saved.url,
      );
      return stored === undefined ? file : withContext(file, refreshed(stored, cluster, client.answeredBy));
    });
  } catch (error) {
    // Ignore the failure: the command already has its result, and the file may be read-only on purpose. The next
    // command tries again.
    if (!(error instanceof N3xError || error instanceof ConnectionError || error instanceof UsageError)) throw error;
  }
}
