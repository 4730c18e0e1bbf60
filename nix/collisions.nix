# Part of the NixOS module: warns of settings that n3x cannot work with. They are not assertions, because the rest of such a
# host works, and it must still be able to get updates.
{ config, lib, ... }:
let
  cfg = config.services.n3x;

  # Each is `{ link, kind, master }`. `hostNetwork` is among the networks of networkd.
  ofNixos =
    kind: masters:
    lib.concatLists (lib.mapAttrsToList (master: one: map (link: { inherit link kind master; }) one.interfaces) masters);
  ofNetworkd =
    kind: key: network:
    lib.cartesianProduct {
      link = lib.splitString " " (toString (network.matchConfig.Name or ""));
      kind = [ kind ];
      master = network.${kind} or [ ] ++ lib.toList (network.networkConfig.${key} or [ ]);
    };
  networks = lib.optionals (config.systemd.network.enable or false) (
    lib.filter (network: network.enable or true) (lib.attrValues config.systemd.network.networks)
  );
  bonded = ofNixos "bond" config.networking.bonds ++ lib.concatMap (ofNetworkd "bond" "Bond") networks;
  bridged = ofNixos "bridge" config.networking.bridges ++ lib.concatMap (ofNetworkd "bridge" "Bridge") networks;
  find = members: link: lib.findFirst (one: one.link == link) null members;
  masterOf = members: link: (find members link).master or link;

  # The VLANs of a link to which `hostNetwork` gives no address.
  plan = if cfg.hostNetwork == null then { } else import ./host-network cfg.hostNetwork;
  vlansOn =
    link:
    lib.optionals (!lib.elem link (lib.attrValues (plan.names or { }))) (
      plan.networkd.networks."20-n3x-${link}".networkConfig.VLAN or [ ]
    );

  # The interfaces that have the addresses for a link: itself, or what lies above it.
  addressed =
    link:
    let
      bond = masterOf bonded link;
      carriesOnlyVlans = find bridged bond == null && vlansOn bond != [ ];
    in
    map (masterOf bridged) (if carriesOnlyVlans then vlansOn bond else [ bond ]);

  whatIs =
    link:
    let
      member = find (bonded ++ bridged) link;
    in
    if member == null then
      "carries only VLANs"
    else
      "is a ${if member.kind == "bond" then "card" else "port"} of the ${member.kind} ${member.master}";

  check =
    harm: above: option: link:
    lib.optional (builtins.isString link && link != "" && above link != [ link ])
      ''services.n3x.${option}: ${link} ${whatIs link}, so ${harm}: write ${
        lib.concatMapStringsSep " or " (name: ''"${name}"'') (above link)
      }.'';
  needsAddress = check "n3x finds no address on it" addressed;
  # A port of a bridge can be the trunk: the kernel gives a tagged packet to its VLAN before the bridge sees it.
  needsBond = check "the VLANs of VMs would bypass the bond" (link: [ (masterOf bonded link) ]);

  upgrade = config.system.autoUpgrade or { };
  rebootsVoter = upgrade.allowReboot or false && (cfg.settings.role or "auto") != "agent";

  gdm = config.services.displayManager.gdm or { };
  suspends = gdm.enable or false && gdm.autoSuspend && config.systemd.targets.suspend.enable or true;
in
{
  config = lib.mkIf cfg.enable {
    warnings = lib.concatLists [
      (needsAddress "${lib.optionalString (!cfg.netboot.enable) "settings."}netboot.interface" (
        cfg.settings.netboot.interface or null
      ))
      (lib.optionals (cfg.k3s.role != null) (needsAddress "k3s.interface" cfg.k3s.interface))
      (needsAddress "settings.network.cluster" (cfg.settings.network.cluster or null))
      (needsAddress "settings.network.storage" (cfg.settings.network.storage or null))
      (needsBond "settings.network.trunk" (cfg.settings.network.trunk or null))
      (lib.optional (upgrade.enable or false && !cfg.allowAutoUpgrade) (
        "system.autoUpgrade replaces the systems that rollouts of n3x install, without health checks or a rollback. "
        + lib.optionalString rebootsVoter "With allowReboot, all voters may reboot together, and the cluster loses its quorum. "
        + "Turn it off, and update with `n3xctl rollout start`. Or, if you use no rollouts, give each host its own "
        + "system.autoUpgrade.dates, and set services.n3x.allowAutoUpgrade = true."
      ))
      (lib.optional suspends (
        "GNOME's login screen suspends an idle machine, which stops the VMs of n3x and its vote. "
        + "Set systemd.targets.suspend.enable = false."
      ))
    ];
  };
}
