# Adds one entry of `microvm.shares` to the tiny guest's runner, in microvm.nix's layout, with Debian 12's virtiofsd.
{ config, lib, pkgs, ... }:
let
  inherit (config) microvm;
  inherit (config.networking) hostName;
  share = builtins.head microvm.shares;
  socket = "${hostName}-virtiofs-${share.tag}.sock";

  # The runner gives the guest PCI and the driver when it sees -readconfig.
  device = builtins.toFile "virtiofs.cfg" ''
    [chardev "share"]
      backend = "socket"
      path = "${socket}"
    [device "share"]
      driver = "vhost-user-fs-pci"
      chardev = "share"
      tag = "${share.tag}"
  '';

  runner = import ./tiny/runner.nix {
    inherit lib hostName;
    inherit (pkgs) system;
    fileSystems.${share.mountPoint} = {
      device = share.tag;
      fsType = "virtiofs";
    };
    microvm = microvm // {
      shares = [ ];
      qemu.extraArgs = microvm.qemu.extraArgs ++ [
        "-object"
        "memory-backend-memfd,id=memory,size=${toString microvm.mem}M,share=on"
        "-machine"
        "pcie=on,memory-backend=memory"
        "-readconfig"
        device
      ];
      # Like microvm.nix's supervisord, this tells systemd when the daemon is ready, and outlives it.
      binScripts.virtiofsd-run = ''
        #!/bin/sh
        set -eu
        trap 'exit 0' TERM
        rm -f ${socket}
        /usr/lib/qemu/virtiofsd --socket-path="$PWD/${socket}" --socket-group=kvm -o source="$(realpath ${share.source})" -o sandbox=chroot &
        until [ "$(stat -c %G ${socket} 2>/dev/null)" = kvm ]; do
          kill -0 $!
          sleep 0.1
        done
        systemd-notify --ready
        sleep infinity &
        wait
      '';
    };
  };
in
{
  microvm.runner.qemu =
    runner.overrideAttrs (before: {
      buildCommand = ''
        ${before.buildCommand}
        mkdir -p $out/share/microvm/virtiofs/${share.tag}
        echo ${socket} >$out/share/microvm/virtiofs/${share.tag}/socket
        echo ${share.source} >$out/share/microvm/virtiofs/${share.tag}/source
      '';
    })
    // {
      inherit (runner) toplevel;
    };
}
