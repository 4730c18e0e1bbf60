/**
 * The settings of a guest: its keys, addresses and open ports. They are no part of its system. They reach it on a small
 * disk when it starts, so VMs that differ only in them boot the same system.
 */

import { assert } from '../base/assert.ts';
import { expression, type NixExpression, nixValue } from '../base/nix-text.ts';
import type { Allocation, InlineSource } from '../model/vm/vm.ts';
import { CLONE_SETTING } from './clone-key.ts';
import { earlyStep } from './early-step.ts';
import { opensSshPort } from './login.ts';
import { networkFiles } from './network.ts';

/** Name of the disk in the Nix store, and of its file in a written flake. */
export const SETTINGS_DISK = 'n3x-settings';
/** The first line of the disk. */
const MARK = 'n3x-settings-1';
/** Hypervisors warn of a disk that does not consist of whole sectors, or cut it short. */
const DISK_STEP = 4096;

/** Lines of files, by their paths below `/run`. */
export type GuestFiles = Readonly<Record<string, readonly string[]>>;

/** The files that a guest gets. */
export function guestFiles(source: InlineSource, allocation: Allocation, needsOwnKeys = false): GuestFiles {
  const ports = new Set(source.forwards.map(({ protocol, guestPort }) => `${protocol} dport ${guestPort} accept`));
  return {
    'n3x/vm/ssh-keys': source.sshKeys ?? [],
    'n3x/vm/open-ssh': opensSshPort(source) ? ['yes'] : [],
    'n3x/vm/ports.nft': [...ports],
    [CLONE_SETTING]: needsOwnKeys ? ['yes'] : [],
    ...networkFiles(source, allocation),
  };
}

/** The content of the disk. It is text, so that Nix can store it without a build. Each line is a path and a line of that file. */
export function settingsDisk(files: GuestFiles): string {
  const lines = Object.entries(files).flatMap(([path, content]) => content.map((line) => `${path} ${line}`));
  assert(!lines.some((line) => /[\n\0]/.test(line)), 'a setting is one line');
  const text = `${[MARK, ...lines].join('\n')}\n`;
  return text + '\n'.repeat(DISK_STEP - (utf8Length(text) % DISK_STEP));
}

function utf8Length(text: string): number {
  let bytes = 0;
  for (const character of text) {
    const code = character.codePointAt(0) ?? 0;
    bytes += code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x1_0000 ? 3 : 4;
  }
  return bytes;
}

/** Opens the ports under firewalld, which has no place for rules that come at the start. Such a system is not shared. */
export function portsOfFirewalld(source: InlineSource): NixExpression {
  const portsOf = (wanted: string) => {
    const ports = source.forwards.flatMap(({ protocol, guestPort }) => (protocol === wanted ? [guestPort] : []));
    return `[ ${[...new Set(ports)].map((port) => `${port} `).join('')}]`;
  };
  return expression(`({ config, lib, ... }: {
          networking.firewall = lib.mkIf (config.services.firewalld.enable or false) {
            allowedTCPPorts = ${portsOf('tcp')} ++ lib.optionals ${nixValue(opensSshPort(source))} config.services.openssh.ports;
            allowedUDPPorts = ${portsOf('udp')};
          };
        })`);
}

const UNPACK = earlyStep({
  name: 'settings',
  mark: MARK,
  file: `\${builtIn}`,
  packages: [],
  before: ['network-pre.target', 'systemd-networkd.service', 'firewall.service', 'nftables.service'],
  commands: `mkdir -p /run/n3x/vm
last=
tail -n +2 "$disk" | tr -s '\\n' | while read -r file line; do
  [ -n "$file" ] || continue
  [ "$file" = "$last" ] || { mkdir -p "/run/''\${file%/*}"; : >"/run/$file"; }
  printf '%s\\n' "$line" >>"/run/$file"
  last=$file
done`,
});

/**
 * The module that reads the disk. NixOS enables a firewall by default, and a forwarded port behind it would be
 * unreachable. `ip46tables` and the chains come from NixOS's firewall-iptables.nix.
 */
export const SETTINGS_MODULE = `# Unpacks the settings of this VM into /run, before the network and the firewall start.
{ config, lib, options, pkgs, ... }:
let
  # Without room for a disk, the settings are part of the system.
  inherit (config.environment) etc;
  builtIn = lib.optionalString (etc ? "n3x/settings") (etc."n3x/settings".source or "/etc/n3x/settings");
  sshPorts = "/run/n3x/vm/ssh.nft";
  backend = config.networking.firewall.backend or (if config.networking.nftables.enable then "nftables" else "iptables");
  # A module that sets openFirewall decides alone.
  inherit (config.services) openssh;
  opensSsh = openssh.enable && openssh.ports != [ ] && options.services.openssh.openFirewall.highestPrio > 1000;
  # With this comment in its rules, the firewall reloads when a switch changes the ports.
  sshComment = "# ssh: \${lib.optionalString opensSsh (toString openssh.ports)}";
in
{
${UNPACK}
  systemd.services.n3x-settings.postStart = "rm -f \${sshPorts}\\n" + lib.optionalString opensSsh ''
    [ ! -e /run/n3x/vm/open-ssh ] || printf 'tcp dport %s accept\\n' \${toString openssh.ports} >\${sshPorts}
  '';

  networking.firewall.extraCommands = lib.mkIf (backend == "iptables") ''
    \${sshComment}
    for ports in /run/n3x/vm/*.nft; do
      [ ! -e "$ports" ] || while read -r protocol _ port _; do
        ip46tables -A nixos-fw -p "$protocol" --dport "$port" -j nixos-fw-accept
      done <"$ports"
    done
  '';
  # A pattern may match no file, as it does when NixOS checks the rules.
  networking.firewall.extraInputRules = lib.mkIf (backend == "nftables") ''
    \${sshComment}
    include "/run/n3x/vm/*.nft"
  '';
}
`;
