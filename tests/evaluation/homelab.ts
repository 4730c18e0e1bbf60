/** The template `examples/homelab`. */
import { deepEqual, rejects } from 'node:assert/strict';
import { allFiles, read } from '../architecture/sources.ts';
import type { Nix } from './item.ts';
import { evaluateSystem } from './systems.ts';

const FOLDER = 'examples/homelab/';
const HOSTS = ['n1', 'n2', 'n3'];

/** What a host has in /etc/nixos after NixOS's installer. It has no manuals, which are slow to evaluate. */
const INSTALLED = `{ lib, ... }: {
  nixpkgs.hostPlatform = lib.mkDefault "x86_64-linux";
  boot.loader.systemd-boot.enable = true;
  fileSystems."/" = { device = "/dev/sda2"; fsType = "ext4"; };
  networking = { hostName = "nixos"; networkmanager.enable = true; useDHCP = lib.mkDefault true; };
  users.users.alice = { isNormalUser = true; extraGroups = [ "wheel" ]; };
  documentation.enable = false;
  system.stateVersion = lib.trivial.release;
}`;

function templateFiles(): Record<string, string> {
  const paths = allFiles().filter((path) => path.startsWith(FOLDER));
  return Object.fromEntries(paths.map((path) => [path.slice(FOLDER.length), read(path)]));
}

/** Evaluates each host. Without its present configuration, a host must get no system at all. */
export async function evaluateHomelab(nix: Nix): Promise<void> {
  const template = templateFiles();
  const system = (name: string) => `(callFlake ./.).nixosConfigurations.${name}`;
  await rejects(evaluateSystem(nix, system('n1'), template), /copy \/etc\/nixos of n1 to hosts\/n1/);

  const files = {
    ...template,
    ...Object.fromEntries(HOSTS.map((name) => [`hosts/${name}/configuration.nix`, INSTALLED])),
    // The last host keeps its VMs on its root.
    'settings.nix': (template['settings.nix'] ?? '').replace(/(n3 = .* disk = )"[^"]+"/, '$1null'),
  };
  const facts = `{
    name = config.networking.hostName;
    mounts = lib.attrNames config.fileSystems;
    neededForBoot = lib.attrNames (lib.filterAttrs (_: one: !lib.elem "nofail" one.options) config.fileSystems);
    groups = lib.sort lib.lessThan config.users.users.alice.extraGroups;
    ports = config.networking.firewall.allowedTCPPorts ++ config.networking.firewall.interfaces.br0.allowedTCPPorts;
  }`;
  for (const name of HOSTS) {
    deepEqual(await evaluateSystem(nix, system(name), files, facts), {
      name,
      mounts: ['/', '/mnt/nas', ...(name === 'n3' ? [] : ['/var/lib/microvms'])],
      neededForBoot: ['/'],
      groups: ['n3x', 'wheel'],
      ports: [22, 7443, 7420],
    });
  }
}
