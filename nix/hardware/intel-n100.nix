# Mini-PCs with Intel's N100 and its relatives. Needs `common-cpu-intel` of nixos-hardware.
{ lib, options, ... }:
{
  imports = [ ./generic.nix ];

  assertions = [
    {
      assertion = options.hardware ? intelgpu;
      message = "The profile intel-n100 needs nixos-hardware.nixosModules.common-cpu-intel: import it too.";
    }
  ];

  nixpkgs.hostPlatform = lib.mkDefault "x86_64-linux";
  boot.kernelModules = [ "kvm-intel" ];
  services.fstrim.enable = lib.mkDefault true;
}
