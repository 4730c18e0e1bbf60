# One disk with XFS, whose reflinks make snapshots and replicas cheap.
{
  imports = [
    ../provision/class.nix
    ./garbage.nix
  ];

  disko.devices.disk.main = import ./boot-disk.nix {
    type = "filesystem";
    format = "xfs";
    mountpoint = "/";
  };
}
