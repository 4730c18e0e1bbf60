/** Four typical guests of microvm.nix's users, and a repository that declares them in each of the three ways. */
import type { Files } from './nix.ts';
import { MACHINE } from './systems.ts';

/** A guest, and what n3xd must learn about it. */
export interface Shape {
  readonly module: string;
  readonly expected: {
    readonly vcpu: number;
    readonly mem: number;
    readonly taps: readonly { readonly name: string; readonly mac: string }[];
    readonly vsockCid: number | null;
    readonly addresses: readonly string[];
  };
}

const STORE = '{ tag = "store"; source = "/nix/store"; mountPoint = "/nix/.ro-store"; proto = "virtiofs"; }';

/** The guests by name. */
export const SHAPES: Readonly<Record<string, Shape>> = {
  wiki: {
    module: `{
      microvm.shares = [ ${STORE} ];
      microvm.volumes = [ { image = "var.img"; mountPoint = "/var"; size = 2048; } ];
      microvm.interfaces = [ { type = "user"; id = "wiki"; mac = "02:00:00:00:01:01"; } ];
      networking.interfaces.eth0.ipv4.addresses = [ { address = "10.0.2.15"; prefixLength = 24; } ];
    }`,
    expected: { vcpu: 1, mem: 512, taps: [], vsockCid: null, addresses: [] },
  },
  mail: {
    module: `{ config, ... }:
    let
      share = tag: mountPoint: {
        inherit tag mountPoint;
        source = "/var/lib/microvms/\${config.networking.hostName}/\${tag}";
        proto = "virtiofs";
      };
    in {
      microvm.mem = 1536;
      microvm.vcpu = 2;
      microvm.shares = [ ${STORE} (share "persist" "/persist") (share "journal" "/var/log/journal") ];
      microvm.interfaces = [ { type = "tap"; id = "vm-mail"; mac = "02:00:00:00:01:02"; } ];
      fileSystems."/persist".neededForBoot = true;
      systemd.network.networks.lan = {
        matchConfig.Type = "ether";
        networkConfig.Address = [ "192.0.2.20/24" "2001:db8::20/64" ];
      };
    }`,
    expected: {
      vcpu: 2,
      mem: 1536,
      taps: [{ name: 'vm-mail', mac: '02:00:00:00:01:02' }],
      vsockCid: null,
      addresses: ['192.0.2.20/24', '2001:db8::20/64'],
    },
  },
  sandbox: {
    module: `{ pkgs, ... }: {
      microvm = {
        hypervisor = "cloud-hypervisor";
        mem = 4096;
        vcpu = 4;
        vsock.cid = 77;
        writableStoreOverlay = "/nix/.rw-store";
        shares = [ ${STORE} ];
        volumes = [ { image = "overlay.img"; mountPoint = "/nix/.rw-store"; size = 8192; } ];
        interfaces = [ { type = "tap"; id = "vm-sandbox"; mac = "02:00:00:00:01:03"; } ];
      };
      networking.interfaces.eth0.ipv4.addresses = [ { address = "192.0.2.30"; prefixLength = 24; } ];
      environment.systemPackages = [ pkgs.ownTool ];
    }`,
    expected: {
      vcpu: 4,
      mem: 4096,
      taps: [{ name: 'vm-sandbox', mac: '02:00:00:00:01:03' }],
      vsockCid: 77,
      addresses: ['192.0.2.30/24', '192.0.2.30'],
    },
  },
  router: {
    module: `{ site, ... }: {
      imports = [ site.forwarding ];
      microvm.mem = 384;
      microvm.credentialFiles.tunnel = "/run/secrets/tunnel";
      microvm.interfaces = [
        { type = "macvtap"; id = "vm-wan"; mac = "02:00:00:00:01:04"; macvtap = { link = "eno1"; mode = "bridge"; }; }
      ];
      systemd.network = {
        netdevs.tunnel.netdevConfig = { Name = "wg0"; Kind = "wireguard"; };
        networks.tunnel = { name = "wg0"; address = [ "198.51.100.1/24" ]; };
        networks.wan = { matchConfig.Type = "ether"; addresses = [ { Address = site.gateway; } ]; };
      };
    }`,
    expected: { vcpu: 1, mem: 384, taps: [], vsockCid: null, addresses: ['192.0.2.1/24'] },
  },
};

/** The host and the collection import this same file. */
const BLOCKS = `{ inputs, pkgs, ... }: {
  microvm.vms = {
    wiki.config.imports = [ ./wiki.nix ./common.nix ];
    mail = { config = ./mail.nix; extraModules = [ ./common.nix ]; pkgs = null; nixpkgs = inputs.nixpkgs; };
    sandbox = { config.imports = [ ./sandbox.nix ./common.nix ]; pkgs = pkgs.extend (import ./overlay.nix); autostart = false; };
    router = { config.imports = [ ./router.nix ./common.nix ]; specialArgs.site = import ./site.nix; };
    evaluated.evaluatedConfig = inputs.self.nixosConfigurations.mail;
    output.flake = inputs.self;
  };
}`;

const FLAKE = `{
  outputs = { self, nixpkgs, microvm, n3x }@inputs:
  let
    guest = name: nixpkgs.lib.nixosSystem {
      system = "x86_64-linux";
      specialArgs.site = import ./site.nix;
      modules = [
        microvm.nixosModules.microvm ./common.nix ./\${name}.nix
        { networking.hostName = name; nixpkgs.overlays = [ (import ./overlay.nix) ]; }
      ];
    };
  in {
    nixosConfigurations = nixpkgs.lib.genAttrs [ "wiki" "mail" "sandbox" "router" ] guest // {
      output = guest "router";
      n1 = nixpkgs.lib.nixosSystem {
        specialArgs = { inherit inputs; };
        modules = [
          microvm.nixosModules.host n3x.nixosModules.default ./machine.nix ./blocks.nix
          {
            microvm.autostart = [ "by-hand" "other" ];
            systemd.services."microvm@wiki".wantedBy = [ "multi-user.target" ];
            services.n3x.enable = true;
            services.n3x.adoptedVms = [ "wiki" "sandbox" "router" "evaluated" "output" "by-hand" ];
          }
        ];
      };
    };
    n3x = import (n3x + "/nix/cluster") {
      inherit inputs;
      modules = [ { n3x.collections.home = { imports = [ ./blocks.nix ]; vms.wiki.labels.tier = "web"; }; } ];
    };
  };
}`;

export const REPOSITORY: Files = {
  ...Object.fromEntries(Object.entries(SHAPES).map(([name, { module }]) => [`${name}.nix`, module])),
  'common.nix': '{ lib, ... }: { services.openssh.enable = true; system.stateVersion = lib.trivial.release; }',
  'overlay.nix': '_: before: { ownTool = before.hello; }',
  'site.nix': '{ gateway = "192.0.2.1/24"; forwarding.boot.kernel.sysctl."net.ipv4.ip_forward" = 1; }',
  'machine.nix': MACHINE,
  'blocks.nix': BLOCKS,
  'flake.nix': FLAKE,
};
