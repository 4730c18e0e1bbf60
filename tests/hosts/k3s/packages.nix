# The packages of examples/tiny-guest, and those that the module for k3s needs.
system:
let
  clone = "/opt/n3x/lib/n3x";
  programs = "${clone}/node_modules/.n3x-programs/kubernetes/bin";
  writeShellScriptBin =
    name: text:
    derivation {
      inherit name system text;
      builder = "/bin/sh";
      args = [ "-ec" ''PATH=/usr/bin; mkdir -p $out/bin; printf '#!/bin/bash\n%s' "$text" >$out/bin/$name; chmod +x $out/bin/$name'' ];
    };
  k3s =
    version:
    writeShellScriptBin "k3s" ''
      snapshots=/var/lib/rancher/k3s/server/db/snapshots
      case "$*" in
        kubectl*) exec ${programs}/"$@" ;;
        'etcd-snapshot save --name '*) mkdir -p $snapshots && exec ${programs}/etcdctl snapshot save $snapshots/$4 ;;
        *) exec /opt/n3x/lib/node ${clone}/tests/hosts/k3s/double/main.ts ${version} "$@" ;;
      esac
    '';
in
import ./tiny-packages.nix system
// {
  inherit writeShellScriptBin;
  k3s_1_35 = k3s "1.35";
  k3s_1_36 = k3s "1.36";
}
