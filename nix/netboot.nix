# What a boot server needs: a part of the NixOS module.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  cfg = config.services.n3x;
  inherit (cfg.netboot) interface systems;

  ipxeFor =
    system:
    if system == pkgs.stdenv.hostPlatform.system then
      pkgs.ipxe
    else
      # The cache of nixpkgs has it, so this host need not run that architecture.
      (import pkgs.path { inherit system; config = { }; overlays = [ ]; }).ipxe;

  # These builds use the firmware's own drivers. n3xd asks for them by these names.
  files = {
    x86_64-linux = {
      "undionly.kpxe" = "undionly.kpxe";
      "snponly.efi" = "snp.efi";
    };
    aarch64-linux."arm64.efi" = "snp.efi";
  };
  ipxe = pkgs.linkFarm "n3x-ipxe" (
    lib.mergeAttrsList (map (system: lib.mapAttrs (_: file: "${ipxeFor system}/${file}") files.${system}) systems)
  );

  ports = {
    allowedUDPPorts = [
      67
      69
      4011
    ];
    allowedTCPPorts = [ (cfg.settings.netboot.port or 7424) ];
  };
in
{
  options.services.n3x.netboot = {
    enable = lib.mkEnableOption "a boot server for new machines. See `docs/guides/new-machines.md` of n3x";
    interface = lib.mkOption {
      type = lib.types.str;
      example = "eno1";
      description = "The interface on the network of the new machines: the bridge or bond, if there is one. Its ports for DHCP, TFTP and HTTP are opened.";
    };
    systems = lib.mkOption {
      type = lib.types.listOf (lib.types.enum (lib.attrNames files));
      default = [ pkgs.stdenv.hostPlatform.system ];
      defaultText = lib.literalExpression "[ pkgs.stdenv.hostPlatform.system ]";
      description = "The architectures of the machines that boot from this host.";
    };
  };

  config = lib.mkIf (cfg.enable && cfg.netboot.enable) {
    assertions = [
      {
        assertion = (cfg.settings.role or "auto") != "agent";
        message = "services.n3x.netboot chooses the code of other machines, which an agent may not do: turn it on elsewhere.";
      }
    ];
    warnings = lib.optional (lib.hasPrefix "2.92" pkgs.dnsmasq.version) "services.n3x.netboot: dnsmasq 2.92 is reported to break PXE as a proxy. Update nixpkgs if machines do not boot.";
    services.n3x.settings.netboot = {
      inherit interface;
      ipxe = lib.mkDefault "${ipxe}";
    };
    # firewalld cannot open a port on one interface only.
    networking.firewall = lib.mkMerge [
      (lib.mkIf (config.services.firewalld.enable or false) ports)
      (lib.mkIf (!config.services.firewalld.enable or false) { interfaces.${interface} = ports; })
    ];
  };
}
