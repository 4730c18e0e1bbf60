# A class whose hosts get their system from the boot servers at each boot. Their disk keeps /var, with the Nix store in it.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  unused = lib.mkForce { enable = false; };
in
{
  imports = [
    ./class.nix
    ./image.nix
  ];

  assertions = [
    {
      assertion = !config.services.n3x.netboot.enable;
      message = "A boot server must boot from its own disk: turn services.n3x.netboot off in this class.";
    }
    {
      assertion = config.boot.initrd.systemd.enable && config.fileSystems ? "/var";
      message = "A netboot host needs boot.initrd.systemd.enable, and /var on a disk.";
    }
  ];

  # n3xd knows such a system by this file.
  system.systemBuilderCommands = "touch $out/n3x-netboot";
  boot.loader.systemd-boot.enable = false;
  services.n3x.restartAfterFailedBoot = lib.mkDefault true;
  services.openssh.hostKeys = lib.mkDefault [
    {
      type = "ed25519";
      path = "/var/lib/ssh/ssh_host_ed25519_key";
    }
  ];

  fileSystems = {
    "/nix/.ro-store" = unused;
    "/nix/.rw-store" = unused;
    "/nix/store" = unused;
    "/nix" = {
      device = "/var/nix";
      fsType = "none";
      options = [ "bind" ];
    };
  };

  # NixOS would also make a system on trial the default, and the guard of a rollout reads that profile.
  systemd.services.register-nix-paths = {
    before = [ "n3x-rollout-boot.service" ];
    path = [ config.nix.package ];
    script = lib.mkForce ''
      nix-store --load-db </nix/store/nix-path-registration
      touch /etc/NIXOS
      profiles=/nix/var/nix/profiles
      [ $profiles/system-profiles/n3xtrial -ef /run/current-system ] || nix-env -p $profiles/system --set /run/current-system
    '';
  };

  boot.initrd.systemd.extraBin.fallocate = lib.getExe' pkgs.util-linux "fallocate";
  boot.initrd.systemd.enable = lib.mkDefault true;
  boot.initrd.systemd.services.n3x-unpack-store = {
    description = "n3x: copy of the system to the disk";
    requiredBy = [ "initrd-fs.target" ];
    after = [ "systemd-modules-load.service" ];
    before = [
      "initrd-fs.target"
      "initrd-find-nixos-closure.service"
      "initrd-find-etc.service"
    ];
    unitConfig.DefaultDependencies = false;
    unitConfig.RequiresMountsFor = "/sysroot/nix";
    serviceConfig.Type = "oneshot";
    serviceConfig.RemainAfterExit = true;
    script = ''
      mkdir -p /n3x-image
      # The host must boot even if its guests have filled the disk.
      reserve=/sysroot/nix/reserve
      rm -f $reserve
      mount -t squashfs -o loop,ro /nix-store.squashfs /n3x-image
      (
      set -- /n3x-image /sysroot/nix
      ${builtins.readFile ./unpack-store.sh}
      )
      # That frees the memory of the image.
      umount /n3x-image
      id=/sysroot/nix/machine-id
      [ -s $id ] || tr -d - </proc/sys/kernel/random/uuid >$id
      install -D -m 444 $id /sysroot/etc/machine-id
      for size in 4G 64M; do
        if fallocate --length $size $reserve; then break; else rm -f $reserve; fi
      done
    '';
  };
}
