/** A lab as a home network. */
import { spawn } from 'node:child_process';
import { NETWORK_FILE } from '../host-root.ts';
import type { Lab } from '../lab.ts';
import { filesOf, planned } from '../machine/network-plan.ts';

/** The first three bytes of the lab's addresses. */
const LAN = '10.77.0';

/** The files of a host with the bridge that the NixOS module describes. */
export async function withBridge(number: number, lan = LAN) {
  const cluster = { address: `${lan}.${number}/24`, bridge: 'br0' };
  const [plan = { problems: [] }] = await planned([{ profile: 'simple', links: ['host0'], interfaces: { cluster } }]);
  return {
    ...filesOf(plan),
    'etc/systemd/system/systemd-networkd-wait-online.service.d/lab.conf': '',
    // The lab reads the host's address from its own file.
    [NETWORK_FILE]: `[Match]\nName=none\n[Network]\nAddress=${cluster.address}\n`,
  };
}

/** Starts dnsmasq as the router. */
export function startRouter(lab: Lab, lan = LAN): void {
  const [nsenter, ...inLab] = lab.enter();
  // With sequential addresses, a guest that came as another client would get another one. It ends with the lab's processes.
  const ROUTER =
    '--no-daemon --conf-file=/dev/null --port=0 --interface=lab --leasefile-ro --no-ping --dhcp-sequential-ip';
  spawn(nsenter, [...inLab, '--pid', 'dnsmasq', ...ROUTER.split(' '), `--dhcp-range=${lan}.100,${lan}.150`], {
    stdio: 'ignore',
  }).unref();
}
