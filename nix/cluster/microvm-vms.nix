# The option `microvm.vms` of a collection. microvm.nix's own options evaluate its blocks, so they mean the same as in a host.
{
  inputs,
  lib,
  pkgs,
}:
{
  # Keeps the definitions as they are, so that a flake without such blocks needs no microvm.nix.
  option = lib.mkOption {
    type = lib.types.attrsOf (
      lib.mkOptionType {
        name = "microvmBlock";
        description = "entry of microvm.nix's microvm.vms";
        merge = _: definitions: definitions;
      }
    );
    default = { };
    description = "Guests in the form of microvm.nix's host module. `vms.NAME` has n3x's settings for each.";
  };

  # The NixOS configuration of one block, and whether it should run. `system` may be null.
  evaluate =
    vm: system: definitions:
    let
      name = lib.last (lib.splitString "." vm);
      microvm =
        inputs.microvm
          or (throw "microvm.vms.${vm} needs microvm.nix: pass it to nix/cluster as `inputs.microvm`");
      moduleOf =
        { file, value }:
        {
          _file = file;
          microvm.vms.${name} = value;
        };
      host = lib.evalModules {
        modules = [ "${microvm}/nixos-modules/host/options.nix" ] ++ map moduleOf definitions;
        specialArgs.pkgs =
          if system == null || system == pkgs.stdenv.hostPlatform.system then
            pkgs
          else
            inputs.nixpkgs.legacyPackages.${system};
      };
      block = host.config.microvm.vms.${name};
    in
    {
      inherit (block) autostart;
      # Its default is false for some blocks, so only the definitions show a wish.
      forbidsRestarts = lib.any ({ value, ... }: value.restartIfChanged or true == false) definitions;
      guest =
        if block.flake != null then
          block.flake.nixosConfigurations.${name}
        else if block.evaluatedConfig != null then
          block.evaluatedConfig
        else if block.config != null then
          block.config
        else
          throw "microvm.vms.${vm} defines no guest: set its `config`, `evaluatedConfig` or `flake`";
    };
}
