# Part of the NixOS module: commands that run before and after this host's turn in a rollout.
{ config, lib, ... }:
let
  cfg = config.services.n3x;
  hook =
    description:
    lib.mkOption {
      type = lib.types.lines;
      default = "";
      inherit description;
    };
in
{
  options.services.n3x.hooks = {
    before = hook ''
      Shell commands that run as root before a rollout changes this host. `$1` is `live` or `reboot`. If one fails, the
      host stays as it is, and the rollout pauses. They may run more than once.
    '';
    after = hook "Shell commands that run when the turn is over, also after a failure. The next host waits for them.";
  };

  config.environment.etc = lib.mkIf cfg.enable (
    lib.mapAttrs' (name: text: lib.nameValuePair "n3x/hooks/${name}" { inherit text; }) (
      lib.filterAttrs (_: text: text != "") cfg.hooks
    )
  );
}
