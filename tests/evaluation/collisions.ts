/** Hosts whose other settings collide with n3x. The module must warn of them, or get around them. */
import { deepEqual, equal, match } from 'node:assert/strict';
import { MODULE_SOURCES } from './flake.ts';
import { host } from './hosts.ts';
import type { Item, Nix } from './item.ts';

const BRIDGE =
  'services.n3x.hostNetwork = { links = [ "eno1" ]; interfaces.cluster = { dhcp = true; bridge = "br0"; }; };';
const BOND = `services.n3x.hostNetwork = {
  profile = "bonding-vlans";
  links = [ "eno1" "eno2" ];
  interfaces.cluster = { vlan = 10; address = "10.0.10.1/24"; };
  interfaces.external = { vlan = 30; dhcp = true; bridge = "br0"; };
};`;
const BY_NIXOS = 'networking = { bonds.bond0.interfaces = [ "eno1" "eno2" ]; bridges.lan.interfaces = [ "bond0" ]; };';
const BY_NETWORKD = `systemd.network = {
  enable = true;
  networks.ports = { matchConfig.Name = "eno1 eno2"; bridge = [ "lan" ]; };
};`;

const netboot = (link: string) => `services.n3x.netboot = { enable = true; interface = "${link}"; };`;
const k3s = (link: string) => `services.n3x.k3s = { role = "agent"; servers = [ "a" ]; interface = "${link}"; };`;
const network = (key: string, link: string) => `services.n3x.settings.network.${key} = "${link}";`;

/** Lines of a module, and the warning that they must give. */
type Case = readonly [lines: string, warning?: RegExp];

const INTERFACES: readonly Case[] = [
  [
    BRIDGE + netboot('eno1'),
    /^services\.n3x\.netboot\.interface: eno1 is a port of the bridge br0, .*: write "br0"\.$/,
  ],
  [BRIDGE + netboot('br0') + k3s('br0') + network('trunk', 'eno1') + network('storage', '10.0.20.1')],
  [BRIDGE + k3s('eno1'), /^services\.n3x\.k3s\.interface: .*: write "br0"\.$/],
  [BOND + netboot('eno2'), /eno2 is a card of the bond trunk, .*: write "cluster" or "br0"\.$/],
  [BOND + netboot('trunk'), /trunk carries only VLANs, .*: write "cluster" or "br0"\.$/],
  [BOND + netboot('external'), /external is a port of the bridge br0, .*: write "br0"\.$/],
  [BOND + netboot('cluster')],
  [BY_NIXOS + network('cluster', 'eno1'), /network\.cluster: eno1 is a card of the bond bond0, .*: write "lan"\.$/],
  [BY_NIXOS + network('trunk', 'eno1'), /network\.trunk: .* bypass the bond: write "bond0"\.$/],
  [BY_NIXOS + netboot('lan') + network('trunk', 'bond0') + network('storage', 'eno3')],
  [BY_NETWORKD + network('storage', 'eno2'), /network\.storage: eno2 is a port of the bridge lan, .*: write "lan"\.$/],
];

const REBOOTS = 'system.autoUpgrade = { enable = true; allowReboot = true; };';
const UPGRADES: readonly Case[] = [
  ['system.autoUpgrade.enable = true;', /^system\.autoUpgrade replaces .* rollback\. Turn it off.*allowAutoUpgrade/],
  [REBOOTS, /all voters may reboot together/],
  [`${REBOOTS} services.n3x.settings.role = "agent";`, /rollback\. Turn it off/],
  [`${REBOOTS} services.n3x.allowAutoUpgrade = true;`],
  [`${REBOOTS} services.n3x.enable = lib.mkForce false;`],
];

const GNOME = 'services.displayManager.gdm.enable = true;';
const DESKTOPS: readonly Case[] = [
  [GNOME, /^GNOME's login screen suspends .* Set systemd\.targets\.suspend\.enable = false\.$/],
  [`${GNOME} systemd.targets.suspend.enable = false;`],
];

async function checkWarnings(nix: Nix, cases: readonly Case[]): Promise<void> {
  for (const [lines, expected] of cases) {
    const module = `{ networking.useDHCP = false; ${lines} }`;
    const warnings = (await nix.evaluate(`(${host(module)}).config.warnings`)) as string[];
    if (expected !== undefined) match(warnings.shift() ?? '', expected);
    deepEqual(warnings, [], lines);
  }
}

/** Lines of a module, and the users that Nix must then admit. */
const ALLOWED: readonly (readonly [lines: string, users: string])[] = [
  ['', '* n3x-nix'],
  ['nix.settings = { allowed-users = [ "@wheel" ]; extra-allowed-users = "ci"; };', '@wheel ci n3x-nix'],
  ['nix.extraOptions = "allowed-users = @wheel";', '@wheel n3x-nix'],
  ['nix.settings.allowed-users = [ "@wheel" ]; services.n3x.settings.nix.user = "root";', '@wheel'],
];

/** Nix itself reads the nix.conf that NixOS writes. */
async function checkAllowedUsers(nix: Nix): Promise<void> {
  for (const [lines, users] of ALLOWED) {
    const text = await nix.evaluate(`(${host(`{ ${lines} }`)}).config.environment.etc."nix/nix.conf".source.text`);
    const script = 'NIX_CONF_DIR=$PWD nix show-config 2>&1 | grep ^allowed-users';
    equal(await nix.shell(script, { 'nix.conf': String(text) }), `allowed-users = ${users}\n`, lines);
  }
}

function item(name: string, cases: unknown, run: Item['run']): Item {
  return { name: `collision/${name}`, sources: MODULE_SOURCES, text: String(cases), run };
}

/** An item for each kind of collision. */
export function collisionItems(): Item[] {
  return [
    item('interfaces', INTERFACES, (nix) => checkWarnings(nix, INTERFACES)),
    item('auto-upgrade', UPGRADES, (nix) => checkWarnings(nix, UPGRADES)),
    item('suspend', DESKTOPS, (nix) => checkWarnings(nix, DESKTOPS)),
    item('allowed-users', ALLOWED, checkAllowedUsers),
  ];
}
