/**
 * Builds the firewall rules for the ports of the cluster's virtual IP. The kernel forwards them, so no data passes
 * n3xd.
 */
import type { HostNetworks } from '@n3x/core/ports/networks';

/** The NixOS module lets packets with this mark through the host's firewall. */
export const ADMITTED_MARK = '0x6e3378';

/**
 * Returns the rules by hook: `to` comes before routing, `out` after it, and `input` at the host's input. `local` is
 * this host's own address, and the set `peers4` has those of the other hosts.
 */
export function clusterPortRules({ clusterPorts = [], local }: HostNetworks): Record<'to' | 'out' | 'input', string[]> {
  const addresses = [...new Set(clusterPorts.map(({ address }) => address))];
  return {
    to: clusterPorts.flatMap(({ address, protocol, port, targets }) => {
      const match = `ip daddr ${address} ${protocol} dport ${port} fib daddr type local`;
      // No VM runs for this port. Drop its packets, so that no program of the host answers in the VM's place.
      if (targets.length === 0) return `${match} drop`;
      // Round robin: each rule takes an equal share of the connections that the earlier rules have left.
      return targets.map((target, at) => {
        const share = at === targets.length - 1 ? '' : ` numgen inc mod ${targets.length - at} 0`;
        return `${match}${share} dnat ip to ${target.address}:${target.port}`;
      });
    }),
    // The answer must return through this host.
    out: addresses.map((address) => `ct status dnat ct original ip daddr ${address} masquerade`),
    /** Mark forwarded connections whose target is a port of this host, so that the host's firewall accepts them. */
    input: clusterPorts.flatMap(({ protocol, targets }) =>
      targets
        .filter(({ address }) => address === local)
        .flatMap(({ port }) =>
          ['ip saddr @peers4', 'ct status dnat'].map(
            (from) => `${protocol} dport ${port} ${from} meta mark set ${ADMITTED_MARK}`,
          ),
        ),
    ),
  };
}
