/** The template `examples/homelab`. */
import { deepEqual, match, ok, rejects } from 'node:assert/strict';
import { KEY } from '@n3x/cli/testing/flake-objects';
import { allFiles, read } from '../architecture/sources.ts';
import { fits, type Step, stepsOf } from '../hosts/tutorial/transcript.ts';
import { declaredBy, SOURCES } from './collections.ts';
import { MODULE_SOURCES } from './flake.ts';
import { GARBAGE_DEFAULTS, GARBAGE_FACTS } from './garbage.ts';
import type { Item, Nix } from './item.ts';
import { evaluateSystem } from './systems.ts';

const FOLDER = 'examples/homelab/';
const HOSTS = ['n1', 'n2', 'n3'];
/** The line that a script prints after each command. */
const END = '-- end --';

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

/** The template's collection, with a key in the place of its placeholder. */
export function homelabCollectionItem(): Item {
  return {
    name: 'collections/homelab',
    sources: [FOLDER, ...SOURCES],
    run: async (nix) => {
      const template = templateFiles();
      const settings = (template['settings.nix'] ?? '').replace(/ssh-ed25519 [^"]+/, KEY);
      const objects = await declaredBy(nix, '(callFlake ./.).n3x', { ...template, 'settings.nix': settings });
      deepEqual(
        objects.map(({ name }) => name),
        ['home', 'nas', 'nightly', 'deb'],
      );
    },
  };
}

/** Evaluates each host. Without its present configuration, a host must get no system at all. */
export async function evaluateHomelab(nix: Nix): Promise<void> {
  const template = templateFiles();
  const system = (name: string) => `(callFlake ./.).nixosConfigurations.${name}`;
  await rejects(evaluateSystem(nix, system('n1'), template), /copy \/etc\/nixos of n1 to hosts\/n1/);

  const files = {
    ...template,
    ...Object.fromEntries(HOSTS.map((name) => [`hosts/${name}/configuration.nix`, INSTALLED])),
    'hosts/n2/configuration.nix': INSTALLED.replace(
      /}$/,
      'boot.loader.systemd-boot.configurationLimit = lib.mkDefault 3; }',
    ),
    // The last host keeps its VMs on its root.
    'settings.nix': (template['settings.nix'] ?? '').replace(/(n3 = .* disk = )"[^"]+"/, '$1null'),
  };
  const facts = `{
    name = config.networking.hostName;
    mounts = lib.attrNames config.fileSystems;
    neededForBoot = lib.attrNames (lib.filterAttrs (_: one: !lib.elem "nofail" one.options) config.fileSystems);
    groups = lib.sort lib.lessThan config.users.users.alice.extraGroups;
    ports = config.networking.firewall.allowedTCPPorts ++ config.networking.firewall.interfaces.br0.allowedTCPPorts;
    garbage = ${GARBAGE_FACTS};
  }`;
  for (const name of HOSTS) {
    deepEqual(await evaluateSystem(nix, system(name), files, facts), {
      name,
      mounts: ['/', '/mnt/nas', ...(name === 'n3' ? [] : ['/var/lib/microvms'])],
      neededForBoot: ['/'],
      groups: ['n3x', 'wheel'],
      ports: [22, 7443, 7420],
      garbage: { ...GARBAGE_DEFAULTS, ...(name === 'n2' && { entries: [3, 8] }) },
    });
  }
}

/** The tutorial's commands up to the commit of the finished flake. */
function firstSteps(): Step[] {
  const [, section = ''] = read('docs/start/homelab.md').split(/^## .*/m);
  // The tools are there already, and the settings of Nix too.
  return stepsOf(section).filter(({ command }) => !/^(?:nix-shell|export NIX_CONFIG)\b/.test(command));
}

/** Without a network, the lock file gets the local nixpkgs and microvm.nix, and all hosts have the /etc/nixos of `~/installed`. */
function offline(command: string): string {
  const inputs = '--override-input nixpkgs "path:$NIXPKGS" --override-input microvm "path:$MICROVM_NIX"';
  return command
    .replace(/(?:scp -rq \S+:|cp -rL )\/etc\/nixos/, 'cp -r ~/installed')
    .replace('nix flake lock', `$& ${inputs}`);
}

const CLONE = `cp -r "$N3X" n3x
git -C n3x init -q -b main
git -C n3x add .
git -C n3x -c user.name=n3x -c user.email=n3x@example.org commit -qm n3x`;

/** Another host has only the pushed repository: no clone, and nothing in its store or its caches. */
const ELSEWHERE = `git init -q --bare -b main ~/nas.git
git push -q ~/nas.git main
cd
chmod -R u+w store
rm -rf n3x homelab store .cache
nix eval --offline --no-update-lock-file --raw "git+file://$HOME/nas.git?ref=main#nixosConfigurations.n2.config.system.build.toplevel.drvPath"`;

/** The repository that the tutorial makes must evaluate on a host without a clone of n3x. It needs Nix 2.26 or later. */
export function templateItem(): Item {
  const steps = firstSteps();
  const lines = steps.map(({ command }) => `{ ${offline(command)}; } 2>&1 || exit; echo '${END}'`);
  const script = [CLONE, ...lines, ELSEWHERE].join('\n');
  return {
    name: 'template/homelab',
    sources: [FOLDER, ...MODULE_SOURCES],
    text: script + steps.map(({ shown }) => shown).join(''),
    run: async (nix) => {
      const printed = (await nix.shell(script, { 'installed/configuration.nix': INSTALLED })).split(`${END}\n`);
      match(printed.pop() ?? '', /-nixos-system-n2-.*\.drv$/);
      for (const [index, { command, shown }] of steps.entries()) {
        const text = (printed[index] ?? '').replace(/^warning: you don't have Internet access.*\n/gm, '');
        ok(fits(shown, text), `${command} prints:\n${text}`);
      }
    },
  };
}
