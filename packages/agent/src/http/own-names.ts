/** The names and URLs under which clients reach a host. */
import { isIP } from 'node:net';
import { hostname } from 'node:os';
import { plainAddress } from '@n3x/serve/plain-address';
import type { RemoteConfig } from '../config/config.ts';
import { isCertifiable, nameInUrl } from '../config/remote-keys.ts';

/** Maximum number of URLs of an endpoint. */
const URLS_MAX = 16;

/** The current state of a host, as far as the remote API depends on it. */
export interface HostSituation {
  readonly config: RemoteConfig;
  readonly name: string;
  /** Announced multiaddrs. */
  readonly addresses: readonly string[];
  /** The virtual IP, which follows the leader. */
  readonly clusterAddress: string | undefined;
  /** `none` while it belongs to no cluster. */
  readonly role: 'server' | 'agent' | 'none';
}

function isWildcard(host: string): boolean {
  return /^[0.:]+$/.test(host);
}

function isLoopback(host: string): boolean {
  return host.startsWith('127.') || host === '::1';
}

function urlOf(name: string, port: number): string {
  return `https://${isIP(name) === 6 ? `[${name}]` : name}:${port}`;
}

/** The IP addresses or DNS names in the host's announced multiaddrs. */
function announcedNames({ addresses }: HostSituation): string[] {
  return addresses.map((address) => address.split('/')[2] ?? '');
}

/** All DNS names and IP addresses of the host, in the form that a certificate has them. */
export function ownNames(situation: HostSituation): string[] {
  const { name, config, clusterAddress = '' } = situation;
  const bound = config.listen.map(({ host }) => host).filter((host) => !isWildcard(host));
  const given = [...config.names, ...config.urls.map(nameInUrl), ...bound];
  const all = [
    name,
    hostname(),
    ...given,
    ...announcedNames(situation),
    clusterAddress,
    'localhost',
    '127.0.0.1',
    '::1',
  ];
  return [...new Set(all.map((one) => plainAddress(one) ?? one.toLowerCase()))].filter(isCertifiable);
}

/** The URLs of the open ports, the best one first. `certified` are the names in a certificate from a CA. */
export function ownUrls(
  situation: HostSituation,
  ports: RemoteConfig['listen'],
  certified: readonly string[],
): string[] {
  const { config, clusterAddress } = situation;
  if (config.urls.length > 0) return [...config.urls];
  // The names under which clients reach a port that is bound to `host`.
  const namesAt = (host: string): readonly string[] => {
    if (certified.length > 0) return certified;
    if (!isWildcard(host)) return [host];
    // Leave out the virtual IP, because it can move to a host with another TLS key.
    const all = [...announcedNames(situation), ...config.names].filter((name) => name !== clusterAddress);
    // Keep DNS names, and the IP addresses of the wildcard's own family.
    return all.filter((name) => isIP(name) === 0 || isIP(name) === isIP(host));
  };
  const found = ports.flatMap(({ host, port }) => namesAt(host).map((name) => ({ name, port })));
  // Fall back on the host's name. Loopback addresses come last.
  const urls = (found.length > 0 ? found : ports.map(({ port }) => ({ name: situation.name, port })))
    .sort((a, b) => Number(isLoopback(a.name)) - Number(isLoopback(b.name)))
    .map(({ name, port }) => urlOf(name, port));
  return [...new Set(urls)].slice(0, URLS_MAX);
}

/** The URL at the virtual IP, if one of the open ports would answer there. Undefined if `api.urls` is set. */
export function clusterUrlOf(
  { config, clusterAddress }: HostSituation,
  ports: RemoteConfig['listen'],
): string | undefined {
  if (clusterAddress === undefined || config.urls.length > 0) return undefined;
  const open = ports.find(({ host }) => isWildcard(host) && isIP(host) === isIP(clusterAddress));
  return open && urlOf(clusterAddress, open.port);
}
