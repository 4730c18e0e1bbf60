# Makes the output `n3x` of a flake from modules that set `n3x.collections`. See docs/guides/flake.md.
{
  # The inputs of the flake. The modules here and those of the guests get them as the argument `inputs`.
  inputs,
  modules,
  lib ? inputs.nixpkgs.lib,
  # The argument `pkgs` of the modules here, and the default packages of the guests in `microvm.vms`.
  pkgs ? inputs.nixpkgs.legacyPackages.x86_64-linux,
  # Further arguments of the modules here.
  specialArgs ? { },
  # The package whose n3xctl runs the check on a system, or null. n3x has a package only for Linux.
  packageFor ?
    system:
    if lib.hasSuffix "-linux" system && inputs ? nixpkgs.legacyPackages.${system} then
      inputs.nixpkgs.legacyPackages.${system}.callPackage ../package.nix { }
    else if lib.hasSuffix "-linux" system && pkgs.stdenv.hostPlatform.system == system then
      pkgs.callPackage ../package.nix { }
    else
      null,
}:
let
  inherit (import ./groups.nix lib) groupOptions isReference plainGroups;
  microvmVms = import ./microvm-vms.nix { inherit inputs lib pkgs; };
  arguments = { inherit inputs; } // specialArgs;
  packagesModule._module.args.pkgs = lib.mkOptionDefault pkgs;

  collectionModule =
    { options, ... }:
    {
      options = groupOptions // {
        microvm.vms = microvmVms.option;
        _definitions = lib.mkOption {
          type = lib.types.raw;
          internal = true;
          default = lib.mapAttrs (group: _: options.${group}.definitionsWithLocations) groupOptions;
        };
      };
    };

  root.options.n3x.collections = lib.mkOption {
    type = lib.types.attrsOf (
      lib.types.submoduleWith {
        modules = [ collectionModule packagesModule ];
        specialArgs = arguments;
      }
    );
    default = { };
    description = "The collections of the cluster, by name.";
  };

  evaluated = lib.evalModules {
    modules = [ root packagesModule ] ++ modules;
    specialArgs = arguments;
  };
  declared = evaluated.config.n3x.collections;

  # The path of an attribute cannot have a dot, so the guest of shop.db is shop_db.
  keyOf = lib.replaceStrings [ "." ] [ "_" ];

  blocksOf =
    { microvm, vms, ... }: lib.mapAttrs (name: microvmVms.evaluate name (vms.${name}.system or null)) microvm.vms;

  # A block of `microvm.vms` is a VM from this flake. `vms` may have further options for it.
  vmOfBlock =
    vms: name: block:
    lib.throwIf (vms ? ${name}.flake) "microvm.vms.${name} and vms.${name}.flake both define the guest: remove one" (
      { flake = ".#n3x.guests.${keyOf name}"; }
      // lib.optionalAttrs (!block.autostart) { power = "stopped"; }
      // vms.${name} or { }
    );

  plainCollection =
    collection:
    let
      objects = plainGroups collection;
    in
    objects // { vms = objects.vms // lib.mapAttrs (vmOfBlock objects.vms) (blocksOf collection); };

  collections = lib.mapAttrs (_: plainCollection) declared;

  guestModule =
    name: guest:
    let
      own = lib.filter (module: !isReference module) (if guest.modules == null then [ ] else guest.modules);
    in
    lib.optionalAttrs (own != [ ]) {
      ${keyOf name} = {
        imports = own;
        _module.args.inputs = lib.mkDefault inputs;
      };
    };

  # FILE:LINE of an object. Nix knows no line for a name that a function has made.
  placeOf =
    name:
    { file, value }:
    let
      position = builtins.unsafeGetAttrPos name value;
      line = lib.optionalString (position != null && position.file == toString file) ":${toString position.line}";
      inFlake = builtins.match ".*${builtins.storeDir}/[^/]+/(.+)" (toString file);
    in
    if inFlake == null then null else lib.head inFlake + line;

  placesIn =
    collection: group: definition:
    map (name: lib.nameValuePair "${collection}/${group}/${name}" (placeOf name definition)) (
      lib.attrNames definition.value
    );

  forEach = set: make: lib.concatLists (lib.mapAttrsToList make set);

  places = lib.filterAttrs (_: place: place != null) (
    lib.listToAttrs (
      forEach declared (
        collection:
        { _definitions, ... }:
        forEach _definitions (group: lib.concatMap (placesIn collection group))
      )
    )
  );

  guestModules = lib.concatMapAttrs (_: { vms, sets, ... }: lib.concatMapAttrs guestModule (vms // sets)) declared;

  version = 1;

  content = {
    hosts = if inputs ? self then lib.attrNames (inputs.self.nixosConfigurations or { }) else null;
    n3x = {
      inherit version collections places;
      guests = lib.attrNames guestModules;
    };
  };

  # Nix shows nothing of what a check prints when it passes, so n3xctl cannot give these warnings.
  warnOf =
    names: text: lib.warnIf (names != [ ]) "n3x: ${lib.concatStringsSep ", " names}: ${text}";
  namesWhere = test: set: lib.attrNames (lib.filterAttrs (_: test) set);
  isSizedInVain = guest: guest ? flake && (guest ? memory || guest ? vcpu);
  warned = lib.flip lib.pipe [
    (warnOf (forEach collections (_: { vms, sets, ... }: namesWhere isSizedInVain (vms // sets)))
      "`memory` and `vcpu` do not change a guest with its own configuration: set microvm.mem and microvm.vcpu there"
    )
    (warnOf (forEach declared (_: one: namesWhere (block: block.forbidsRestarts) (blocksOf one)))
      "`restartIfChanged = false` has no effect in a collection: a changed guest restarts, so give its follow a window"
    )
  ];
in
{
  inherit
    version
    collections
    guestModules
    places
    ;

  guests = lib.concatMapAttrs (
    _: collection: lib.mapAttrs' (name: block: lib.nameValuePair (keyOf name) block.guest) (blocksOf collection)
  ) declared;

  checks = lib.genAttrs [ "x86_64-linux" "aarch64-linux" "x86_64-darwin" "aarch64-darwin" ] (system: {
    n3x = import ./check.nix {
      inherit system;
      content = warned content;
      package = packageFor system;
    };
  });
}
