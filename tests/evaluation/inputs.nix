# The names that an expression of the evaluation can use. Flakes are called directly, because Nix would copy their
# folders into the store and fetch their other inputs.
folders:
let
  # A flake's folder is a store path, and derivations that mention it depend on it. Here they depend on an empty file.
  outPathOf = name: folder: toString folder + builtins.substring 0 0 (builtins.toFile "${name}-source" "");

  call =
    name: folder:
    let
      flake = import (folder + "/flake.nix");
      names = flake.inputs or { } // builtins.functionArgs flake.outputs;
      inputs = builtins.mapAttrs (
        input: _: known.${input} or (throw "${toString folder}: the evaluation has no input '${input}'")
      ) (removeAttrs names [ "self" ]);
      outputs = flake.outputs (inputs // { inherit self; });
      self = outputs // {
        inherit inputs outputs;
        _type = "flake";
        narHash = name;
        outPath = outPathOf name folder;
      };
    in
    self;

  known = builtins.mapAttrs call folders // {
    # An input of jetpack-nixos, with old versions of CUDA. JetPack 6 finds its version in nixpkgs.
    cuda-legacy.overlays.default = _: _: { };
  };
in
known
// {
  inherit (known.nixpkgs) lib;
  inherit folders;
  # The flake in a folder. Its inputs may be `nixpkgs`, `microvm`, `n3x` and the flakes of --others, whatever their URLs are.
  callFlake = call "flake";
}
