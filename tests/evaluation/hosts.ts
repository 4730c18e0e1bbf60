/** Hosts with the features of the NixOS module that no example and no check has. */
import { deepEqual, equal, match } from 'node:assert/strict';
import { MODULE_SOURCES } from './flake.ts';
import type { Item } from './item.ts';
import { evaluateSystem, MACHINE } from './systems.ts';

const PROXY = 'http://proxy.example.org:3128';

/** All kinds of pool, with microvm.nix's host module, nftables and a proxy. */
const FULL = `microvm.nixosModules.host {
  networking = { hostId = "01234567"; nftables = { enable = true; flushRuleset = true; }; proxy.default = "${PROXY}"; };
  boot.supportedFilesystems.zfs = true;
  systemd.services.nix-daemon.serviceConfig.OOMScoreAdjust = lib.mkDefault 250;
  systemd.slices.system.sliceConfig.MemoryMin = lib.mkDefault "64M";
  services.n3x = {
    drbd.version = 9;
    qemu.enable = true;
    netboot = { enable = true; interface = "eno1"; systems = [ "x86_64-linux" "aarch64-linux" ]; };
    joinTokenFile = "/run/secrets/n3x-token";
    restartAfterFailedBoot = true;
    settings.network.storage = "eno2";
    settings.fleetlock.listen = "[::]:7430";
    pools = {
      thin = { type = "lvm-thin"; path = "/srv/thin"; thin_pool = "vg/vms"; };
      tank = { type = "zfs"; path = "/srv/tank"; dataset = "tank/vms"; };
      safe = { type = "drbd"; path = "/srv/safe"; };
      shared = { type = "rbd"; path = "/srv/shared"; ceph_pool = "vms"; };
    };
  };
}`;

/** Pools below the initrd with scripts, and DRBD behind iptables. */
const SCRIPTED = `{
  networking.hostId = "01234567";
  boot.initrd.systemd.enable = false;
  boot.supportedFilesystems.zfs = true;
  boot.zfs.forceImportRoot = false;
  services.n3x.zfs.importPools = false;
  services.n3x.pools = {
    thin = { type = "lvm-thin"; path = "/srv/thin"; thin_pool = "vg/vms"; };
    tank = { type = "zfs"; path = "/srv/tank"; dataset = "tank/vms"; };
    safe = { type = "drbd"; path = "/srv/safe"; };
  };
}`;

/** Without microvm.nix's host module, with GRUB, and with n3x's options in the manual. */
const BARE = `{
  nixpkgs.hostPlatform = "aarch64-linux";
  boot.loader.systemd-boot.enable = false;
  boot.loader.grub = { enable = true; efiSupport = true; device = "nodev"; };
  documentation = { enable = true; nixos.includeAllModules = true; };
}`;

/** firewalld cannot open a port on one interface only, as `hostNetwork` needs it. */
const FIREWALLD = `{
  services.firewalld.enable = true;
  networking.nftables.enable = true;
  services.n3x.hostNetwork = {
    profile = "vlans";
    links = [ "eno1" ];
    interfaces.cluster = { vlan = 10; address = "10.0.10.1/24"; };
    interfaces.external.dhcp = true;
  };
}`;

/** The expression for a host of n3x with these further modules. */
export function host(modules: string): string {
  const n3x = 'n3x.nixosModules.default { services.n3x = { enable = true; openFirewall = true; }; }';
  return `lib.nixosSystem { modules = [ (${MACHINE}) ${n3x} ${modules} ]; }`;
}

/** An item for each host. */
export function hostItems(): Item[] {
  const common = { sources: MODULE_SOURCES };
  return [
    {
      ...common,
      name: 'host/full/x86_64-linux',
      text: FULL,
      expectedWarnings: [
        {
          pattern: /`boot\.zfs\.forceImportRoot` is using the default value/,
          reason: 'NixOS asks every system with ZFS to choose boot.zfs.forceImportRoot, which is not for n3x to decide',
        },
        { pattern: /never run with DRBD 9/, reason: 'this item asks for it' },
      ],
      run: async (nix) => {
        const asked = `{
          proxy = config.systemd.services.n3xd.environment.https_proxy;
          kernelWatchdog = config.services.n3x.settings.fence.kernel_watchdog;
          hasSoftdog = builtins.elem "softdog" config.boot.kernelModules;
          device = config.systemd.settings.Manager.WatchdogDevice;
          ranges = config.networking.firewall.allowedTCPPortRanges;
          afterFlush = config.networking.nftables.extraDeletions;
          lastSteps = with config.systemd.services.nftables.serviceConfig;
            map (steps: lib.hasInfix "/run/n3x/tables/*.exact" (toString (lib.last steps))) [ ExecStart ExecReload ];
          hidesGuests = lib.any (one: one.name or "" == "12-n3x-pools.rules") config.boot.initrd.services.udev.packages
            && lib.hasInfix "global_filter" config.boot.initrd.systemd.contents."/etc/lvm/lvm.conf".text;
        }`;
        const expected = {
          proxy: PROXY,
          kernelWatchdog: 'auto',
          hasSoftdog: true,
          device: '/dev/watchdog-hardware',
          ranges: [],
          afterFlush: 'include "/run/n3x/tables/*.nft"',
          lastSteps: [true, true],
          hidesGuests: true,
        };
        deepEqual(await evaluateSystem(nix, host(FULL), {}, asked), expected);
      },
    },
    {
      ...common,
      name: 'host/scripted/x86_64-linux',
      text: SCRIPTED,
      expectedWarnings: [{ pattern: /scripted initrd/i, reason: 'this item asks for it' }],
      run: async (nix) => {
        const asked = `[
          (lib.hasInfix "n3x_guest" config.boot.initrd.extraUdevRulesCommands)
          (lib.hasInfix "global_filter" config.boot.initrd.preLVMCommands)
          (lib.hasInfix "0x6e3379" config.networking.firewall.extraCommands)
          (config.boot.zfs.extraPools == [ ])
        ]`;
        deepEqual(await evaluateSystem(nix, host(SCRIPTED), {}, asked), [true, true, true, true]);
      },
    },
    {
      ...common,
      name: 'host/bare/aarch64-linux',
      text: BARE,
      run: async (nix) => {
        const user = await evaluateSystem(nix, host(BARE), {}, '[ config.users.users.microvm.group ]');
        deepEqual(user, ['kvm'], 'the runners of microvm.nix need their user');
      },
    },
    {
      ...common,
      name: 'host/firewalld/x86_64-linux',
      text: FIREWALLD,
      run: async (nix) => {
        const failed = 'map (one: one.message) (lib.filter (one: !one.assertion) config.assertions)';
        const messages = await nix.evaluate(`let inherit (${host(FIREWALLD)}) config; in ${failed}`);
        match(String(messages), /^services\.n3x\.openFirewall .* firewalld/s);
        equal((messages as string[]).length, 1, String(messages));
        await evaluateSystem(nix, host(`${FIREWALLD} { services.n3x.openFirewall = lib.mkForce false; }`));
      },
    },
  ];
}
