import type { HostPaths } from '@n3x/core/model/host/paths';
import t from 'tap';
import { PathFinder } from './path-finder.ts';

const link = (ifname: string, local: string, prefixlen: number, type?: string) => ({
  ifname,
  flags: ['UP'],
  mtu: 1280,
  addr_info: [{ family: 'inet', local, prefixlen }],
  ...(type && { linkinfo: { info_kind: 'tun', info_data: { type } } }),
});
const LINKS = [
  link('eth0', '192.168.1.1', 24),
  link('tailscale0', '100.64.0.1', 32, 'tun'),
  link('vm1', '10.0.0.0', 32, 'tap'),
];
const ROUTES = [
  { dst: '192.168.1.2', dev: 'eth0', prefsrc: '192.168.1.1' },
  { dst: '100.64.0.2', dev: 'tailscale0', prefsrc: '100.64.0.1' },
];
const multiaddr = (address: string) => `/ip4/${address}/tcp/7420`;

t.test('a known LAN stays the path while the host answers there', async (t) => {
  let remote = '';
  let isAnswering = true;
  let found: HostPaths | undefined;
  const finder = new PathFinder({
    exec: (async (command: string[]) => ({
      code: 0,
      stderr: '',
      stdout: command.includes('address')
        ? JSON.stringify(LINKS)
        : ROUTES.map((one) => JSON.stringify([one])).join('\n'),
    })) as never,
    journal: { log: (...line) => t.fail(JSON.stringify(line)) },
    chosenLink: null,
    ownAddresses: () => LINKS.map(({ addr_info }) => multiaddr(addr_info[0]?.local ?? '')),
    connected: () => [{ id: 2, addresses: ROUTES.map(({ dst }) => multiaddr(dst)), remotes: [multiaddr(remote)] }],
    onFound: (paths) => (found = paths),
    answers: async () => isAnswering,
  });
  const pathWith = async (address: string) => {
    remote = address;
    await finder.lookAgain();
    return found?.peers[0]?.kind;
  };
  t.equal(await pathWith('100.64.0.2'), 'tunnel', 'another site may have the same subnet');
  t.equal(await pathWith('192.168.1.2'), 'lan');
  t.equal(await pathWith('100.64.0.2'), 'lan');
  isAnswering = false;
  t.equal(await pathWith('100.64.0.2'), 'tunnel');
  t.same(
    found?.tunnels.map((one) => one.link),
    ['tailscale0'],
    "a guest's tap is no VPN",
  );
  finder.stop();
});
