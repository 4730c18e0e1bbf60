/**
 * A homelab of three hosts with systemd-networkd. Only n1 has the guests of `guests.nix`, their bridges, their NAT and their
 * secrets. The lab's own network is the LAN, and n1 and n2 call their bridges to it by different names. n3 has none.
 */
import type { VmView } from '@n3x/core/api/schemas';
import { until } from '../../e2e/until.ts';
import type { Host } from '../host.ts';
import { CHECKOUT, type Files, PACKAGE } from '../host-root.ts';
import { LAB_ADDRESS, Lab } from '../lab.ts';
import { ctl, FLAKE, filesOf, giveFlake, STEP_MS, sh } from '../own-data/wiki.ts';
import { run } from '../run-command.ts';

export const ADDRESSES = {
  nat: '10.1.0.10',
  direct: '10.77.0.102',
  lan: '10.77.0.103',
  inner: '10.2.0.10',
  etc: '10.2.0.11',
  routed: '10.3.0.6',
  peer: '10.1.0.11',
  hop: '10.3.0.8',
};
export type Guest = keyof typeof ADDRESSES;

const NETWORKD = 'etc/systemd/network';
/** A guest runs what is posted to this path. */
export const SHELL_PAGE = `mkdir -p /www/cgi-bin; printf '#!/bin/sh\\\\necho; echo "$REMOTE_ADDR"; sh 2>\\&1' >/www/cgi-bin/sh; chmod +x /www/cgi-bin/sh`;

function bridge(name: string, network: string, ports: string): Files {
  return {
    [`${NETWORKD}/20-${name}.netdev`]: `[NetDev]\nName=${name}\nKind=bridge\n`,
    [`${NETWORKD}/20-${name}.network`]: `[Match]\nName=${name}\n[Network]\n${network}\n`,
    ...(ports && { [`${NETWORKD}/05-${name}-ports.network`]: `[Match]\nName=${ports}\n[Network]\nBridge=${name}\n` }),
  };
}

/** The files that put the card of the host with this number into a bridge, with these taps. */
export function lanBridge(name: string, number: number, taps = ''): Files {
  return bridge(name, `Address=10.77.0.${number}/24\nGateway=${LAB_ADDRESS}`, `host0 ${taps}`);
}

function routedTap(tap: string, address: string): Files {
  return {
    [`${NETWORKD}/30-${tap}.network`]: `[Match]\nName=${tap}\n[Network]\nAddress=10.3.0.0/32\n[Route]\nDestination=${address}/32\n`,
  };
}

/** Like NixOS's firewall with only the cluster's port open, and the rules that n3x's module always adds. */
const CLOSED: Files = {
  'etc/closed.nft': `table inet nixos-fw {
  chain input {
    type filter hook input priority filter;
    meta mark 0x6e3378 accept
    udp dport 7421 drop
  }
}`,
  'etc/systemd/system/n3xd.service.d/closed.conf': '[Service]\nExecStartPre=+/usr/sbin/nft -f /etc/closed.nft\n',
};

/** In the form of NixOS's `networking.nat`, with a port forward. */
const FIREWALL = `table ip nixos-nat {
  chain pre { type nat hook prerouting priority dstnat; iifname "br-lan" tcp dport 8080 dnat to ${ADDRESSES.nat}:80; }
  chain post {
    type nat hook postrouting priority srcnat;
    iifname { "br-nat" } oifname "br-lan" masquerade
    ip saddr { 10.3.0.0/24 } oifname "br-lan" masquerade
  }
}`;
const ORIGIN: Files = {
  ...lanBridge('br-lan', 1, 'vm-lan'),
  ...bridge('br-nat', 'Address=10.1.0.1/24', 'vm-nat vm-peer'),
  ...bridge('br-inner', 'Address=10.2.0.1/24', 'vm-inner vm-etc'),
  ...routedTap('vm-routed', ADDRESSES.routed),
  ...routedTap('vm-hop', ADDRESSES.hop),
  ...CLOSED,
  'etc/nftables.conf': FIREWALL,
  // The ports with which other hosts reach its guests.
  'etc/sysctl.d/ports.conf': 'net.ipv4.ip_local_port_range = 60000 65535\n',
  'etc/systemd/system/lab-origin.service': `[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/sbin/nft -f /etc/nftables.conf
ExecStart=/bin/sh -ec 'echo 1 >/proc/sys/net/ipv4/ip_forward; mkdir -p /run/agenix /run/secrets/direct /etc/secrets /persist/guests/lan /persist/microvms/inner; \\
  echo of-nat >/run/agenix/token; echo of-direct >/run/secrets/direct/key; echo of-etc >/etc/secrets/key'
`,
  'etc/systemd/system/n3xd.service.d/origin.conf': '[Unit]\nRequires=lab-origin.service\nAfter=lab-origin.service\n',
};

export class Homelab {
  readonly lab: Lab;
  /** The host on which n3xctl runs. */
  asked: Host;

  private constructor(lab: Lab) {
    this.lab = lab;
    this.asked = lab.host('n2');
  }

  static async start(): Promise<Homelab> {
    const lab = await Lab.start({ files: { n1: ORIGIN, n2: { ...lanBridge('lan0', 2), ...CLOSED } } });
    try {
      const n1 = lab.host('n1');
      await giveFlake(n1);
      await n1.write(filesOf(`${CHECKOUT}/examples/tiny-guest`, `${FLAKE}/tiny`));
      await n1.write({
        'srv/page.sed': `/^uid=/i ${SHELL_PAGE}\n/^ip link set lo up/i networks=$(value lab.network | tr + ' ')\n`,
      });
      await sh(
        n1,
        `cd ${FLAKE}/tiny; sed -i -f /srv/page.sed guest-init.sh; sed -i 's/ af_packet / af_packet qemu_fw_cfg /' microvm-run.sh`,
      );
      for (const host of lab.hosts) await sh(host, 'mkdir -p /persist');
      await lab.form();
      return new Homelab(lab);
    } catch (error) {
      await lab.destroy();
      throw error;
    }
  }

  /** Hands the guests of n1 over, as its activation does. */
  async deploy(collection: object): Promise<void> {
    const nix = `${PACKAGE}/lib/n3x/tests/hosts/homelabs/host.nix --argstr collection '${JSON.stringify(collection)}'`;
    await sh(
      this.lab.host('n1'),
      `nix-build -o /srv/runners ${nix} -A runners
      nix-instantiate --eval --strict --json --read-write-mode ${nix} -A file >/srv/deploy.json
      n3xctl --timeout 6m host deploy --yes --file /srv/deploy.json`,
    );
  }

  ctl(line: string): Promise<string> {
    return ctl(this.asked, line);
  }

  vm(name: Guest): Promise<VmView> {
    return this.asked.ask<VmView>(`/v1/vms/${name}`);
  }

  /** Runs a script on a machine of the LAN that is no host. */
  onLan(script: string): Promise<string> {
    return run([...this.lab.enter(), 'sh', '-ec', script]).then(({ stdout }) => stdout);
  }

  /** Runs a script in a guest, by way of its address. Returns its output, and the address at which the guest sees its client. */
  async ask(from: Host | 'lan', guest: Guest | string, script: string): Promise<{ client: string; output: string }> {
    const address = ADDRESSES[guest as Guest] ?? guest;
    const curl = `curl -sf --noproxy '*' --connect-timeout 2 -m 20 -d '${script}' http://${address}/cgi-bin/sh || true`;
    const text = await until(
      `${guest} answers`,
      STEP_MS,
      async () => (await (from === 'lan' ? this.onLan(curl) : sh(from, curl))) || undefined,
    );
    const [client = '', ...lines] = text.trim().split('\n');
    return { client: client.replace(/^\[::ffff:|\]$/g, ''), output: lines.join('\n') };
  }

  /** Which of these addresses a guest reaches, once it reaches all that are `expected`. */
  async reached(
    from: Host | 'lan',
    guest: Guest,
    expected: readonly string[],
    others: readonly string[] = [],
  ): Promise<string[]> {
    const ping = async (addresses: readonly string[]) => {
      const script = `for one in ${addresses.join(' ')}; do ping -c 1 -W 1 $one >/dev/null 2>/dev/null && echo $one; done`;
      return (await this.ask(from, guest, script)).output.split('\n').filter(Boolean);
    };
    let last: string[] = [];
    await until(`${guest} reaches ${expected.join(', ')}`, STEP_MS, async () => {
      last = await ping(expected);
      return last.length === expected.length;
    });
    return [...last, ...(await ping(others))];
  }
}
