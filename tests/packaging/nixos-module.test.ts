import { resolve } from 'node:path';
import { DRBD_DIRECTORY } from '@n3x/agent/drivers/storage/mirrors/drbd-engine';
import { PEER_MARK } from '@n3x/agent/drivers/storage/mirrors/peer-ports';
import { FIRST_MINOR, MIRROR_PORTS } from '@n3x/core/model/mirror/mirror';
import t from 'tap';
import { evaluate, nixpkgsLib } from './nixpkgs-lib.ts';

const ROOT = resolve(import.meta.dirname, '..', '..');

const lib = nixpkgsLib();

t.test('the module', async (t) => {
  const module = (settings: string, more = ''): Record<string, unknown> =>
    evaluate(
      `import ${ROOT}/tests/packaging/evaluate-module.nix { lib = import ${lib}; settings = ${settings}; ${more} }`,
    ) as Record<string, unknown>;

  t.match(
    module('{ }'),
    { unit: null, users: { length: 0 }, ports: { length: 0 } },
    'it does nothing unless it is turned on',
  );

  t.match(module('{ enable = true; pools.fast = { path = "/mnt/fast"; replicate = "5m"; }; }'), {
    settings: { pools: [{ name: 'fast', path: '/mnt/fast', replicate: '5m' }] },
    unit: { unitConfig: { WantsMountsFor: ['/mnt/fast'] } },
  });

  const plain = module('{ enable = true; settings.labels.zone = "x"; }');
  t.match(plain, {
    failed: { length: 0 },
    ports: { length: 0 },
    users: ['microvm', 'n3x-nix'],
    groups: ['n3x', 'n3x-nix'],
    settings: { nix: { user: 'n3x-nix' } },
    check: /bin\/n3xd --config \$out --check-config/,
    unit: { stopIfChanged: false, serviceConfig: { Type: 'notify', RuntimeDirectoryPreserve: true } },
  });
  t.match(plain, { settings: { nix: { nixpkgs: /^github:/, microvm: /^github:/ } } }, 'a host that knows no sources');
  const { restartTriggers } = plain['unit'] as { restartTriggers: readonly string[] };
  t.notMatch(restartTriggers.join(), /zone/, 'a label does not restart n3xd');

  t.match(plain, {
    kernelParams: { length: 0 },
    nixDaemon: { OOMScoreAdjust: 1000, OOMPolicy: 'continue', CPUWeight: 20, IOWeight: 20 },
    systemSlice: { MemoryMin: '320M' },
    rolloutUnit: {
      wantedBy: ['sysinit.target', 'emergency.target', 'rescue.target'],
      unitConfig: { DefaultDependencies: false },
      serviceConfig: { ExecStart: /^\/bin\/sh \/nix\/store\/\S+-rollout-boot\.sh \/var\/lib\/n3x\/rollout\/change$/ },
    },
  });
  t.match(module('{ enable = true; restartAfterFailedBoot = true; }'), {
    kernelParams: ['panic=30', 'boot.panic_on_fail'],
  });

  const watchdog = (found: Record<string, unknown>) => [
    Object(found['settings']).fence.kernel_watchdog,
    [found['kernelModules']].flat().includes('softdog'),
    found['watchdogDevice'],
  ];
  t.same(watchdog(plain), ['auto', true, '/dev/watchdog-hardware'], "the kernel's watchdog is on");
  t.same(watchdog(module('{ enable = true; }', 'boot.isContainer = true;')), [false, false, null]);
  t.same(watchdog(module('{ enable = true; settings.fence.kernel_watchdog = false; }')), [false, false, null]);
  const withIpmi = module('{ enable = true; }', 'boot.kernelModules = [ "ipmi_watchdog" ];');
  t.same(watchdog(withIpmi), ['auto', true, '/dev/watchdog']);
  t.match(withIpmi['softdogOrder'], /^softdep softdog pre: ipmi_si .*ipmi_watchdog\n$/, 'IPMI gets the old device');
  t.equal(plain['softdogOrder'], null);

  t.match(plain, { firewall: { interfaces: { 'n3-br+': { allowedUDPPorts: [53, 67] } } } });
  const { firewall, nftables, nftablesUnit } = module('{ enable = true; openFirewall = true; }', 'nftables = true;');
  t.match(nftables, { extraDeletions: /^include "\/run\/n3x\/tables\/\*\.nft"$/ }, 'a flush keeps the tables of n3xd');
  t.match(nftablesUnit, { ExecReload: [/^-\S+\/nft 'include "\/run\/n3x\/tables\/\*\.exact"'$/] });
  t.match(firewall, { allowedUDPPorts: [7420, 7421], extraInputRules: /iifname "n3-br\*" udp dport 67 accept/ });

  const withPool = (keys: string, more = '') =>
    module(`{ enable = true; settings.pools = [ { name = "p"; path = "/srv/p"; ${keys} } ]; }`, more);
  const thin = withPool('type = "lvm-thin"; thin_pool = "vg/vms";');
  t.match(thin, { failed: { length: 0 }, udev: [{ name: /12-n3x-pools/, text: /dm\/name/ }] });
  t.match(JSON.stringify(thin['unit']), /lvm2.*thin-provisioning-tools/);
  t.notMatch(JSON.stringify(thin['udev']), /zvol_id/);
  t.same(thin['initrdUdev'], [thin['udev']].flat().slice(0, 1), 'the initrd has the same rules');
  const withZfs = (isEnabled: boolean) =>
    withPool(
      'type = "zfs"; dataset = "tank/vms";',
      `boot.zfs = { enabled = ${isEnabled}; package = { type = "derivation"; outPath = "/nix/store/zfs"; }; };`,
    );
  t.match(withZfs(true), { zfsPools: ['tank'], udev: [{ text: '"/nix/store/zfs/lib/udev/zvol_id $devnode"' }] });
  t.match(withZfs(false), { failed: [/this system has no ZFS/] });

  const withDrbd = (version: number) =>
    module(
      `{ enable = true; openFirewall = true; drbd.version = ${version}; pools.p = { type = "drbd"; path = "/p"; }; }`,
      'boot.kernelPackages.drbd = { name = "drbd9"; meta.broken = true; };',
    );
  const drbd8 = withDrbd(8);
  t.match(drbd8, {
    drbd: { enable: true, config: `include "${DRBD_DIRECTORY}/*.res";` },
    firewall: {
      allowedTCPPortRanges: { length: 0 },
      extraCommands: `--mark ${PEER_MARK} -j nixos-fw-accept`,
    },
  });
  t.match(withDrbd(9), {
    failed: [/DRBD 9 does not build/],
    extraModules: [{ name: 'drbd9' }],
    warnings: [/never run/],
  });
  const ceph = withPool('type = "rbd"; ceph_pool = "vms";');
  t.match(JSON.stringify(ceph['unit']), /ceph-client/);
  for (const host of [drbd8, ceph]) {
    t.match(host, { udev: [{ text: /backing_file.*"rbd\*".*SYMLINK\+="n3x-mirrors\/%k"/s }] });
    const rejected = [...String(host['lvmConfig']).matchAll(/"r\|(.*?)\|"/g)].map(([, one = '']) => new RegExp(one));
    const isRead = (name: string) => !rejected.some((one) => one.test(`/dev/${name}`));
    const minors = [FIRST_MINOR, FIRST_MINOR + MIRROR_PORTS.count - 1];
    const own = ['drbd2', 'drbd1000', 'loop0', 'rbd0'];
    const guests = [...minors.map((minor) => `drbd${minor}`), 'n3x-mirrors/loop1', 'n3x-mirrors/rbd1p2'];
    t.same([...own, ...guests].filter(isRead), own, 'LVM reads no mirror');
  }

  t.hasStrict(plain, { useNetworkd: false, networkd: null }, 'without hostNetwork it leaves the links alone');
  const withVlan = (vlan: number) =>
    module(`{ enable = true; openFirewall = true; hostNetwork = {
        profile = "vlans"; links = [ "eno1" ]; interfaces.external.dhcp = true;
        interfaces.cluster = { vlan = 10; address = "10.0.10.1/24"; };
        interfaces.storage = { vlan = ${vlan}; address = "10.0.20.1/24"; };
      }; }`);
  const described = withVlan(20);
  t.same([described['failed'], described['ports']], [[], []]);
  t.match(described, {
    useNetworkd: true,
    networkd: { enable: true, netdevs: { '20-n3x-storage': { vlanConfig: { Id: 20 } } } },
    settings: { network: { trunk: 'eno1', cluster: 'cluster', storage: '10.0.20.1' } },
    firewall: { interfaces: { cluster: { allowedTCPPorts: [7420] }, storage: { allowedTCPPorts: [7422] } } },
  });
  t.match(withVlan(10), { failed: [/cluster already has VLAN 10/] });
  const byHand = module('{ enable = true; openFirewall = true; settings.network.storage = "eno2"; }');
  t.same(byHand['ports'], [7420, 7422]);

  const withGrub = module('{ enable = true; }', 'boot.loader.grub = { enable = true; efiSupport = true; };');
  t.match(JSON.stringify(withGrub['unit']), /grub2_efi/);

  const withCache = module(
    '{ enable = true; settings.nix.extra_config = "substituters = https://cache.example.org"; }',
  );
  t.match(withCache, { users: ['microvm'], settings: { nix: { user: 'root' } } });
  t.notMatch(withCache, { users: ['microvm', 'n3x-nix'] }, 'Nix takes caches from root only');

  const hostModule = `hostModule = { lib, ... }: { options.microvm = {
      host.enable = lib.mkOption { default = true; };
      stateDir = lib.mkOption { default = "/var/lib/microvms"; };
      vms = lib.mkOption { default = { }; };
    }; };`;
  t.match(module('{ enable = true; }', hostModule), { unit: { serviceConfig: { RestrictNamespaces: true } } });
  for (const own of ['supervisor = "direct"', 'state_dir = "/srv/vms"']) {
    const { unit } = module(`{ enable = true; settings.microvm.${own}; }`, hostModule);
    t.notMatch(unit, { serviceConfig: { RestrictNamespaces: true } }, `VMs need more with ${own}`);
  }

  const open = module(
    '{ enable = true; openFirewall = true; settings.listen.addresses = [ "/ip4/192.0.2.1/tcp/7421" ]; }',
  );
  t.match(open, { ports: [7421] });
  const watched = (more: string) => module(`{ enable = true; metrics.enable = true; ${more} }`);
  t.same(watched('openFirewall = true;')['ports'], [7420]);
  t.match(watched('metrics.openFirewall = true; metrics.tokenFile = "/run/token";'), {
    ports: [9420],
    settings: { metrics: { listen: '0.0.0.0:9420', token_file: '/run/token' } },
  });
  const fleetlock = module('{ enable = true; openFirewall = true; settings.fleetlock.listen = "[::]:7430"; }');
  t.match(fleetlock, { ports: [7420, 7430] });
  const remote = (more: string) =>
    module(`{ enable = true; settings.api.listen = [ "0.0.0.0:7443" "[::]:7443" "127.0.0.1:7444" ]; ${more} }`);
  t.same(remote('openFirewall = true;')['ports'], [7420, 7443]);
  t.same(remote('openFirewall = true; settings.role = "agent";')['ports'], [7420]);
  t.same(remote('settings.api.sockets = [ { path = "/run/n3x/ci.sock"; group = "ci"; user = "ci"; } ];')['ports'], []);
  const withToken = (path: string) => module(`{ enable = true; joinTokenFile = "${path}"; }`);
  t.match(withToken('/run/token'), { unit: { serviceConfig: { LoadCredential: 'join-token:/run/token' } } });
  t.throws(() => withToken('/nix/store/00000000000000000000000000000000-token'));
  t.match(module('{ enable = true; }', 'proxy.https_proxy = "http://proxy.example.org:3128";'), {
    unit: { environment: { https_proxy: 'http://proxy.example.org:3128', NIX_REMOTE: 'daemon' } },
  });
  t.match(module('{ enable = true; settings.microvm.supervisor = "systemd"; }'), {
    failed: [/microvm\.nixosModules\.host/],
  });
});
