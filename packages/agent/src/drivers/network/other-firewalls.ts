/**
 * Finds firewall tables of others that drop what the host forwards, such as Docker's. Whatever one table drops, no other can
 * accept again, so only the user can help.
 */

import type { HostNetworks } from '@n3x/core/ports/networks';
import { readFile } from '../../base/disk.ts';
import type { Exec } from '../../base/exec.ts';
import { exists } from '../../base/files.ts';
import { ofFamily } from './addresses.ts';
import { call } from './programs.ts';

/** With the module br_netfilter and this setting, the host's IP firewall also judges packets that only cross a bridge. */
const BRIDGED = '/proc/sys/net/bridge/bridge-nf-call-iptables';
const HEAD = /^table (\S+) (\S+) \{$/;
const DROPS = /type filter hook forward .*policy drop;/;

/** The tables, by what `nft list chains` printed. Each is written as for `nft list table`. */
function droppingTables(chains: string): string[] {
  const found = new Set<string>();
  let table = '';
  for (const line of chains.split('\n')) {
    const [, family, name] = HEAD.exec(line) ?? [];
    if (family !== undefined) table = `${family} ${name}`;
    else if (DROPS.test(line)) found.add(table);
  }
  return [...found];
}

/** What a user should know about another firewall. `table` drops the packets, as in `ip filter`. */
interface Hindrance {
  readonly message: string;
  readonly table?: string;
}

/** Looks at the host's other firewalls, by what `nft list chains` printed. Undefined if none is in the way. */
export async function hindrance(
  exec: Exec,
  chains: string,
  { networks }: HostNetworks,
): Promise<Hindrance | undefined> {
  const seesBridges = (await exists(BRIDGED)) && (await readFile(BRIDGED, 'utf8')).trim() === '1';
  for (const table of droppingTables(chains)) {
    if (table.startsWith('ip6 ') && !networks.some(({ subnets }) => ofFamily(subnets, 'ipv6').length > 0)) continue;
    // It may be gone by now. Nothing depends on it.
    const { code, stdout } = await call(exec, ['nft', 'list', 'table', ...table.split(' ')]);
    if (code !== 0 || stdout.includes('n3-')) continue;
    if (table.startsWith('bridge '))
      return { table, message: `table ${table} drops packets between VMs: make it accept those from and to n3-*` };
    const where = seesBridges ? ', through br_netfilter also between them' : '';
    return {
      table,
      message: `table ${table} drops packets of VMs on networks${where}: make it accept those from and to n3-br*`,
    };
  }
  // NixOS drops packets that do not come from where the host would send the answer.
  if (seesBridges && /chain \S*rpfilter /.test(chains) && networks.some(({ external }) => external !== undefined)) {
    return {
      message:
        'through br_netfilter, its reverse path filter may drop packets for VMs on VLANs: set net.bridge.bridge-nf-call-iptables to 0',
    };
  }
  return undefined;
}
