# The program and the units of a host. The unit of k3s has the settings that tests/evaluation/k3s.ts finds in NixOS.
{ role, servers }:
let
  lib = import /srv/nixpkgs/lib.nix;
  pkgs = import /srv/nixpkgs/packages.nix builtins.currentSystem;
  shared = ../../../packages/cli/src/commands/k3s;
  config.services.k3s.package = pkgs.k3s_1_35;
  config.systemd.package = "/usr";
  node = import (shared + "/k3s-node.nix") { inherit config lib pkgs; } {
    inherit role servers;
    script = builtins.readFile (shared + "/k3s-node.sh");
    serverSecret = "k3s-server";
    agentSecret = "k3s-agent";
    interface = "host0";
  };
  inherit (node.systemd) services;
  unit = settings: lib.concatStringsSep "\n" ([ "[Service]" ] ++ lib.mapAttrsToList (key: value: "${key}=${toString value}") settings);
  wanted = service: unit service.serviceConfig + "\n[Install]\nWantedBy=multi-user.target\n";
in
pkgs.writeText "host.json" (
  builtins.toJSON {
    program = "${lib.head node.environment.systemPackages}/bin/n3x-k3s";
    units."n3x-k3s-state.service" = wanted services.n3x-k3s-state;
    units."n3x-k3s-start.service" = wanted services.n3x-k3s-start;
    units."k3s.service" = unit (
      services.k3s.serviceConfig
      // {
        ExecStart = "${pkgs.k3s_1_35}/bin/k3s ${role} --config ${node.services.k3s.configPath}";
        Restart = "always";
        RestartSec = "5s";
        TimeoutStartSec = 0;
      }
    );
  }
)
