# The settings of a node of k3s, in a VM or on a host. k3s-node.sh explains the arguments, and `script` is its text.
{ config, lib, pkgs }:
{ script, role, servers, serverSecret, agentSecret, interface ? "" }:
let
  isServer = role == "server";
  port = 6440;
  variables = {
    inherit role servers interface port;
    k3s = "${config.services.k3s.package}/bin/k3s";
    node = config.services.k3s.nodeName or null;
    token = "/run/n3x/secrets/${if isServer then serverSecret else agentSecret}";
    agent_token = lib.optionalString isServer "/run/n3x/secrets/${agentSecret}";
    PATH = lib.makeBinPath [ pkgs.coreutils pkgs.curl pkgs.findutils pkgs.gnused pkgs.iproute2 pkgs.socat config.systemd.package ];
  };
  lines = lib.mapAttrsToList (name: value: "${name}=${lib.escapeShellArg (toString value)}") variables;
  program = pkgs.writeShellScriptBin "n3x-k3s" (lib.concatStringsSep "\n" (lines ++ [ script ]));
  call = verb: "${program}/bin/n3x-k3s ${verb}";

  forPods = [ 10250 ] ++ lib.optional isServer 6443;
  forNodes = {
    allowedTCPPorts = forPods ++ [ port ] ++ lib.optionals isServer [ 2379 2380 ];
    allowedUDPPorts = [ 8472 ];
  };
  # Without its data, a server would say that it has no cluster.
  unitConfig.RequiresMountsFor = "/var/lib/rancher/k3s /etc/rancher";
in
{
  services.k3s = {
    enable = true;
    inherit role;
    configPath = "/run/n3x-k3s/config.yaml";
    # NixOS would pass this flag to agents too, which do not know it.
    disable = lib.mkIf (!isServer) (lib.mkForce [ ]);
  };
  environment.systemPackages = [ program ];

  systemd.services.k3s = {
    inherit unitConfig;
    wantedBy = lib.mkForce [ ];
    restartIfChanged = false;
    serviceConfig.ExecStartPre = [ (call "prepare") ];
    serviceConfig.ExecStartPost = [ (call "started") ];
  };
  # k3s may wait long for its peers. Neither a boot nor a switch should wait with it.
  systemd.services.n3x-k3s-start = {
    description = "n3x: start of k3s";
    wantedBy = [ "multi-user.target" ];
    restartTriggers = [ config.systemd.units."k3s.service".unit ];
    serviceConfig = {
      Type = "oneshot";
      RemainAfterExit = true;
      ExecStart = "${config.systemd.package}/bin/systemctl restart --no-block k3s.service";
    };
  };
  systemd.services.n3x-k3s-state = {
    inherit unitConfig;
    description = "n3x: state of this node of k3s";
    wantedBy = [ "multi-user.target" ];
    serviceConfig = {
      ExecStart = call "serve";
      Restart = "always";
      RestartSec = 2;
      SuccessExitStatus = 143;
    };
  };

  networking.firewall = lib.mkMerge [
    # Only counts with `filterForward`.
    { extraForwardRules = lib.mkIf config.networking.nftables.enable ''iifname { "cni0", "flannel.1" } accept''; }
    (lib.mkIf (interface == "") forNodes)
    (lib.mkIf (interface != "") {
      interfaces.${interface} = forNodes;
      interfaces.cni0.allowedTCPPorts = forPods;
    })
  ];
}
