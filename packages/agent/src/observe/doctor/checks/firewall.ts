/** Checks whether the firewalls of other programs block the traffic of VMs on networks. */
import { hostNetworks } from '@n3x/core/host/networks/host-networks';
import { needsNoNetworking } from '@n3x/core/ports/networks';
import { findHindrance } from '../../../drivers/network/other-firewalls.ts';
import { call, run } from '../../../drivers/network/programs.ts';
import { bad, ok, shellWord, unknown, warn } from '../survey/check-result.ts';
import type { Check } from '../survey/survey.ts';

/**
 * Finds the chains that drop by default at a hook, in the output of `nft list ruleset`. `place` is a chain's family,
 * table and name, and `rules` is the text of its whole table.
 */
function droppingChains(ruleset: string, hook: string): { place: string; rules: string }[] {
  return ruleset.split(/^table /m).flatMap((rules) => {
    const chain = new RegExp(`chain (\\S+) \\{\\s+type filter hook ${hook} .*policy drop;`).exec(rules)?.[1];
    return chain === undefined ? [] : { place: `${rules.split(' ', 2).join(' ')} ${chain}`, rules };
  });
}

/**
 * Reads the nftables rules, and reports those that block forwarding, DHCP or DNS for VMs, with a command that fixes
 * each.
 */
export const firewall: Check = async ({ subject: { running, exec, config }, host }) => {
  if (config.network.filterUserNetworking && (await call(exec, ['nft', '--version'])).spawnError === 'ENOENT')
    return [bad('n3xd does not find nft, so VMs with user networking cannot start', 'apt-get install nftables')];
  if (running === undefined) return [unknown('only a running n3xd knows the networks of this host')];
  const wanted = running.state && hostNetworks(running.state, host?.id);
  if (wanted === undefined || needsNoNetworking(wanted)) return [ok('this host has no bridges of n3x')];
  const ruleset = await run(exec, ['nft', '--terse', 'list', 'ruleset']);
  const found = [ok('no other firewall drops DHCP or forwarding for VMs by default')];
  const acceptCommand = (place: string, ...matches: string[]) =>
    `nft ${shellWord(matches.map((match) => `insert rule ${place} ${match} accept`).join('; '))}`;
  // `table` drops the packets, and `match` selects those that it must accept. Otherwise the fix is to turn off the
  // sysctl `setting`, unless Kubernetes needs it (`isNeeded`).
  const {
    message: problem,
    table,
    match,
    isNeeded,
    setting = 'net.bridge.bridge-nf-call-iptables',
  } = (await findHindrance(exec, ruleset, wanted)) ?? {};
  if (problem !== undefined) {
    const chain = droppingChains(ruleset, 'forward').find(({ place }) => place.replace(/ \S+$/, '') === table);
    if (chain === undefined)
      found.push(warn(problem, isNeeded ? 'n3xctl vm migrate VM --to HOST' : `sysctl -w ${setting}=0`));
    else if (!chain.rules.includes('DOCKER-USER'))
      found.push(bad(problem, acceptCommand(chain.place, ...(match ? [match] : ['iifname "n3-*"', 'oifname "n3-*"']))));
    // Docker's table is changed with iptables: Docker needs iptables, which may refuse a table that nft has written to.
    else if (match !== undefined)
      found.push(bad(problem, 'iptables -I DOCKER-USER -m conntrack --ctstate DNAT -j ACCEPT'));
    else {
      const program = chain.place.startsWith('ip6 ') ? 'ip6tables' : 'iptables';
      found.push(
        bad(problem, ['-i', '-o'].map((flag) => `${program} -I DOCKER-USER ${flag} n3-br+ -j ACCEPT`).join(' && ')),
      );
    }
  }
  for (const { place, rules } of wanted.networks.length === 0 ? [] : droppingChains(ruleset, 'input')) {
    // Skip a table that does not filter IPv4, or that already has a rule for n3x's interfaces or for DHCP (port 67).
    if (!/^(?:ip|inet) /.test(place) || /n3-|dport .*\b67\b.*accept/.test(rules)) continue;
    const remedy = acceptCommand(place, 'iifname "n3-br*" meta l4proto { tcp, udp } th dport { 53, 67 }');
    found.push(warn(`chain ${place} drops by default, and has no rule for DHCP and DNS of VMs`, remedy));
  }
  return found;
};
