# One disk with XFS for the data of a host that always boots from the network.
{
  imports = [
    ../provision/netboot-host.nix
    ./garbage.nix
  ];

  disko.devices.disk.main = {
    device = "/dev/disk/by-n3x/main";
    content.type = "gpt";
    content.partitions.data = {
      size = "100%";
      content = import ./fresh.nix {
        type = "filesystem";
        format = "xfs";
        mountpoint = "/var";
      };
    };
  };
}
