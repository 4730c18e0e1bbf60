/**
 * Finds out what a host's own firewall does to the packets of guests. It knows NAT in the forms of NixOS's `networking.nat` for
 * nftables and iptables, of systemd-networkd's `IPMasquerade`, and of plain rules. What it does not recognise counts as no NAT.
 */

import type { HostFirewall } from '@n3x/core/ports/needs';
import type { Exec } from '../../base/exec.ts';
import { BRIDGE_SYSCTLS, droppingTables, isSysctlOn } from '../network/other-firewalls.ts';
import { call } from '../network/programs.ts';

const TRANSLATES = /\b(?:masquerade|snat)\b/i;
const SETS_MARK = /mark set|"MARK"/;
/** Tailscale and Docker drop only what concerns their own links. */
const FOREIGN_CHAIN = /^\s*chain (?:ts-|DOCKER)/;
const RANGE = /\d+(?:\.\d+){3}(?:\/\d+|-[\d.]+)?/g;

/** The sources that one rule names. `table` has the sets that it may refer to. */
function sourcesIn(rule: string, table: string): string[] {
  const expand = (field: string): string | undefined => {
    const value = new RegExp(`${field} (\\{[^}]*\\}|\\S+)`).exec(rule)?.[1];
    return value?.startsWith('@') ? (new RegExp(`set ${value.slice(1)} \\{[^}]*`).exec(table)?.[0] ?? '') : value;
  };
  const subnets = expand('ip saddr(?! !=)');
  const links = expand('\\biif(?:name)?(?! !=)');
  if (subnets !== undefined) return subnets.match(RANGE) ?? [];
  if (links !== undefined) return links.match(/(?<=")[\w.*-]+(?=")/g) ?? [];
  return TRANSLATES.test(rule) && !/mark|saddr|iif|daddr|ct stat/.test(rule) ? ['*'] : [];
}

/** Judges the output of `nft list ruleset`. */
export function natIn(ruleset: string): HostFirewall {
  const tables = ruleset.split(/^(?=table )/m).filter((table) => /^table (?:ip|inet) (?!n3x)/.test(table));
  const nat = tables
    .filter((table) => TRANSLATES.test(table))
    .flatMap((table) =>
      table
        .split('\n')
        .flatMap((rule) => (TRANSLATES.test(rule) || SETS_MARK.test(rule) ? sourcesIn(rule, table) : [])),
    );
  const chains = tables
    .flatMap((table) => table.split(/^(?=\s*chain )/m))
    .filter((chain) => !FOREIGN_CHAIN.test(chain));
  const filters = chains.some((chain) => /forward/i.test(chain) && /\b(?:drop|reject)\b/i.test(chain));
  return { nat: [...new Set(nat)].sort(), filters };
}

/** Judges the same output. With `hasNetfilter`, the tables for IPv4 also get what only crosses a bridge. */
export function barriersIn(ruleset: string, hasNetfilter: boolean): NonNullable<HostFirewall['barriers']> {
  return ruleset
    .split(/^(?=table )/m)
    .filter((text) => /^table (?:ip|inet|bridge) (?!n3x)/.test(text))
    .flatMap((text) =>
      droppingTables(text).map((table) => ({
        table,
        links: [...new Set(text.match(/(?<=")[\w.*-]+(?=")/g))],
        // iptables' usual exception for bridges.
        judgesBridges: table.startsWith('bridge ') || (hasNetfilter && !/physdev/i.test(text)),
      })),
    );
}

export async function readFirewall(exec: Exec): Promise<HostFirewall> {
  const { stdout } = await call(exec, ['nft', '--stateless', 'list', 'ruleset']);
  return { ...natIn(stdout), barriers: barriersIn(stdout, await isSysctlOn(BRIDGE_SYSCTLS.ip)) };
}
