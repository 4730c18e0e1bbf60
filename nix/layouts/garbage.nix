# Keeps unattended rollouts from filling the Nix store and /boot. examples/homelab/host.nix has the same values.
{ config, lib, ... }:
let
  # Weaker than mkDefault, with which other profiles set these.
  weak = lib.mkOverride 1100;
  gib = 1024 * 1024 * 1024;
in
{
  nix.gc = {
    automatic = weak config.nix.enable;
    dates = weak "weekly";
    # The disks of all servers must not be busy at the same time.
    randomizedDelaySec = weak "6h";
    # Nix also keeps the generation that was current 30 days ago, so the last change can always be taken back.
    options = weak "--delete-older-than 30d";
  };
  nix.settings.min-free = weak (2 * gib);
  nix.settings.max-free = weak (8 * gib);
  boot.loader.systemd-boot.configurationLimit = weak 8;
  boot.loader.grub.configurationLimit = weak 8;
}
