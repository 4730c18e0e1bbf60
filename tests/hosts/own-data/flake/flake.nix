# A user's own flake. `tiny` is a copy of examples/tiny-guest, with the guest-init.sh from here.
{
  outputs = _: {
    nixosConfigurations.wiki = import ./tiny/nixos-system.nix {
      system = "x86_64-linux";
      modules = [
        (import ./tiny/microvm-module.nix)
        ./virtiofs.nix
        ./wiki.nix
      ];
    };
  };
}
