/** Where browsers find the web page. */
import { inForce } from '../machine/in-force.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Host } from '../model/host/host.ts';
import type { VmSpec } from '../model/vm/vm.ts';

/** Whether a URL works only on its own host. */
function isLocal(url: string): boolean {
  return /^https:\/\/(?:127\.|\[::1\]|localhost\b)/.test(url);
}

/**
 * The best URL for a bookmark: the cluster's address if all `servers` answer there, since each of them may lead. Otherwise
 * it is the first server's. Undefined if none listens, or while some host may be too old to serve the page.
 */
export function pageUrl(state: ClusterState, servers: readonly Host[]): string | undefined {
  if (!inForce(state, 6)) return undefined;
  const [shared, ...others] = new Set(servers.map(({ facts }) => facts?.api?.clusterUrl));
  if (shared !== undefined && others.length === 0) return shared;
  const urls = servers.flatMap(({ facts }) => facts?.api?.urls ?? []);
  return urls.find((url) => !isLocal(url)) ?? urls[0];
}

/** One sentence if the spec publishes a port of the remote API. Browsers would show their keys to that guest. */
export function whyPortPrivileged(state: ClusterState, { source }: VmSpec): string | undefined {
  if (source.kind === 'flake' || source.forwards.length === 0) return undefined;
  const urls = [...state.hosts()].flatMap(({ facts }) => facts?.api?.urls ?? []);
  const taken = source.forwards.find(({ hostPort }) => urls.some((url) => url.endsWith(`:${hostPort}`)));
  return taken && `Port ${taken.hostPort} belongs to the remote API and the web UI: publish another one`;
}
