# What every host gets. Networks, backup schedules and VMs belong to the cluster, so they are in cluster.nix.
name:
{ lib, pkgs, ... }:
let
  settings = import ./settings.nix;
  host = settings.hosts.${name};
  # Any value in the host's own configuration replaces such a one.
  weak = lib.mkOverride 1100;
in
{
  networking.hostName = lib.mkForce name;
  networking.useDHCP = false;

  services.n3x = {
    enable = true;
    openFirewall = true;
    # VMs from images, such as Debian.
    qemu.enable = true;
    # The web UI.
    settings.api.listen = [ "0.0.0.0:7443" ];
    # A rollout can then return from a kernel that does not boot.
    restartAfterFailedBoot = true;
    # The bridge br0 connects the host and its VMs to the LAN.
    hostNetwork.links = [ host.nic ];
    hostNetwork.interfaces.cluster = {
      bridge = "br0";
      inherit (host) address;
      gateway = settings.router;
      dns = settings.router;
    };
  };

  # With "nofail", a host without this disk still boots and lets you log in. Only n3xd does not start.
  fileSystems."/var/lib/microvms" = lib.mkIf (host.disk != null) {
    device = host.disk;
    fsType = "xfs";
    options = [ "nofail" ];
  };

  # While the NAS is away, the automount keeps backups from landing on the host's own disk.
  fileSystems."/mnt/nas" = {
    device = settings.nas;
    fsType = "nfs";
    options = [ "nofail" "x-systemd.automount" ];
  };

  # Each rollout adds a system to the Nix store, and often a kernel to /boot.
  nix.gc = {
    automatic = weak true;
    dates = weak "weekly";
    randomizedDelaySec = weak "6h";
    # Do not use -d: it deletes the system that a failed change goes back to.
    options = weak "--delete-older-than 30d";
  };
  nix.settings.min-free = weak (2 * 1024 * 1024 * 1024);
  nix.settings.max-free = weak (8 * 1024 * 1024 * 1024);
  boot.loader.systemd-boot.configurationLimit = weak 8;
  boot.loader.grub.configurationLimit = weak 8;

  # A desktop would suspend the host when it is idle.
  systemd.targets.suspend.enable = false;

  services.openssh.enable = true;
  users.users.${settings.user} = {
    isNormalUser = true;
    extraGroups = [ "n3x" ];
    openssh.authorizedKeys.keys = [ settings.sshKey ];
  };

  nix.settings.experimental-features = [ "nix-command" "flakes" ];
  environment.systemPackages = [ pkgs.git ];
}
