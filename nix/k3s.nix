# Part of the NixOS module: `services.n3x.k3s` makes the host itself a node of k3s.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) mkOption types;
  inherit (config.services) n3x k3s;
  cfg = n3x.k3s;
  # n3xctl gives the same files to VMs.
  shared = ../packages/cli/src/commands/k3s;
  node = import (shared + "/k3s-node.nix") { inherit config lib pkgs; } {
    inherit (cfg) role servers serverSecret agentSecret interface;
    script = builtins.readFile (shared + "/k3s-node.sh");
  };
  word = types.strMatching "[A-Za-z0-9][A-Za-z0-9.-]*";
  must = assertion: message: {
    inherit assertion;
    message = "services.n3x.k3s: ${message}";
  };
in
{
  options.services.n3x.k3s = {
    role = mkOption {
      type = types.nullOr (types.enum [ "server" "agent" ]);
      default = null;
      description = "This host's role in k3s. See `docs/guides/k3s.md` of n3x.";
    };
    servers = mkOption {
      type = types.listOf word;
      default = [ ];
      example = [ "10.0.10.1" "10.0.10.2" "10.0.10.3" ];
      description = "IPv4 addresses or names of all servers, in the same order on every host.";
    };
    interface = mkOption {
      type = types.str;
      default = if n3x.hostNetwork == null then "" else (import ./host-network n3x.hostNetwork).names.cluster or "";
      defaultText = lib.literalMD "the interface `cluster` of `hostNetwork`";
      description = "The link to the other nodes. The ports of k3s are open only there.";
    };
    serverSecret = mkOption {
      type = word;
      default = "k3s-server";
      description = "The secret with the servers' token. Deliver it only to them.";
    };
    agentSecret = mkOption {
      type = word;
      default = "k3s-agent";
      description = "The secret with the agents' token. Deliver it to all nodes.";
    };
  };

  config = lib.mkIf (n3x.enable && cfg.role != null) (
    lib.mkMerge [
      node
      {
        assertions = [
          (must (lib.mod (lib.length (lib.unique cfg.servers)) 2 == 1)
            "etcd needs an odd number of servers: name 1, 3 or 5 in `servers`."
          )
          (must (cfg.interface != "") "name the link to the other nodes in `interface`, or set services.n3x.hostNetwork.")
          (must (n3x.settings ? reserve.memory)
            "n3x would give the memory of the pods to VMs: set services.n3x.settings.reserve.memory."
          )
          (must (!k3s.clusterInit && k3s.serverAddr == "")
            "n3x decides at each start whether to found or to join: remove services.k3s.clusterInit and serverAddr."
          )
        ];
        services.n3x.hooks = {
          before = ''n3x-k3s before "$1"'';
          after = "n3x-k3s after";
        };
        # It would take ports 80 and 443 on every address of the host, past the firewall.
        services.k3s.disable = lib.mkDefault [ "servicelb" ];
        # A kubelet may cordon its node and evict its pods. `kubectl drain` also needs these two reads.
        services.k3s.manifests = lib.mkIf (cfg.role == "server") { n3x-drain.source = ./k3s-drain.json; };
      }
    ]
  );
}
