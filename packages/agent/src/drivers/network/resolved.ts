/** Lets the programs of a host look up the names of guests, if the host uses systemd-resolved. */

import { NAME_DOMAIN } from '@n3x/core/model/network/network-limits';
import type { HostNetworks } from '@n3x/core/ports/networks';
import { readFile } from '../../base/disk.ts';
import type { Exec } from '../../base/exec.ts';
import { exists } from '../../base/files.ts';
import { nameServerOf } from './addresses.ts';
import { type FoundLinks, namesOf } from './links.ts';

/** The socket of resolved. */
const SOCKET = '/run/systemd/resolve/io.systemd.Resolve';
/** Has a file for each link that is configured in resolved, named by the link's index. */
const LINK_FILES = '/run/systemd/resolve/netif';
const CALL_TIMEOUT_MS = 5_000;

/** Whether the host runs resolved. */
export function hasResolved(): Promise<boolean> {
  return exists(SOCKET);
}

/**
 * Configures resolved to send queries for guest names to the host's own name server. One network is enough, since each
 * server knows all names.
 */
export async function tellResolved(exec: Exec, { networks }: HostNetworks, found: FoundLinks): Promise<void> {
  const network = networks.find((one) => nameServerOf(one) !== undefined);
  const server = network && nameServerOf(network);
  if (network === undefined || server === undefined || !(await hasResolved())) return;
  const { bridge } = namesOf(network);
  const link = found.links.get(bridge);
  if (link?.ifindex === undefined) return;
  const linkFile = `${LINK_FILES}/${link.ifindex}`;
  if ((await exists(linkFile)) && (await readFile(linkFile, 'utf8')).split(/[\s=%]/).includes(server)) return;
  // Set the domain first, because resolved would ask a server without a domain for everything.
  await exec(['resolvectl', 'domain', bridge, `~${NAME_DOMAIN}`], { timeoutMs: CALL_TIMEOUT_MS });
  await exec(['resolvectl', 'dns', bridge, server], { timeoutMs: CALL_TIMEOUT_MS });
}
