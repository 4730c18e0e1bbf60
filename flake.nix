{
  description = "n3x: a control plane for NixOS hosts and their microVMs";

  inputs.nixpkgs.url = "github:nixos/nixpkgs/nixos-unstable";

  outputs =
    { self, nixpkgs }:
    let
      systems = [
        "x86_64-linux"
        "aarch64-linux"
      ];
      forEach =
        make:
        builtins.listToAttrs (
          map (system: {
            name = system;
            value = make nixpkgs.legacyPackages.${system};
          }) systems
        );
      # Each file nix/checks/NAME.nix is a NixOS test.
      tests = builtins.listToAttrs (
        builtins.concatMap (
          file:
          let
            found = builtins.match "(.+)\\.nix" file;
          in
          map (name: {
            inherit name;
            value = ./nix/checks + "/${file}";
          }) (if found == null then [ ] else found)
        ) (builtins.attrNames (builtins.readDir ./nix/checks))
      );
    in
    {
      overlays.default = final: _: { n3x = final.callPackage ./nix/package.nix { }; };

      nixosModules.default = ./nix/module.nix;
      nixosModules.guest-secrets = ./nix/guest-secrets.nix;
      nixosModules.guest-live = ./nix/guest-live.nix;
      nixosModules.guest-switch = ./nix/guest-switch.nix;
      nixosModules.guest-web = ./nix/guest-web.nix;
      nixosModules.installer = ./nix/provision/installer.nix;
      nixosModules.class = ./nix/provision/class.nix;
      nixosModules.netboot-host = ./nix/provision/netboot-host.nix;
      nixosModules.layout-xfs = ./nix/layouts/xfs.nix;
      nixosModules.layout-zfs = ./nix/layouts/zfs.nix;
      nixosModules.layout-netboot = ./nix/layouts/netboot.nix;
      nixosModules.profile-generic = ./nix/hardware/generic.nix;
      nixosModules.profile-intel-n100 = ./nix/hardware/intel-n100.nix;
      nixosModules.profile-jetson-orin-nano = ./nix/hardware/jetson-orin-nano.nix;

      templates = rec {
        homelab = {
          path = ./examples/homelab;
          description = "Three NixOS hosts with n3x, a bridge to the LAN, the web UI, and a NAS for backups";
        };
        default = homelab;
      };

      packages = forEach (pkgs: rec {
        n3x = pkgs.callPackage ./nix/package.nix { };
        default = n3x;
      });

      devShells = forEach (pkgs: {
        default = pkgs.callPackage ./nix/dev-shell.nix { };
      });

      checks = forEach (
        pkgs:
        builtins.mapAttrs (_: pkgs.testers.runNixOSTest) tests
        // {
          package = self.packages.${pkgs.stdenv.hostPlatform.system}.default;
        }
      );
    };
}
