/** The installer, classes, layouts and profiles, with the real disko, nixos-hardware and jetpack-nixos. */
import { deepEqual, match, ok, rejects } from 'node:assert/strict';
import { type DiskLayout, diskLayoutSchema } from '@n3x/core/model/netboot/install';
import { MODULE_SOURCES } from './flake.ts';
import { GARBAGE_DEFAULTS, GARBAGE_FACTS } from './garbage.ts';
import type { Item, Nix } from './item.ts';
import { evaluateSystem } from './systems.ts';

/** The files that these systems are made from. */
export const MACHINE_SOURCES = [...MODULE_SOURCES, 'nix/hardware/', 'nix/layouts/', 'nix/provision/'];

const CLASS = 'default disko.nixosModules.disko { documentation.enable = false; system.stateVersion = "26.11"; }';
const X86 = '{ nixpkgs.hostPlatform = "x86_64-linux"; }';
const JETSON = `layout-xfs profile-jetson-orin-nano jetpack-nixos.nixosModules.default { nixpkgs.config.allowUnfree = true; }`;
const SYSTEM = '(callFlake ./.).system';

function flake(modules: string) {
  const system = `nixpkgs.lib.nixosSystem { modules = with n3x.nixosModules; [ ${modules} ]; }`;
  return {
    'flake.nix': `{ outputs = { nixpkgs, n3x, disko, nixos-hardware, jetpack-nixos, ... }: { system = ${system}; }; }`,
  };
}

function item(
  name: string,
  modules: string,
  run: (nix: Nix, files: ReturnType<typeof flake>) => Promise<unknown>,
): Item {
  return {
    name: `machine/${name}`,
    sources: MACHINE_SOURCES,
    text: modules,
    run: async (nix) => void (await run(nix, flake(modules))),
  };
}

/** n3xd's own schema reads the layout, and disko's script may name no other devices. */
function classItem(name: string, modules: string, expected: Partial<DiskLayout>): Item {
  return item(name, `${CLASS} ${modules}`, async (nix, files) => {
    const more = `with config.system.build;
      [ n3xLayout config.disko.devices._destroyFormatMount ${GARBAGE_FACTS} n3xInstall.drvPath (config.system.build.n3xImage.drvPath or null) ]`;
    const [found, script, garbage] = (await evaluateSystem(nix, SYSTEM, files, more)) as [unknown, string, unknown];
    deepEqual(garbage, GARBAGE_DEFAULTS);
    const layout = diskLayoutSchema.parse(found);
    deepEqual(layout, { ...layout, ...expected });
    const allowed = [
      '/dev/null',
      '/dev/disk/by-n3x/main',
      ...(layout.disks['main'] ?? []).map((label) => `/dev/disk/by-partlabel/${label}`),
    ];
    const named: string[] = script.replace(/^\s*#.*$/gm, '').match(/\/dev\/[\w/-]+/g) ?? [];
    ok(named.includes('/dev/disk/by-n3x/main'));
    deepEqual(
      named.filter((one) => !allowed.includes(one)),
      [],
    );
  });
}

/** An item for each system. */
export function machineItems(): Item[] {
  const image = (nix: Nix, files: ReturnType<typeof flake>) =>
    evaluateSystem(nix, SYSTEM, files, 'config.system.build.n3xImage.drvPath');
  return [
    item('installer/x86_64-linux', 'installer', image),
    item('installer/aarch64-linux', 'installer { nixpkgs.hostPlatform = "aarch64-linux"; }', image),
    item(
      'installer/stick',
      'installer { n3x.installer.servers = [ "/ip4/192.0.2.1/tcp/7420/p2p/12D3KooW" ]; }',
      (nix, files) => nix.evaluate(`${SYSTEM}.config.system.build.n3xIso.drvPath`, files),
    ),
    classItem('xfs-bios', `${X86} layout-xfs profile-generic { boot.loader.systemd-boot.enable = false; }`, {
      firmware: ['bios'],
      mounts: ['/', '/boot'],
      netboots: false,
    }),
    classItem('zfs-n100', 'layout-zfs profile-intel-n100 nixos-hardware.nixosModules.common-cpu-intel', {
      firmware: ['uefi'],
      pools: ['zfs:n3x'],
    }),
    classItem('netboot', `${X86} layout-netboot profile-generic`, { netboots: true, mounts: ['/var'] }),
    classItem('jetson', `${JETSON} { hardware.nvidia-jetpack.majorVersion = "6"; }`, { system: 'aarch64-linux' }),
    item(
      'wrong',
      `${CLASS} layout-xfs profile-intel-n100 { disko.devices.disk.main.device = nixpkgs.lib.mkForce "/dev/sda"; }`,
      async (nix, files) => {
        await rejects(
          nix.evaluate(`${SYSTEM}.config.system.build.n3xLayout`, files),
          /the device \/dev\/disk\/by-n3x\/main/,
        );
        const failed = `map (one: one.message) (lib.filter (one: !one.assertion) ${SYSTEM}.config.assertions)`;
        match(String(await nix.evaluate(failed, files)), /needs nixos-hardware/);
      },
    ),
  ];
}
