/** Chooses the URL of the web UI, and keeps guests from publishing its port. */
import type { ClusterState } from '../machine/state/state.ts';
import type { Host } from '../model/host/host.ts';
import type { VmSpec } from '../model/vm/vm.ts';

/** Whether a URL works only on its own host. */
function isLocal(url: string): boolean {
  return /^https:\/\/(?:127\.|\[::1\]|localhost\b)/.test(url);
}

/**
 * Returns the best URL for a bookmark. That is the cluster's virtual IP if all `servers` answer there, since any of
 * them may become leader. Otherwise it is the first server's URL. Returns undefined if no server listens.
 */
export function webUiUrl(servers: readonly Host[]): string | undefined {
  const [shared, ...others] = new Set(servers.map(({ facts }) => facts?.api?.clusterUrl));
  if (shared !== undefined && others.length === 0) return shared;
  const urls = servers.flatMap(({ facts }) => facts?.api?.urls ?? []);
  return urls.find((url) => !isLocal(url)) ?? urls[0];
}

/**
 * Returns why the spec is privileged if it publishes a port of the remote API, or else undefined. Browsers would send
 * their API keys to that guest.
 */
export function whyPortPrivileged(state: ClusterState, { source }: VmSpec): string | undefined {
  if (source.kind === 'flake' || source.forwards.length === 0) return undefined;
  const urls = [...state.hosts()].flatMap(({ facts }) => facts?.api?.urls ?? []);
  const conflicting = source.forwards.find(({ hostPort }) => urls.some((url) => url.endsWith(`:${hostPort}`)));
  return conflicting && `Port ${conflicting.hostPort} belongs to the remote API and the web UI: publish another one`;
}
