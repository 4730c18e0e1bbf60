# Evaluates nix/module.nix with the module system of nixpkgs, and without the rest of it: the options of NixOS that it sets take
# anything here, and packages are names. `hostModule` is microvm.nix's own, or null.
{
  lib,
  settings,
  hostModule ? null,
  boot ? { },
  # Whether the host's firewall uses nftables.
  nftables ? false,
  # The variables that NixOS derives from `networking.proxy`.
  proxy ? { },
}:
let
  package = name: {
    type = "derivation";
    inherit name;
    outPath = "/nix/store/${name}";
    meta.mainProgram = name;
  };
  tomlFormat = {
    type = lib.types.attrsOf lib.types.anything;
    generate = name: value: {
      inherit name value;
      outPath = "/nix/store/${name}";
    };
  };
  pkgs = lib.genAttrs [
    "bubblewrap"
    "ceph-client"
    "conntrack-tools"
    "restic"
    "coreutils"
    "dnsmasq"
    "dosfstools"
    "drbd"
    "e2fsprogs"
    "erofs-utils"
    "gnutar"
    "squashfsTools"
    "findutils"
    "git"
    "gnugrep"
    "gnused"
    "grub2"
    "grub2_efi"
    "iproute2"
    "ipmitool"
    "iputils"
    "kmod"
    "nftables"
    "openssh"
    "perl"
    "rsync"
    "smartmontools"
    "socat"
    "util-linux"
    "thin-provisioning-tools"
    "qemu-utils"
  ] package // {
    callPackage = path: _: package (baseNameOf path);
    formats.toml = _: tomlFormat;
    runCommand = name: _: script: { inherit name script; };
    writeTextDir = name: text: { inherit name text; };
    runtimeShell = "/bin/sh";
    stdenv.buildPlatform.canExecute = _: true;
    stdenv.hostPlatform = { };
  };
  anything = lib.types.submodule { freeformType = lib.types.attrsOf lib.types.anything; };
  tree = lib.mkOption {
    type = anything;
    default = { };
  };
  list = lib.mkOption {
    type = lib.types.listOf lib.types.raw;
    default = [ ];
  };
  lines = lib.mkOption {
    type = lib.types.lines;
    default = "";
  };
  system = {
    options = lib.genAttrs [
      "environment"
      "hardware"
      "security"
      "system"
      "systemd"
      "users"
      "virtualisation"
    ] (_: tree) // {
      boot = lib.mkOption {
        type = lib.types.submodule {
          freeformType = lib.types.attrsOf lib.types.anything;
          options.kernelModules = list;
          options.initrd = {
            systemd.enable = lib.mkOption { default = true; };
            extraUdevRulesCommands = lines;
            preLVMCommands = lines;
          };
        };
        default = { };
      };
      assertions = list;
      warnings = list;
      nix = {
        enable = lib.mkEnableOption "Nix";
        package = lib.mkOption { };
        extraOptions = lib.mkOption { default = ""; };
      };
      services.drbd = tree;
      services.k3s = tree;
      services.lvm = tree;
      services.udev.packages = list;
      # The module reads some of these, and sets others.
      networking = {
        bonds = tree;
        bridges = tree;
        dhcpcd = tree;
        firewall = {
          allowedTCPPorts = list;
          allowedTCPPortRanges = list;
          allowedUDPPorts = list;
          interfaces = tree;
          extraCommands = lines;
          extraInputRules = lines;
          extraReversePathFilterRules = lines;
          extraForwardRules = lib.mkOption { default = ""; };
        };
        networkmanager.unmanaged = list;
        proxy.envVars = lib.mkOption { default = proxy; };
        useNetworkd = lib.mkEnableOption "networkd";
        nftables.enable = lib.mkEnableOption "nftables";
        nftables.flushRuleset = lib.mkOption { default = true; };
        nftables.extraDeletions = lines;
      };
    };
    config = {
      inherit boot;
      nix.enable = true;
      nix.package = package "nix";
      systemd.package = package "systemd";
      services.lvm.package = package "lvm2";
      virtualisation.libvirtd.enable = false;
      networking.nftables.enable = nftables;
    };
  };
  inherit
    (lib.evalModules {
      specialArgs = { inherit pkgs; };
      modules = [
        ../../nix/module.nix
        system
        { services.n3x = settings; }
      ]
      ++ lib.optional (hostModule != null) hostModule;
    })
    config
    ;
in
{
  failed = map (one: one.message) (builtins.filter (one: !one.assertion) config.assertions);
  inherit (config) warnings;
  inherit (config.services.n3x) settings;
  unit = config.systemd.services.n3xd or null;
  nixDaemon = config.systemd.services.nix-daemon.serviceConfig or null;
  rolloutUnit = config.systemd.services.n3x-rollout-boot or null;
  inherit (config.services) drbd;
  extraModules = config.boot.extraModulePackages or [ ];
  inherit (config.boot) kernelModules;
  watchdogDevice = config.systemd.settings.Manager.WatchdogDevice or null;
  softdogOrder = config.environment.etc."modprobe.d/n3x-softdog.conf".text or null;
  udev = config.services.udev.packages;
  lvmConfig = config.environment.etc."lvm/lvm.conf".text or null;
  initrdUdev = config.boot.initrd.services.udev.packages or [ ];
  zfsPools = config.boot.zfs.extraPools or [ ];
  systemSlice = config.systemd.slices.system.sliceConfig or null;
  kernelParams = config.boot.kernelParams or [ ];
  ports = lib.sort lib.lessThan config.networking.firewall.allowedTCPPorts;
  inherit (config.networking) useNetworkd nftables;
  nftablesUnit = config.systemd.services.nftables.serviceConfig or null;
  networkd = config.systemd.network or null;
  firewall = config.networking.firewall or { };
  groups = builtins.attrNames (config.users.groups or { });
  users = builtins.attrNames (config.users.users or { });
  check = config.environment.etc."n3x/n3xd.toml".source.script or null;
}
