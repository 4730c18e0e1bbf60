# Two small VMs in a project:
#   nix-instantiate --eval --strict --json examples/collection/cluster.nix | n3xctl apply -f -
let
  vm = name: {
    kind = "vm";
    name = "demo.${name}";
    spec = {
      source.kind = "inline";
      memoryMib = 128;
      labels.role = name;
    };
  };
in
[
  { collection = "demo"; }
  {
    kind = "project";
    name = "demo";
    quotas.vms.maximum = 4;
  }
]
++ map vm [
  "front"
  "back"
]
