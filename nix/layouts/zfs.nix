# One disk with ZFS, for the system and for the pool `default`.
{ lib, ... }:
let
  mounted = mountpoint: {
    type = "zfs_fs";
    options.mountpoint = "legacy";
    inherit mountpoint;
  };
in
{
  imports = [
    ../provision/class.nix
    ./garbage.nix
  ];

  disko.devices.disk.main = import ./boot-disk.nix {
    type = "zfs";
    pool = "n3x";
  };
  disko.devices.zpool.n3x = {
    options.ashift = "12";
    rootFsOptions = {
      mountpoint = "none";
      compression = "lz4";
      acltype = "posixacl";
      xattr = "sa";
    };
    # Volumes that fill the disk must leave room for n3xd.
    datasets.root = lib.recursiveUpdate (mounted "/") { options.reservation = "8G"; };
    datasets.volumes = lib.recursiveUpdate (mounted "/var/lib/volumes") { options.volmode = "dev"; };
  };

  services.n3x.pools.default = {
    type = "zfs";
    path = "/var/lib/volumes";
    dataset = "n3x/volumes";
  };
  # No two hosts see the same disk, so a class can share the id.
  networking.hostId = lib.mkDefault "6e337869";
  boot.zfs.forceImportRoot = lib.mkDefault false;
  boot.zfs.devNodes = lib.mkDefault "/dev/disk/by-partlabel";
}
