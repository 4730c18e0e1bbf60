# A whole system that runs `n3xd installer` from memory. It has no secret and no login, and writes to no disk unasked.
{
  config,
  extendModules,
  lib,
  modulesPath,
  pkgs,
  ...
}:
let
  cfg = config.n3x.installer;

  onStick = extendModules {
    modules = [
      {
        disabledModules = [ ./image.nix ];
        imports = [ (modulesPath + "/installer/cd-dvd/iso-image.nix") ];
        isoImage.makeEfiBootable = true;
        isoImage.makeUsbBootable = true;
        assertions = [
          {
            assertion = cfg.servers != [ ];
            message = "An installer on a stick needs n3x.installer.servers: `n3xctl host list --discovered -o wide` prints the line.";
          }
        ];
      }
    ];
  };
in
{
  imports = [
    ./image.nix
    (modulesPath + "/profiles/minimal.nix")
  ];

  options.n3x.installer = {
    package = lib.mkOption {
      type = lib.types.package;
      default = pkgs.callPackage ../package.nix { };
      defaultText = lib.literalExpression "pkgs.n3x";
      description = "The package with n3xd.";
    };
    servers = lib.mkOption {
      type = lib.types.listOf (lib.types.strMatching "/[^ ]+/tcp/[0-9]+/p2p/[A-Za-z0-9]+");
      default = [ ];
      description = "The boot servers with their public keys. Only a USB stick needs them.";
    };
  };

  config = {
    nixpkgs.hostPlatform = lib.mkDefault "x86_64-linux";
    system.stateVersion = lib.mkDefault lib.trivial.release;
    system.build.n3xIso = onStick.config.system.build.isoImage;
    # It evaluates nothing, so it need not carry nixpkgs.
    nixpkgs.flake.setFlakeRegistry = false;
    nixpkgs.flake.setNixPath = false;

    hardware.enableAllHardware = lib.mkDefault true;
    # Almost all of it is for graphics and WLAN, and it would have to fit into memory.
    hardware.enableRedistributableFirmware = lib.mkOverride 90 false;
    boot.supportedFilesystems = {
      vfat = true;
      xfs = true;
      zfs = lib.mkDefault true;
    };
    boot.zfs.forceImportRoot = false;
    networking.hostName = lib.mkDefault "n3x-installer";
    networking.hostId = lib.mkDefault "6e337869";

    boot.kernelParams = [ "systemd.gpt_auto=no" "noresume" ] ++ map (server: "n3x.server=${server}") cfg.servers;
    # An active volume may write to its disk.
    environment.etc."lvm/lvm.conf".text = "activation/auto_activation_volume_list = []";
    boot.initrd.services.lvm.enable = false;
    boot.bcache.enable = false;
    boot.swraid.enable = false;

    # Nobody can log in, and a prompt would clear the code from the screen.
    systemd.services."getty@".enable = false;
    systemd.services."serial-getty@".enable = false;
    systemd.services.n3x-installer = {
      description = "n3x installer";
      wantedBy = [ "multi-user.target" ];
      wants = [ "network-online.target" ];
      after = [ "network-online.target" ];
      # disko's scripts expect the programs of an ordinary system.
      path = [
        config.system.path
        config.system.build.nixos-install
        pkgs.lvm2
      ];
      environment.HOME = "/root";
      serviceConfig = {
        ExecStart = "${lib.getExe' cfg.package "n3xd"} installer";
        StandardOutput = "journal+console";
        Restart = "on-failure";
        RestartSec = 10;
      };
    };
  };
}
