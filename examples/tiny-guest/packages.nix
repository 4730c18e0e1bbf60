# The stand-in for the packages of one system.
system: {
  inherit system;
  lib = import ./lib.nix;
  # The runner takes QEMU from PATH.
  qemu = { };
  qemu_kvm = { };
  stdenv.hostPlatform = { inherit system; };
  runtimeShell = "/bin/sh";
  writeText =
    name: text:
    derivation {
      inherit name system text;
      builder = "/bin/sh";
      args = [ "-c" ''printf %s "$text" >$out'' ];
    };
}
