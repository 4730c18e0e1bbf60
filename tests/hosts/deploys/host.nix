# What nix/deploy.nix makes of a host's `microvm.vms`, with the guests of ../own-data/flake. Needs no nixpkgs.
{ settings }:
let
  inherit (builtins.fromJSON settings) blocks collection n3x;
  configOf =
    name: block:
    (import /srv/wiki/tiny/nixos-system.nix {
      system = "x86_64-linux";
      modules = [
        (import /srv/wiki/tiny/microvm-module.nix)
        /srv/wiki/virtiofs.nix
        {
          networking.hostName = name;
          microvm = {
            mem = 128;
            kernelParams = [ "wiki.version=${toString block.version}" ];
            preStart = if block.fails or false then "exit 1" else "";
            volumes = [
              {
                image = "var.img";
                mountPoint = "/var";
                size = block.size or 32;
              }
            ];
            shares = [
              {
                proto = "virtiofs";
                tag = "persist";
                source = "/var/lib/microvms/${name}/persist";
                mountPoint = "/persist";
              }
            ];
          }
          // block.microvm or { };
        }
      ];
    }).config;
  configs = builtins.mapAttrs configOf blocks;

  guestOf = name: config: {
    runner = builtins.unsafeDiscardStringContext config.microvm.declaredRunner.outPath;
    facts = import ../../../nix/guest-facts.nix config;
    autostart = true;
    restartIfChanged = blocks.${name}.restartIfChanged or true;
    switches = false;
    prompts = true;
    updateFlake = null;
  };
  guests = builtins.mapAttrs guestOf configs;
  file = builtins.toFile "n3x-deploy.json" (
    builtins.toJSON {
      version = 1;
      system = "x86_64-linux";
      inherit collection guests;
    }
  );
  units = import ../../../nix/deploy-units.nix { inherit n3x file; };
in
{
  runners = map (config: config.microvm.declaredRunner) (builtins.attrValues configs);
  made = {
    file = builtins.readFile file;
    inherit (units) deploy guarded startGuard;
    guests = builtins.mapAttrs (name: guest: { inherit (guest) runner; } // units.installGuard name) guests;
  };
}
