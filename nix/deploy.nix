# Part of the NixOS module: each activation hands the host's guests and its collection to n3xd. See
# docs/internals/decisions/deploys.md.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  cfg = config.services.n3x;
  inherit (import ./cluster/groups.nix lib) groupOptions isReference plainGroups;

  hasHostModule = config.microvm.host.enable or false;
  blocks = lib.optionalAttrs (cfg.enable && cfg.manageMicrovms && hasHostModule) (
    removeAttrs config.microvm.vms cfg.adoptedVms
  );
  isVmName = name: builtins.match "[a-z]([a-z0-9-]{0,61}[a-z0-9])?" name != null;
  names = lib.partition isVmName (lib.attrNames blocks);

  guestOf =
    name:
    let
      block = blocks.${name};
      guest =
        if block.flake != null then
          block.flake.nixosConfigurations.${name}.config
        else if block.evaluatedConfig or null != null then
          block.evaluatedConfig.config
        else
          block.config.config;
    in
    {
      inherit (block) autostart restartIfChanged updateFlake;
      runner = guest.microvm.declaredRunner;
      facts = import ./guest-facts.nix guest;
      switches = guest ? systemd.services.n3x-agent && guest.system.switch.enable or false;
      prompts =
        (guest.microvm.hypervisor != "qemu" || guest.microvm.qemu.serialConsole or true)
        && lib.all (unit: unit.enable) (
          lib.attrValues (lib.filterAttrs (name: _: lib.hasPrefix "serial-getty@" name) guest.systemd.services)
        );
    };

  collection = plainGroups cfg.collection;
  text = builtins.toJSON {
    version = 1;
    inherit (pkgs.stdenv.hostPlatform) system;
    inherit collection;
    guests = lib.genAttrs names.right guestOf;
    otherBlocks = lib.optionals hasHostModule (lib.subtractLists names.right (lib.filter isVmName (lib.attrNames config.microvm.vms)));
  };
  file = pkgs.writeTextFile {
    name = "n3x-deploy.json";
    inherit text;
    # Wrong options fail when the system is built, not when it is activated.
    checkPhase = lib.optionalString (pkgs.stdenv.buildPlatform.canExecute pkgs.stdenv.hostPlatform) ''
      ${lib.getExe' cfg.package "n3xctl"} __check-host <$target
    '';
  };

  deploys = cfg.enable && (cfg.manageMicrovms || lib.any (objects: objects != { }) (lib.attrValues collection));

  # Why a VM or set of the collection cannot be declared here, or null.
  problemOf =
    group: name: guest:
    let
      modules = if guest.modules == null then [ ] else guest.modules;
      references = lib.optional (guest.flake != null) guest.flake ++ lib.filter isReference modules;
      isBlock = group == "vms" && lib.elem name names.right;
    in
    if isBlock then
      if guest.flake == null then null else "has a `flake`, and microvm.vms.${name} defines the guest too: remove one"
    else if !lib.all isReference modules then
      "has a module that only a flake can give to other hosts: write the guest as microvm.vms.${name}"
    else if lib.any (one: builtins.match "(path:|git[+]file:)?[.]?/?(#.*)?" one != null) references then
      "refers to its own flake, which a host's configuration cannot: name the flake's URL, or write the guest as microvm.vms.${name}"
    else if references == [ ] && guest.image == null && guest.iso == null then
      "names no guest: this host hands over no microvm.vms.${name}. Correct the name, turn services.n3x.manageMicrovms on, or give it a `flake` or an `image`"
    else
      null;
  assertionsOf =
    group:
    lib.mapAttrsToList (
      name: guest:
      let
        problem = problemOf group name guest;
      in
      {
        assertion = problem == null;
        message = "services.n3x.collection.${group}.${name} ${toString problem}.";
      }
    ) cfg.collection.${group};

  # Whether the host's root is reset at each boot, by impermanence or preservation, and n3xd's data with it.
  keptDirectories = lib.concatMap (store: lib.optionals (store.enable or true) (lib.catAttrs "directory" store.directories)) (
    lib.attrValues (config.environment.persistence or { })
    ++ lib.optionals (config.preservation.enable or false) (lib.attrValues config.preservation.preserveAt)
  );
  losesData =
    keptDirectories != [ ]
    && !lib.any (kept: lib.hasPrefix "${lib.removeSuffix "/" kept}/" "${cfg.settings.data_dir}/") (
      keptDirectories ++ lib.remove "/" (lib.mapAttrsToList (_: one: one.mountPoint) config.fileSystems)
    );

  # What would have restarted a guest under microvm.nix, apart from its own change.
  triggersOf =
    name:
    let
      secrets = lib.attrValues (config.sops.secrets or { }) ++ lib.attrValues (config.sops.templates or { });
    in
    lib.optional (lib.length config.systemd.services."microvm@${name}".restartTriggers > 1) "its restartTriggers"
    ++ lib.optional (lib.any (one: lib.elem "microvm@${name}.service" one.restartUnits or [ ]) secrets) "the restartUnits of sops-nix";

  units = import ./deploy-units.nix {
    inherit file;
    inherit (pkgs) coreutils util-linux;
    n3x = cfg.package;
    shell = pkgs.runtimeShell;
    socket = cfg.settings.api.socket or null;
    stateDir = cfg.settings.microvm.state_dir;
  };
in
{
  options.services.n3x = {
    manageMicrovms = lib.mkEnableOption null // {
      description = ''
        Whether n3x runs the guests of `microvm.vms`. They keep their configuration and their data, and each deploy of this
        host updates them, wherever they run. A host without `joinTokenFile` forms its own cluster. See
        `docs/guides/from-microvm-nix.md` of n3x.
      '';
    };

    collection = lib.mkOption {
      type = lib.types.submodule { options = groupOptions; };
      default = { };
      example = lib.literalExpression ''
        {
          backupTargets.nas.repository = "/mnt/nas/n3x";
          vms.wiki.failover = "restart";
        }
      '';
      description = ''
        Objects of the cluster that each deploy of this host applies, with the options of a flake's collection.
        `vms.NAME` has n3x's settings for `microvm.vms.NAME`.
      '';
    };

    deployedVms = lib.mkOption {
      type = lib.types.listOf lib.types.str;
      default = names.right;
      defaultText = lib.literalMD "the guests that `manageMicrovms` hands over";
      internal = true;
      readOnly = true;
    };
  };

  config = lib.mkMerge [
    (lib.mkIf deploys {
      assertions = [
        {
          assertion = cfg.manageMicrovms -> hasHostModule;
          message = "services.n3x.manageMicrovms needs microvm.nix: import its module microvm.nixosModules.host.";
        }
        {
          assertion = cfg.manageMicrovms && hasHostModule -> cfg.settings.microvm.state_dir == config.microvm.stateDir;
          message = "services.n3x.manageMicrovms needs the guests' directories: leave services.n3x.settings.microvm.state_dir out.";
        }
        {
          assertion =
            cfg.manageMicrovms && hasHostModule
            -> lib.elem "microvm-set-booted@%i.service" config.systemd.services."microvm@".requires;
          message = "services.n3x.manageMicrovms needs a microvm.nix from March 2026 or later: update it.";
        }
        {
          assertion = cfg.manageMicrovms -> !losesData;
          message = "This host would lose ${cfg.settings.data_dir} at its next boot, and n3x would then start no guest: add it to the directories that the host keeps.";
        }
        {
          assertion = cfg.settings.role or "auto" != "agent";
          message = "An agent host may not declare objects of the cluster: leave services.n3x.settings.role out, or move manageMicrovms and collection to another host.";
        }
      ]
      ++ assertionsOf "vms"
      ++ assertionsOf "sets";
      warnings =
        map (
          name:
          "microvm.vms.${name} stays with microvm.nix, because n3x's names have only a-z, 0-9 and -, and start with a letter. Rename the block and its directory, with the guest stopped."
        ) names.wrong
        ++ lib.concatMap (
          name:
          map (
            trigger: "n3x does not restart microvm@${name} for ${trigger}. Run `n3xctl vm restart ${name}` after such a change."
          ) (triggersOf name)
        ) names.right;

      environment.etc."n3x/deploy.json".source = file;
      systemd.services.n3x-deploy = units.deploy;
    })

    (lib.mkIf (cfg.enable && cfg.manageMicrovms && cfg.joinTokenFile == null) {
      services.n3x.settings.cluster.init = lib.mkDefault true;
    })

    # Also while n3x is disabled here, because it may still have guests of this host.
    (lib.mkIf hasHostModule {
      systemd.services = lib.mkMerge [
        (lib.genAttrs units.guarded (_: {
          unitConfig = units.startGuard;
        }))
        (lib.mapAttrs' (name: _: lib.nameValuePair "install-microvm-${name}" (units.installGuard name)) (
          removeAttrs config.microvm.vms names.right
        ))
      ];
    })
  ];
}
