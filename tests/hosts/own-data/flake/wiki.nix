{
  networking.hostName = "wiki";
  microvm.mem = 128;
  microvm.kernelParams = [ "wiki.version=1" ];
  microvm.volumes = [
    {
      image = "var.img";
      mountPoint = "/var";
      size = 32;
    }
  ];
  microvm.shares = [
    {
      proto = "virtiofs";
      tag = "persist";
      source = "/var/lib/microvms/wiki/persist";
      mountPoint = "/persist";
    }
  ];
}
