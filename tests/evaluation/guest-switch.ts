/** Which changes of a real NixOS guest leave its runner fit for a switch in place. */
import { equal, match, notEqual, ok } from 'node:assert/strict';
import { readRunnerFiles } from '@n3x/agent/drivers/microvm/runner';
import { writeFlake } from '@n3x/core/guest/flake-writer';
import { systemToSwitchTo } from '@n3x/core/guest/runner-difference';
import { testGuest } from '@n3x/core/guest/test-guests';
import type { Item } from './item.ts';
import { layOut } from './runners.ts';

const SOURCES = [
  'packages/core/src/guest/',
  'packages/core/src/base/nix-text.ts',
  'nix/guest-switch.nix',
  'packages/agent/src/drivers/microvm/runner.ts',
  'tests/evaluation/guest-switch.ts',
];
const DATA = { name: 'data', sizeMib: 512, mountPoint: '/var/lib/data', fsType: 'ext4' } as const;

const SYSTEMS = {
  generated: '(callFlake ./.).nixosConfigurations.web',
  'shared-store': `lib.nixosSystem {
    modules = [ microvm.nixosModules.microvm n3x.nixosModules.guest-switch {
      nixpkgs.hostPlatform = "x86_64-linux";
      microvm.shares = [ { tag = "store"; source = "/nix/store"; mountPoint = "/nix/.ro-store"; } ];
      system.stateVersion = lib.trivial.release;
    } ];
  }`,
};

const SERVICE = `{
  services.nginx.enable = true;
  users.users.alice.isNormalUser = true;
  networking.firewall.allowedTCPPorts = [ 80 ];
}`;
const KERNEL = '({ pkgs, ... }: { boot.kernelPackages = pkgs.linuxPackages_latest; })';

interface Evaluated {
  readonly runner: string;
  readonly system: string;
  readonly hasProgram: boolean;
  /** What `guest-switch.sh` compares in the guest. */
  readonly mustStay: string;
  /** The packages in its `PATH`. */
  readonly packages: readonly string[];
}

function switchItem([name, system]: [string, string]): Item {
  return {
    name: `guest/switch/${name}`,
    sources: SOURCES,
    run: async (nix) => {
      const { files } = writeFlake(
        testGuest('web', { volumes: [DATA], sshKeys: [`ssh-ed25519 ${'A'.repeat(68)}`] }, { secrets: ['password'] }),
      );
      const evaluate = async (module: string) => {
        const expression = `let inherit ((${system}).extendModules { modules = [ ${module} ]; }) config; in {
          runner = config.microvm.declaredRunner.drvPath;
          system = config.system.build.toplevel.outPath;
          hasProgram = config.system.switch.enable;
          mustStay = "\${config.system.modulesTree} \${config.environment.etc.fstab.source}";
          packages = map lib.getName config.environment.systemPackages;
        }`;
        const found = (await nix.evaluate(expression, files)) as Evaluated;
        return { ...found, files: await readRunnerFiles(layOut(nix.store, found.runner)) };
      };
      const booted = await evaluate('{ }');
      ok(booted.hasProgram, 'the guest has no switch-to-configuration');
      for (const tool of ['coreutils', 'gnugrep', 'gnused', 'gnutar', 'gzip', 'systemd', 'util-linux'])
        ok(
          booted.packages.some((one) => one.startsWith(tool)),
          `the guest lacks ${tool}`,
        );
      if (name === 'generated')
        equal((await evaluate('n3x.nixosModules.guest-switch')).runner, booted.runner, 'the module doubles the agent');
      const next = await evaluate(SERVICE);
      notEqual(next.system, booted.system);
      equal(next.mustStay, booted.mustStay);
      const found = systemToSwitchTo(booted.files, next.files);
      ok(typeof found === 'object', `a new service needs a reboot, because ${found}`);
      equal(found.system, next.system);
      match(found.storeDisk ?? 'none', name === 'generated' ? /\.erofs$/ : /^none$/);
      equal(systemToSwitchTo(booted.files, (await evaluate(KERNEL)).files), 'its kernel has changed');
    },
  };
}

/** An item for each kind of store. */
export function guestSwitchItems(): Item[] {
  return Object.entries(SYSTEMS).map(switchItem);
}
