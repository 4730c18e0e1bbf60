/** Values as users of NixOS and microvm.nix write them. Each means the same as a flag's text, or fails the check in one line. */
import { deepEqual, rejects } from 'node:assert/strict';
import { checkedCollections } from '@n3x/cli/commands/collection/flake/check';
import { KEY } from '@n3x/cli/testing/flake-objects';
import { GROUPS } from '@n3x/cli/testing/flake-reference';
import type { Nix } from './item.ts';

const TARGET = 'backupTargets.nas = { repository = "/mnt/nas"; keyFile = "/run/agenix/restic"; };';
const vm = (lines: string) => `vms.db = { ${lines} };`;
const network = (lines: string) => `networks.lan = { ipv4 = "10.0.0.0/24"; ${lines} };`;
const schedule = (lines: string) => `${TARGET} backupSchedules.nightly = { ${lines} };`;
const image = (lines: string) => `images.os = { source = "https://example.org/os.qcow2"; ${lines} };`;
const merged = (...lines: string[]) => `imports = [ ${lines.map((one) => `{ ${vm(one)} }`).join(' ')} ];`;
const both = (of: (lines: string) => string, natural: string, flags: string) => [of(natural), of(flags)] as const;

/** The lines of a collection, and those that mean the same. */
const SAME: readonly (readonly [natural: string, asFlags: string])[] = [
  both(vm, 'memory = 4096;', 'memory = "4G";'),
  both(vm, 'memory = 16 * 1024; vcpu = 4;', 'memory = "16GiB"; vcpu = 4;'),
  both(vm, 'disk = 100 * 1024;', 'disk = "100G";'),
  both(vm, 'volumes.data.size = "10G";', 'volumes = [ "data:10G" ];'),
  both(vm, 'volumes.var = { size = 8192; mountPoint = "/var"; fsType = "xfs"; };', 'volumes = [ "var:8G:/var:xfs" ];'),
  both(vm, 'volumes = [ { name = "root"; mountPoint = "/"; size = 512; } ];', 'disk = "512M";'),
  both(vm, 'volumes.b = { size = 64; order = 1; }; volumes.a.size = 64;', 'volumes = [ "b:64M" "a:64M" ];'),
  both(vm, 'volumes.a = { size = 64; pool = "ssd"; keep = true; };', 'volumes = [ "name=a,size=64M,pool=ssd,keep" ];'),
  both(vm, 'volumes.a = lib.mkIf false { size = 64; };', ''),
  [
    merged('volumes.data = { size = "10G"; mountPoint = "/srv"; };', 'volumes.data.size = lib.mkForce "20G";'),
    vm('volumes = [ "data:20G:/srv" ];'),
  ],
  [merged('volumes.a.size = 64; volumes.b.size = 64;', 'volumes.a.enable = false;'), vm('volumes = [ "b:64M" ];')],
  [merged('volumes = lib.mkDefault [ "a:64M" ];', 'volumes.b.size = 64;'), vm('volumes = [ "b:64M" ];')],
  [merged('volumes = lib.optional false "a:64M";', 'volumes.b.size = 64;'), vm('volumes = [ "b:64M" ];')],
  [merged('net = lib.mkAfter [ "user" ];', 'net = "lan";'), vm('net = [ "lan" "user" ];')],
  both(vm, 'net.lan = { };', 'net = [ "lan" ];'),
  both(vm, 'net.lan.address = [ "10.0.0.5" "fd00::5" ];', 'net = [ "lan,address=10.0.0.5,address=fd00::5" ];'),
  both(vm, 'net.eth0 = { network = "lan"; mac = "5E:6D:F8:D1:E8:1A"; };', 'net = [ "lan,mac=5e:6d:f8:d1:e8:1a" ];'),
  both(vm, 'net = [ { type = "user"; mac = "02:00:11:22:33:44"; } ];', 'net = [ "user,mac=02:00:11:22:33:44" ];'),
  both(vm, 'net.wan.bridge = "br1005";', 'net = [ "bridge:br1005" ];'),
  both(vm, 'net.wan = { type = "macvtap"; link = "enp3s0"; mode = "vepa"; };', 'net = [ "macvtap:enp3s0:vepa" ];'),
  both(vm, 'net = { };', 'net = [ ];'),
  both(vm, 'forwards = [ 80 443 "53/udp" ];', 'forwards = [ "80" "443" "53/udp" ];'),
  both(vm, 'forwards = lib.range 27015 27016;', 'forwards = [ "27015" "27016" ];'),
  both(vm, 'forwards = [ { hostPort = 53; guestPort = 53; protocol = "udp"; } ];', 'forwards = [ "53:53/udp" ];'),
  both(vm, 'forwards.https = { clusterPort = 443; guestPort = 8443; };', 'forwards = [ "443:8443,cluster" ];'),
  both(vm, 'shares.films = "/media"; shares.sync.mountPoint = "/sync";', 'shares = [ "films:/media" "sync:/sync" ];'),
  both(
    vm,
    'flake = "./#db"; networks.lan.address = "10.0.0.5";',
    'flake = "."; networks = [ "lan,address=10.0.0.5" ];',
  ),
  both(vm, 'modules = [ "path:.#nixosModules.db" ];', 'modules = [ "flake:self#nixosModules.db" ];'),
  both(
    vm,
    'after = "nas"; secrets = "token"; sshKeys = ./me.pub;',
    `after = [ "nas" ]; secrets = [ "token" ]; sshKeys = [ "${KEY}" ];`,
  ),
  both(
    vm,
    'apart.role = "dns"; prefer.disk = { value = "ssd"; weight = 100; };',
    'apart = [ "role=dns" ]; prefer = [ "disk=ssd:100" ];',
  ),
  both(vm, 'atMost.role = { value = "db"; max = 1; per = "zone"; };', 'atMost = [ "1:role=db:zone" ];'),
  both(vm, 'readyTimeout = "5min"; stopTimeout = 120;', 'readyTimeout = "5m"; stopTimeout = "2m";'),
  both(vm, 'restartWindow = "1h 30min"; healthInterval = "30sec";', 'restartWindow = "90m"; healthInterval = "30s";'),
  both(vm, 'afterTimeout = "2 minutes";', 'afterTimeout = "2m";'),
  both(vm, 'iso = "installer"; boot = [ "cdrom" "disk" ];', 'iso = [ "installer" ]; boot = "cdrom,disk";'),
  both(
    vm,
    'disk = 1024; protection.root = { snapshots = "1 hour"; keep = { last = 3; daily = 7; }; };',
    'disk = "1G"; protection.root = { snapshots = "1h"; keep = "3,7d"; };',
  ),
  both(network, 'gateway = "10.0.0.1"; dns = "9.9.9.9";', 'gateway = [ "10.0.0.1" ]; dns = [ "9.9.9.9" ];'),
  both(network, 'hold = 0;', 'hold = "0";'),
  both(
    network,
    'vxlan = "auto"; allow.sql = { from = "role=web"; to = "vm:db"; ports = [ 5432 "53/udp" ]; };',
    'vxlan = "auto"; allow = [ "from=role=web,to=vm:db,port=5432,port=53/udp" ];',
  ),
  both(
    (lines) => `networks.up = { bridge = "br0"; ${lines} };`,
    'trunk = [ "untagged" 20 "30-31" ];',
    'trunk = "untagged,20,30,31";',
  ),
  both(
    schedule,
    'at = [ "02:00" "14:00" ]; keep = { daily = 7; weekly = 5; monthly = 12; };',
    'at = "02:00,14:00"; keep = "7d,5w,12m";',
  ),
  both(
    schedule,
    'at = "05:00"; keep = 3; verify = "1w"; test = "30 days";',
    'at = "5:00"; keep = "3"; verify = "7d"; test = "30d";',
  ),
  both(image, `sha256 = "sha256-${'/'.repeat(42)}8=";`, `sha256 = "${'f'.repeat(64)}";`),
  ['projects.shop = { memory = 16384; vcpu = 8; };', 'projects.shop = { memory = "16G"; vcpu = "8"; };'],
];

/** The lines of a collection, and what the check says. */
const REFUSED: readonly (readonly [lines: string, error: RegExp])[] = [
  [vm('mem = 4096;'), /vms.db.mem' in .*cluster.nix' does not exist: use `memory'/],
  [vm('autostart = false;'), /vms.db.autostart' .* use `power'/],
  [vm('config = { services.nginx.enable = true; };'), /vms.db.config' .* use `modules'/],
  [vm('interfaces = [ { type = "tap"; id = "vm-db"; } ];'), /vms.db.interfaces' .* use `net'/],
  [vm('net = [ { type = "tap"; id = "vm-db"; } ];'), /\.id' .* n3x names the interfaces/],
  [vm('forwards = [ { from = "host"; host.port = 2222; guest.port = 22; } ];'), /\.from' .* use `hostPort'/],
  [vm('forwards = { hostPort = 8080; guestPort = 80; };'), /forwards.guestPort' is not of type `submodule'/],
  [vm('shares = [ { source = "/sync"; tag = "sync"; mountPoint = "/sync"; } ];'), /\.source' .* declare the folder/],
  [vm('volumes.data.mountPoint = "/data";'), /volumes.data.size' was accessed but has no value/],
  [
    merged('volumes = [ "a:64M" ];', 'volumes.b.size = 64;'),
    /volumes' is a set in .* and a list in .*: write both as sets/,
  ],
  [merged('volumes.a.size = 64;', 'volumes.a.size = 128;'), /volumes.a.size' has conflicting definition values/],
  [vm('readyTimeout = "infinity";'), /readyTimeout' is not of type `null or duration/],
  ['vms.homeAssistant = { };', /vms.homeAssistant: name: .* from a-z, 0-9 and -/],
  [vm('memory = 4;'), /vms.db: `memory`, in MiB: must be at least 16/],
  [vm('disk = 20;'), /vms.db: `disk`: .* did you mean 20G\?$/],
  [
    vm('volumes = [ { image = "var.img"; mountPoint = "/var"; size = 256; } ];'),
    /`volumes\[0\]`: n3x names the file itself/,
  ],
  [vm('volumes = [ { mountPoint = "/var"; size = 256; } ];'), /`volumes\[0\]`: an entry in a list needs `name`$/],
  [vm('volumes = [ "data:10X:/data" ];'), /`volumes`: "10X" has the unknown unit/],
  [
    vm('volumes.data = { size = 64; mountPoint = "data"; };'),
    /`volumes.data`: the mount point "data" is not an absolute/,
  ],
  [vm('volumes.data = { size = 64; mountPoint = "/a,pool=b"; };'), /`volumes.data`: `mountPoint` cannot contain ","$/],
  [vm('volumes.data = { size = 64; fsType = "xfs"; };'), /vms.db: volume data has 64M, but xfs needs at least 300M$/],
  [vm('disk = "1G"; volumes.data = { size = 512; mountPoint = "/"; };'), /`disk` is the volume root at \/, so/],
  [vm('net.lan.address = "10.5.5.7/24";'), /`net.lan`: "10.5.5.7\/24" is not an IP address$/],
  [vm('net.wan.type = "bridge";'), /`net.wan`: the type bridge needs `bridge`/],
  [vm('forwards = [ 80000 ];'), /`forwards`: "80000" is not a whole number from 1 to 65535$/],
  [vm('forwards = [ "80:80" "80:81" ];'), /forwards host port tcp\/80 twice/],
  [vm('ready = "tpc:22";'), /`ready`: "tpc:22" is not one of/],
  [vm('stopTimeout = "5M";'), /`stopTimeout`: "5M" is not a duration/],
  [vm('image = "debian/31";'), /vms.db: the catalogue has no image debian\/31/],
  [
    vm('image = "debian/13"; modules = [ { } ];'),
    /vms.db: Nix builds nothing for an image-based VM: leave out `modules`/,
  ],
  [vm('hypervisor = "firecracker"; ready = "notify";'), /vms.db: firecracker does not report/],
  [vm(`sshKeys = "${KEY.replace('AAAA me', ' me')}";`), /vms.db: the ssh key .* is cut off/],
  [vm('disk = "1G"; protection.data.replicas = 2;'), /vms.db: there are settings for a volume data/],
  [vm('flake = ".#nope";'), /`flake`: this flake has no nixosConfigurations.nope$/],
  [vm('flake = ".?submodules=1#db";'), /`flake`: the path .\?submodules=1 means nothing on a host: write .#NAME/],
  [vm('flake = "."; volumes.data.size = 64;'), /`flake` defines the whole guest and cannot go with `volumes`$/],
  ['vms.a.after = "b"; vms.b.after = "a";', /vms.a: .*`after`/],
  [network('allow.sql = { to = "vm:db"; from = [ ]; };'), /`allow.sql`: `from` is empty/],
  [schedule('at = "daily"; keep = 3;'), /`at`: "daily" is not a time of day/],
  [schedule('at = "25:00"; keep = 3;'), /`at`: "25:00" is not a time of day/],
  [schedule('at = "02:00"; keep.days = 3;'), /keep.*days/],
  [schedule('at = "02:00"; pruneOpts = [ "--keep-daily 7" ]; keep = 3;'), /pruneOpts' .* use `keep'/],
  [schedule('at = "02:00"; keep = 3; timeZone = "Europe/Berln";'), /Europe\/Berln is not a time zone/],
];

/** What the check of a flake with this collection reads. */
async function checked(nix: Nix, lines: string): Promise<unknown> {
  const inputs = '{ inherit nixpkgs; self.nixosConfigurations.db = { }; }';
  const content = await nix.evaluate(
    `(import (n3x + "/nix/cluster") { inputs = ${inputs}; modules = [ ./cluster.nix ]; }).checks.x86_64-linux.n3x.content`,
    { 'cluster.nix': `{ lib, ... }: { n3x.collections.home = _: { ${lines} }; }`, 'me.pub': KEY },
  );
  return (await checkedCollections(GROUPS, JSON.parse(String(content)))).map(({ objects }) => objects);
}

/** Evaluates each value, and reads it as the check does. */
export async function optionValues(nix: Nix): Promise<void> {
  const faults: string[] = [];
  const note = (lines: string) => (error: unknown) => faults.push(`${lines}\n${error}`);
  for (const [natural, asFlags] of SAME) {
    await Promise.all([checked(nix, natural), checked(nix, asFlags)])
      .then(([one, other]) => deepEqual(one, other))
      .catch(note(natural));
  }
  for (const [lines, message] of REFUSED) await rejects(checked(nix, lines), { message }).catch(note(lines));
  if (faults.length > 0) throw new Error(faults.join('\n\n'));
}
