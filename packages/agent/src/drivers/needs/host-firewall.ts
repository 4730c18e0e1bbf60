/**
 * Finds out what a host's own firewall does to the packets of guests. It knows NAT in the forms of NixOS's `networking.nat` for
 * nftables and iptables, of systemd-networkd's `IPMasquerade`, and of plain rules. What it does not recognise counts as no NAT.
 */

import { covers } from '@n3x/core/host/needs/links';
import type { HostFirewall, HostLink } from '@n3x/core/ports/needs';
import type { Exec } from '../../base/exec.ts';
import { BRIDGE_SYSCTLS, chainsOf, droppingTables, forwardRules, isSysctlOn } from '../network/other-firewalls.ts';
import { call } from '../network/programs.ts';

const TRANSLATES = /\b(?:masquerade|snat)\b/i;
const SETS_MARK = /mark set|"MARK"/;
/** Tailscale and Docker drop only what concerns their own links. */
const FOREIGN_CHAIN = /^(?:ts-|DOCKER(?!-USER))/;
/** Tailscale, Kubernetes and Podman translate what has their own marks. */
const OWN_MARKS_CHAIN = /^(?:ts-|KUBE-|CNI-|NETAVARK)/;
const QUOTED_NAME = /(?<=")[\w.*-]+(?=")/g;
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
  if (links !== undefined) return links.match(QUOTED_NAME) ?? [];
  return TRANSLATES.test(rule) && !/mark|saddr|iif|daddr|ct stat/.test(rule) ? ['*'] : [];
}

/** Whether a rule of NAT may serve only a VPN. A stand-in would send that traffic in clear. */
function isForTunnel(rule: string, links: readonly HostLink[]): boolean {
  const exits = /\boif(?:name)? (\{[^}]*\}|"\S+")/.exec(rule)?.[1]?.match(QUOTED_NAME);
  if (!exits) return links.some(({ isTunnel, isExit }) => isTunnel && isExit);
  // The link of PPPoE is absent whenever the provider has hung up.
  if (exits.some((one) => one.startsWith('ppp'))) return false;
  return !links.some(({ name, isTunnel }) => !isTunnel && exits.some((one) => covers(one, name)));
}

/** The sources for which one table has NAT. With iptables, NixOS marks them in one rule, and translates in another. */
function natOf(table: string, links: readonly HostLink[]): string[] {
  const rules = [...chainsOf(table)].flatMap(([name, text]) => (OWN_MARKS_CHAIN.test(name) ? [] : text.split('\n')));
  const translating = rules.filter((rule) => TRANSLATES.test(rule) && !isForTunnel(rule, links));
  const usesMarks = translating.some((rule) => rule.includes('mark'));
  const marking = usesMarks ? rules.filter((rule) => SETS_MARK.test(rule)) : [];
  return [...translating, ...marking].flatMap((rule) => sourcesIn(rule, table));
}

/** Judges the output of `nft list ruleset`. */
export function natIn(ruleset: string, links: readonly HostLink[]): HostFirewall {
  const tables = ruleset.split(/^(?=table )/m).filter((table) => /^table (?:ip|inet) (?!n3x)/.test(table));
  const nat = tables.flatMap((table) => natOf(table, links));
  const filters = tables.some((table) => /\b(?:drop|reject)\b/i.test(forwardRules(table, FOREIGN_CHAIN)));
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
        links: [...new Set(forwardRules(text).match(QUOTED_NAME))],
        // iptables' usual exception for bridges.
        judgesBridges: table.startsWith('bridge ') || (hasNetfilter && !/physdev/i.test(text)),
      })),
    );
}

export async function readFirewall(exec: Exec, links: readonly HostLink[]): Promise<HostFirewall> {
  const { stdout } = await call(exec, ['nft', '--stateless', 'list', 'ruleset']);
  return { ...natIn(stdout, links), barriers: barriersIn(stdout, await isSysctlOn(BRIDGE_SYSCTLS.ip)) };
}
