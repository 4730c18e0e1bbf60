# The blocks of a host's `microvm.vms`, in the six shapes that public homelabs have. `peer` and `hop` are neighbours.
let
  on = number: name: interface: address: gateway: {
    networking.hostName = name;
    microvm.mem = 96;
    microvm.interfaces = [ ({ type = "tap"; id = "vm-${name}"; mac = "02:00:00:00:00:0${toString number}"; } // interface) ];
    systemd.network.networks.eth = {
      matchConfig.MACAddress = "02:00:00:00:00:0${toString number}";
      address = [ address ];
      routes =
        if gateway == null then [ ]
        else [ { Destination = "${gateway}/32"; } { Destination = "0.0.0.0/0"; Gateway = gateway; } ];
    };
  };
  image = path: { microvm.volumes = [ { image = path; mountPoint = "/data"; size = 16; } ]; };
  share = source: mountPoint: readOnly: {
    microvm.shares = [ { proto = "virtiofs"; tag = "files"; inherit source mountPoint readOnly; } ];
  };
in
{
  nat = [
    (on 1 "nat" { } "10.1.0.10/24" "10.1.0.1")
    (image "root.img")
    { microvm.credentialFiles.token = "/run/agenix/token"; }
  ];
  direct = [
    (on 2 "direct" { type = "macvtap"; macvtap.link = "br-lan"; } "10.77.0.102/24" "10.77.0.254")
    (image "overlay.img")
    (share "/run/secrets/direct" "/secrets" true)
  ];
  lan = [
    (on 3 "lan" { } "10.77.0.103/24" "10.77.0.254")
    (share "/persist/guests/lan" "/data" false)
  ];
  inner = [
    (on 4 "inner" { } "10.2.0.10/24" "10.2.0.1")
    (share "/persist/microvms/inner" "/data" false)
  ];
  etc = [
    (on 5 "etc" { } "10.2.0.11/24" null)
    (image "var.img")
    (share "/etc/secrets" "/secrets" false)
  ];
  routed = [
    (on 6 "routed" { } "10.3.0.6/32" "10.3.0.0")
    (image "var.img")
  ];
  peer = [ (on 7 "peer" { } "10.1.0.11/24" "10.1.0.1") ];
  hop = [ (on 8 "hop" { } "10.3.0.8/32" "10.3.0.0") ];
}
