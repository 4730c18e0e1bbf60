/** Checks whether the firewalls of other programs block the traffic of VMs on networks. */
import { hostNetworks } from '@n3x/core/host/networks/host-networks';
import { needsNothing } from '@n3x/core/ports/networks';
import { findHindrance } from '../../../drivers/network/other-firewalls.ts';
import { run } from '../../../drivers/network/programs.ts';
import { bad, ok, unknown, warn, word } from '../survey/check-result.ts';
import type { Check } from '../survey/survey.ts';

/** The chains that drop by default at a hook, in the output of `nft list ruleset`. */
function dropping(ruleset: string, hook: string): { place: string; rules: string }[] {
  return ruleset.split(/^table /m).flatMap((rules) => {
    const chain = new RegExp(`chain (\\S+) \\{\\s+type filter hook ${hook} .*policy drop;`).exec(rules)?.[1];
    return chain === undefined ? [] : { place: `${rules.split(' ', 2).join(' ')} ${chain}`, rules };
  });
}

/**
 * Reads the nftables rules, and reports those that block forwarding, DHCP or DNS for VMs, with a command that fixes
 * each.
 */
export const firewall: Check = async ({ subject: { running, exec }, host }) => {
  if (running === undefined) return [unknown('only a running n3xd knows the networks of this host')];
  const wanted = running.state && hostNetworks(running.state, host?.id);
  if (wanted === undefined || needsNothing(wanted)) return [ok('this host has no bridges of n3x')];
  const ruleset = await run(exec, ['nft', '--terse', 'list', 'ruleset']);
  const found = [ok('no other firewall drops DHCP or forwarding for VMs by default')];
  const accept = (place: string, ...matches: string[]) =>
    `nft ${word(matches.map((match) => `insert rule ${place} ${match} accept`).join('; '))}`;
  const {
    message: problem,
    table,
    match,
    isNeeded,
    setting = 'net.bridge.bridge-nf-call-iptables',
  } = (await findHindrance(exec, ruleset, wanted)) ?? {};
  if (problem !== undefined) {
    const chain = dropping(ruleset, 'forward').find(({ place }) => place.replace(/ \S+$/, '') === table);
    if (chain === undefined)
      found.push(warn(problem, isNeeded ? 'n3xctl vm migrate VM --to HOST' : `sysctl -w ${setting}=0`));
    else if (!chain.rules.includes('DOCKER-USER'))
      found.push(bad(problem, accept(chain.place, ...(match ? [match] : ['iifname "n3-*"', 'oifname "n3-*"']))));
    // Docker's table is changed with iptables: Docker needs iptables, which may refuse a table that nft has written to.
    else if (match !== undefined)
      found.push(bad(problem, 'iptables -I DOCKER-USER -m conntrack --ctstate DNAT -j ACCEPT'));
    else {
      const program = chain.place.startsWith('ip6 ') ? 'ip6tables' : 'iptables';
      found.push(
        bad(problem, ['-i', '-o'].map((way) => `${program} -I DOCKER-USER ${way} n3-br+ -j ACCEPT`).join(' && ')),
      );
    }
  }
  for (const { place, rules } of wanted.networks.length === 0 ? [] : dropping(ruleset, 'input')) {
    if (!/^(?:ip|inet) /.test(place) || /n3-|dport .*\b67\b.*accept/.test(rules)) continue;
    const remedy = accept(place, 'iifname "n3-br*" meta l4proto { tcp, udp } th dport { 53, 67 }');
    found.push(warn(`chain ${place} drops by default, and has no rule for DHCP and DNS of VMs`, remedy));
  }
  return found;
};
