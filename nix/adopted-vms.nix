# Part of the NixOS module: leaves microVMs of the host's own configuration to n3x.
{ config, lib, ... }:
let
  inherit (lib) mkForce;
  inherit (config.services.n3x) adoptedVms deployedVms;
  names = lib.unique (adoptedVms ++ deployedVms);

  # A switch stops an instance that loses its last drop-in. So each keeps one, even after its block has left `microvm.vms`.
  keepsRunning = name: {
    # A guest whose block is removed leaves `deployedVms` with it. n3xd stops that guest.
    unitConfig = lib.optionalAttrs (lib.elem name deployedVms) { X-StopOnRemoval = false; };
    overrideStrategy = "asDropin";
    path = mkForce [ ];
    serviceConfig.X-RestartIfChanged = mkForce [
      ""
      false
    ];
  };

  servicesOf = name: {
    "install-microvm-${name}" =
      if lib.elem name deployedVms then
        {
          # The host's own units may require it.
          script = mkForce ":";
          unitConfig.X-LeftToN3x = true;
        }
      else
        {
          enable = mkForce false;
          wantedBy = mkForce [ ];
        };
    "microvm@${name}" = lib.mkMerge [
      (keepsRunning name)
      {
        wantedBy = mkForce [ ];
        requiredBy = mkForce [ ];
        upheldBy = mkForce [ ];
        # Without this reference, the host's system no longer contains the guest's.
        restartTriggers = lib.mkIf (!lib.elem name deployedVms) (mkForce [ ]);
        # This drop-in overrides n3xd's. With `notify`, systemd would kill a later build that sends no notification.
        serviceConfig = lib.optionalAttrs (config.microvm.vms ? ${name}) { Type = mkForce "simple"; };
      }
    ];
    "microvm-tap-interfaces@${name}" = keepsRunning name;
    "microvm-pci-devices@${name}" = keepsRunning name;
    "microvm-virtiofsd@${name}" = keepsRunning name;
  };

  # The host's units that would start the guest, even after it has moved to another host.
  startersOf =
    name:
    lib.attrNames (
      lib.filterAttrs (
        _: unit:
        unit.enable
        && lib.elem "microvm@${name}.service" (unit.wants ++ unit.requires ++ unit.bindsTo ++ unit.upholds)
      ) (config.systemd.services // removeAttrs config.systemd.targets [ "microvms" ])
    );

  # The host's system no longer keeps the guest from the garbage collector, and n3x does so only from its adoption on.
  rootsOf =
    name:
    map (link: "L+ /nix/var/nix/gcroots/n3x-adopted/${link}-${name} - - - - ${config.microvm.stateDir}/${name}/${link}")
      [
        "current"
        "booted"
      ];
in
{
  options.services.n3x.adoptedVms = lib.mkOption {
    type = lib.types.listOf (lib.types.strMatching "[A-Za-z0-9_][A-Za-z0-9_.-]*");
    default = [ ];
    example = [ "wiki" ];
    description = ''
      Guests of `microvm.vms` or `microvm.autostart` that this host leaves to n3x, for `n3xctl vm adopt`. The host no longer
      installs, starts or restarts them. A running guest keeps running. Keep a name here after its VM has moved away.
      `manageMicrovms` leaves these guests out.
    '';
  };

  # Also while n3x is disabled here, because the VMs may run on other hosts.
  config = lib.mkIf (names != [ ] && config.microvm.host.enable or false) {
    assertions = map (name: {
      assertion = startersOf name == [ ];
      message = "${lib.concatStringsSep ", " (startersOf name)} would start microvm@${name}.service, which only n3x may start. Remove that dependency. `n3xctl vm update VM --after ${name}`, or `after` in a collection, orders the VMs of n3x.";
    }) names;
    systemd.tmpfiles.rules = lib.concatMap rootsOf names;
    systemd.services = lib.mkMerge (map servicesOf names);
    systemd.targets.microvms.unitConfig.Wants = mkForce (
      toString (lib.subtractLists (map (name: "microvm@${name}.service") names) config.systemd.targets.microvms.wants)
    );
  };
}
