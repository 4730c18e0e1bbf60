# A disk `main` from which a BIOS or UEFI can boot. `content` fills the rest of it.
content: {
  device = "/dev/disk/by-n3x/main";
  content.type = "gpt";
  content.partitions = {
    grub = {
      size = "1M";
      type = "EF02";
    };
    boot = {
      size = "1G";
      type = "EF00";
      content = import ./fresh.nix {
        type = "filesystem";
        format = "vfat";
        mountpoint = "/boot";
        mountOptions = [ "umask=0077" ];
      };
    };
    root = {
      size = "100%";
      content = import ./fresh.nix content;
    };
  };
}
