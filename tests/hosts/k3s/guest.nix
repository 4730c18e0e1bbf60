# Makes the runner start guest.sh instead of QEMU.
{ config, pkgs, ... }:
let
  inherit (config.services) k3s;
  inherit (config.systemd) services;
  commands = pkgs.writeText "commands" ''
    prepare='${toString services.k3s.serviceConfig.ExecStartPre}'
    started='${toString services.k3s.serviceConfig.ExecStartPost}'
    k3s='${k3s.package}/bin/k3s ${k3s.role} --config ${k3s.configPath}'
    serve='${services.n3x-k3s-state.serviceConfig.ExecStart}'
  '';
in
{
  microvm.binScripts.microvm-shutdown = ''
    #!/bin/sh
    [ ! -p button ] || echo 1<>button
    while [ -p button ]; do /bin/sleep 0.2; done
  '';
  microvm.declaredRunner = config.microvm.runner.qemu.overrideAttrs (before: {
    buildCommand = before.buildCommand + ''
      ln -s ${commands} $out/commands
      sed -i '/^name=/a exec sh /opt/n3x/lib/n3x/tests/hosts/k3s/guest.sh host "$name"' $out/bin/microvm-run
    '';
  });
}
