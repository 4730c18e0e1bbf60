{
  networking.hostName = "wiki";
  microvm.mem = 128;
  microvm.volumes = [
    {
      image = "/persist/wiki.img";
      mountPoint = "/srv";
      size = 64;
    }
  ];
  microvm.shares = [
    {
      proto = "virtiofs";
      tag = "wiki";
      source = "/persist/wiki";
      mountPoint = "/var/lib/wiki";
    }
  ];
}
