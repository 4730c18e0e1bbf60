# Part of the NixOS module: `services.n3x.hostNetwork` describes the host's own links, and systemd-networkd makes them.
# The folder host-network has the profiles and the generators.
{ config, lib, ... }:
let
  inherit (lib) mkIf mkOption types;
  cfg = config.services.n3x;
  data = import ./host-network/data.nix;
  plan = import ./host-network cfg.hostNetwork;
  isSet = cfg.enable && cfg.hostNetwork != null;

  texts = types.coercedTo types.str lib.singleton (types.listOf types.str);
  interface = types.submodule {
    options = lib.mapAttrs (name: option: mkOption (option // { default = data.interface.${name}; })) {
      link = {
        type = types.nullOr types.str;
        example = "enp2s0";
        description = "A separate network card for this interface. By default it uses `links`.";
      };
      vlan = {
        type = types.nullOr types.int;
        example = 10;
        description = "Its VLAN, 1 to 4094. Without one its packets have no tag. Changing the number needs a reboot.";
      };
      bridge = {
        type = types.nullOr types.str;
        example = "br0";
        description = ''
          Makes a bridge of this name for VMs. The host's addresses move to it, and it has the MAC of the link, so a
          reservation in your DHCP server still holds.
        '';
      };
      address = {
        type = texts;
        example = "10.0.10.1/24";
        description = "One or more IPv4 or IPv6 addresses, with their prefix lengths.";
      };
      dhcp = {
        type = types.bool;
        description = "Whether it gets an IPv4 address by DHCP instead.";
      };
      gateway = {
        type = texts;
        example = "192.0.2.1";
        description = "The router for the default route, or one for each IP version. Only one interface can have it.";
      };
      dns = {
        type = texts;
        example = "192.0.2.53";
        description = "One or more name servers.";
      };
      mtu = {
        type = types.int;
        example = 9000;
        description = "Size of its largest packets. The switch and the other hosts must take them too.";
      };
    };
  };

  hostNetwork = types.submodule {
    options = {
      profile = mkOption {
        type = types.enum (lib.attrNames data.profiles);
        default = "simple";
        description = "`simple` has no VLANs. `vlans` has them on one link, and `bonding-vlans` on a bond.";
      };
      links = mkOption {
        type = texts;
        default = [ ];
        example = [ "eno1" ];
        description = "The host's main network card, or the cards of its bond.";
      };
      bond.mode = mkOption {
        type = types.nullOr (types.enum (lib.attrNames data.bond.modes));
        default = null;
        description = ''
          Mode of the bond. Without one it is `${data.bond.mode}`, which needs no settings on the switch. `802.3ad` needs
          LACP there, and `balance-xor` a static group of ports. Changing the mode needs a reboot.
        '';
      };
      interfaces = lib.mapAttrs (
        _: role:
        mkOption {
          type = types.nullOr interface;
          default = null;
          description = "The interface for ${role.purpose}.";
        }
      ) data.roles;
    };
  };
in
{
  options.services.n3x.hostNetwork = mkOption {
    type = types.nullOr hostNetwork;
    default = null;
    example = {
      profile = "vlans";
      links = [ "eno1" ];
      interfaces.cluster = {
        vlan = 10;
        address = "10.0.10.1/24";
      };
      interfaces.external.dhcp = true;
    };
    description = ''
      The host's own network: see `docs/guides/host-networks.md` of n3x. It switches the host to systemd-networkd.
      Without it, the module leaves the host's links alone.
    '';
  };

  config = lib.mkMerge [
    (mkIf isSet {
      assertions = map (message: {
        assertion = false;
        inherit message;
      }) plan.problems;
    })
    (mkIf (isSet && plan.problems == [ ]) {
      networking.useNetworkd = true;
      networking.networkmanager.unmanaged = lib.mapAttrsToList (
        _: network: "interface-name:${network.matchConfig.Name}"
      ) plan.networkd.networks;
      systemd.network = {
        enable = true;
        inherit (plan.networkd) links netdevs networks;
      };
      services.n3x.settings.network = lib.mapAttrs (_: lib.mkDefault) plan.settings;
    })
  ];
}
