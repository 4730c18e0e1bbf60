# The objects that the tutorial makes by hand. See `n3xctl manual flake`.
let
  settings = import ./settings.nix;
in
{
  n3x.collections.home = {
    networks.home = { bridge = "br0"; dhcp = "external"; };

    backupTargets.nas.repository = "/mnt/nas/backups";
    backupSchedules.nightly = { at = "02:30"; keep = { daily = 7; weekly = 4; monthly = 12; }; timeZone = "UTC"; };

    vms.deb = {
      image = "debian/13";
      disk = "20G";
      net.home = { };
      maxLoss = "3min";
      sshKeys = [ settings.sshKey ];
    };
  };
}
