# Lets `n3xctl host accept` install a configuration, under any name. Needs the modules of n3x and of disko.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (config.system) build;
  inherit (config.boot) loader;
  cfg = config.services.n3x;
  devices = config.disko.devices;
  netboots = build ? n3xImage;

  partitionsOf = disk: lib.attrValues (disk.content.partitions or { });
  labels = lib.mapAttrs (_: disk: map (partition: partition.label) (partitionsOf disk)) devices.disk;
  poolsOf = kind: all: map (one: "${kind}:${one.name}") (lib.attrValues all);

  # The installer makes these links for the named disks only, and checks that no other disk has these labels.
  isConfined =
    name: disk:
    disk.device == "/dev/disk/by-n3x/${name}"
    && disk.destroy
    && disk.content.type or null == "gpt"
    && disk.content.device == disk.device
    && partitionsOf disk != [ ]
    && lib.all (
      one: one.device == "/dev/disk/by-partlabel/${one.label}" && one.content.device or one.device == one.device
    ) (partitionsOf disk);

  # A device may also hide deeper in the layout, or in GRUB's settings.
  otherDevices =
    map lib.head (
      lib.filter lib.isList (
        builtins.split "(/dev/([shv]d[a-z]|xvd|nvme|mmcblk|disk/by-(id|path|uuid|label|partuuid)/)[[:alnum:]_.:-]*)" (
          # disko itself names its arrays, and a path in a comment.
          lib.replaceStrings [ "/dev/disk/by-id/md-name" "/dev/disk/by-path/.." ] [ "" "" ] (devices._create + devices._mount)
        )
      )
    )
    ++ lib.subtractLists ([ "nodev" ] ++ lib.catAttrs "device" (lib.attrValues devices.disk)) (
      lib.optionals loader.grub.enable (lib.concatMap (one: one.devices) loader.grub.mirroredBoots)
    );

  problems =
    lib.optional (!cfg.enable) "set services.n3x.enable"
    ++ lib.optional (cfg.settings.cluster.init or false) "remove services.n3x.settings.cluster.init"
    ++ lib.optional (devices.disk == { }) "give it a disk, or it would forget its key and its votes"
    ++ map (device: "remove ${device}, which may be any disk") (lib.unique otherDevices)
    ++ lib.mapAttrsToList (
      name: _:
      "give disko.devices.disk.${name} the device /dev/disk/by-n3x/${name} and a GPT whose partitions have plain labels, and no uuid or device"
    ) (lib.filterAttrs (name: disk: !isConfined name disk) devices.disk);

  layout = {
    inherit (pkgs.stdenv.hostPlatform) system;
    inherit netboots;
    firmware =
      if netboots then
        [ "bios" "uefi" "other" ]
      else if loader.systemd-boot.enable then
        [ "uefi" ]
      else if loader.grub.enable then
        lib.optional loader.grub.efiSupport "uefi" ++ lib.optional (lib.remove "nodev" loader.grub.devices != [ ]) "bios"
      else
        [ "bios" "uefi" "other" ];
    dataDir = lib.removeSuffix "/" (toString cfg.settings.data_dir);
    name = cfg.settings.name or null;
    disks = labels;
    pools = poolsOf "zfs" devices.zpool ++ poolsOf "lvm" devices.lvm_vg ++ poolsOf "md" devices.mdadm;
    # Of disko's own file systems, without those in memory.
    mounts = lib.filter (mount: !lib.elem config.fileSystems.${mount}.fsType [ "tmpfs" "none" ]) (
      lib.attrNames (lib.mergeAttrsList (devices._config.fileSystems.contents or [ ]))
    );
  };
in
{
  system.build.n3xLayout =
    lib.throwIf (problems != [ ]) "n3x cannot install this configuration: ${lib.concatStringsSep "; " problems}"
      layout;
  system.build.n3xInstall = pkgs.writeTextDir "install.json" (
    builtins.toJSON {
      layout = build.n3xLayout;
      inherit (build) toplevel;
      wipe = pkgs.writeShellScript "n3x-wipe" "exec ${build.destroyFormatMount}/bin/disko-destroy-format-mount --yes-wipe-all-disks";
      mount = pkgs.writeShellScript "n3x-mount" "exec ${build.mount}/bin/disko-mount";
    }
  );

  services.n3x.enable = lib.mkDefault true;
  services.n3x.openFirewall = lib.mkDefault true;
  disko.rootMountPoint = "/mnt";

  # GRUB's installer needs the same links later. A disk that comes afterwards does not get them.
  services.udev.extraRules = lib.concatStrings (
    lib.mapAttrsToList (
      name: all:
      lib.optionalString (all != [ ]) ''
        ACTION!="remove", KERNEL!="zd*|loop*|nbd*|rbd*|dm-*", TEST!="/dev/disk/by-n3x/${name}", ENV{ID_PART_ENTRY_NAME}=="${lib.head all}", RUN+="${pkgs.coreutils}/bin/mkdir -p /dev/disk/by-n3x", RUN+="${pkgs.coreutils}/bin/ln -sT /dev/$parent /dev/disk/by-n3x/${name}"
      ''
    ) labels
  );

  # The installer has left the name in n3xd's directory.
  networking.hostName = lib.mkOverride 1200 "";
  systemd.services.n3x-hostname = lib.mkIf (config.networking.hostName == "") {
    description = "n3x: name of this host";
    wantedBy = [ "multi-user.target" ];
    wants = [ "network-pre.target" ];
    before = [
      "network-pre.target"
      "dhcpcd.service"
      "n3xd.service"
    ];
    unitConfig.ConditionPathExists = "${layout.dataDir}/name";
    unitConfig.RequiresMountsFor = [ layout.dataDir ];
    serviceConfig.Type = "oneshot";
    serviceConfig.RemainAfterExit = true;
    script = "cat ${lib.escapeShellArg layout.dataDir}/name >/proc/sys/kernel/hostname";
  };
}
