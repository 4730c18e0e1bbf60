# NVIDIA's Jetson Orin Nano developer kit. Needs the module of jetpack-nixos, which also flashes its firmware.
{ config, lib, options, ... }:
let
  hasJetpack = options.hardware ? nvidia-jetpack;
  isNamed = option: option.highestPrio < (lib.mkOptionDefault null).priority;
in
{
  imports = [ ./generic.nix ];

  assertions = [
    {
      assertion = hasJetpack;
      message = "The profile jetson-orin-nano needs jetpack-nixos.nixosModules.default: import it too.";
    }
    {
      assertion =
        hasJetpack -> isNamed options.hardware.nvidia-jetpack.majorVersion && !config.hardware.nvidia-jetpack.firmware.autoUpdate;
      message = ''
        Set hardware.nvidia-jetpack.majorVersion to the JetPack of the board's firmware, and leave firmware.autoUpdate off.
        A kernel needs the firmware of its own JetPack, and a rollout cannot take firmware back.
      '';
    }
  ];

  nixpkgs.hostPlatform = lib.mkDefault "aarch64-linux";
  # NVIDIA's kernel lacks most of those modules.
  hardware = {
    enableAllHardware = false;
  }
  // lib.optionalAttrs hasJetpack {
    nvidia-jetpack = {
      enable = true;
      som = lib.mkDefault "orin-nano";
      carrierBoard = lib.mkDefault "devkit";
    };
  };
}
