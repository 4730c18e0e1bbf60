/** The modules that make the system of a guest the same for many VMs, small, and quick to build. */

/**
 * `networking.hostName` and `microvm.machineId` keep their true values. Only the places where NixOS and microvm.nix
 * write them into the system are replaced. So a module that uses one of them still gets a correct, separate system.
 */
export const IDENTITY_MODULE = `# Takes the name and the machine id of this VM from its kernel line, so that they are no part of its system.
{ config, lib, pkgs, ... }:
let
  inherit (config.networking) hostName;
  uuid = config.microvm.machineId or null;
  machineId = builtins.replaceStrings [ "-" ] [ "" ] (toString uuid);
  hasName = hostName != "";
  hasId = uuid != null;
  file = config.environment.etc.machine-id;
  # Not if a module has written another id into that file, and not if /etc is an image.
  idComesAtStart =
    hasId
    && file.text == "\${machineId}\\n"
    && file.source.text or file.text == file.text
    && builtins.isAttrs (file.source or { })
    && !(config.system.etc.overlay.enable or false);
in
{
  microvm.kernelParams =
    lib.optional hasName "systemd.hostname=\${hostName}" ++ lib.optional idComesAtStart "systemd.machine_id=\${machineId}";

  system.name = lib.mkOverride 1200 "n3x-guest";
  boot.initrd.systemd.contents."/etc/hostname".text = lib.mkOverride 90 "";
  environment.etc.hostname = lib.mkIf hasName { source = lib.mkOverride 90 "/run/n3x/vm/hostname"; };
  # nss-myhostname resolves the name instead.
  networking.hosts."127.0.0.2" = lib.mkIf (config.networking.domain == null) (lib.mkOverride 90 [ ]);

  environment.etc.machine-id = lib.mkIf hasId {
    text = lib.mkOverride 1200 "\${machineId}\\n";
    enable = lib.mkIf idComesAtStart false;
  };
  # microvm.nix takes the host id from the machine id. ZFS needs it in the initrd.
  networking.hostId = lib.mkIf (hasId && !config.boot.zfs.enabled) (lib.mkOverride 999 null);
  environment.etc.hostid = lib.mkIf (hasId && config.networking.hostId or null == null) { source = "/run/n3x/vm/hostid"; };

  systemd.services.n3x-settings.preStart = ''
    mkdir -p /run/n3x/vm
    cat /proc/sys/kernel/hostname >/run/n3x/vm/hostname
    id=$(cat /etc/machine-id)
    printf %b "\\\\x''\${id:6:2}\\\\x''\${id:4:2}\\\\x''\${id:2:2}\\\\x''\${id:0:2}" >/run/n3x/vm/hostid
  '';
}
`;

/**
 * Defaults that differ from microvm.nix's. Each has a priority below `mkDefault`, so any definition of the user's wins.
 * The checks of `options` are for older versions of microvm.nix.
 */
export const DEFAULTS_MODULE = `# What n3x changes in the defaults of NixOS and microvm.nix.
nixpkgs:
{ config, lib, options, pkgs, ... }:
let
  inherit (config) microvm;
  inherit (pkgs.stdenv.hostPlatform) system;
  weak = lib.mkOverride 1200;
  known = options.microvm or { };
  host = microvm.vmHostPackages or pkgs;
  hasController =
    builtins.match "(q35|pc).*" microvm.qemu.machine != null
    && builtins.match ".*i8042.*" microvm.qemu.machine == null
    && !(microvm.qemu.machineOpts or null ? i8042);
in
{
  config = lib.mkMerge [
    {
      # Nix would bring the source of nixpkgs into the store disk, and cannot write to that disk anyway.
      nix.enable = weak (microvm.writableStoreOverlay != null || config.nix.gc.automatic || config.nix.optimise.automatic);
      networking.useNetworkd = weak true;
      # Without a screen, nobody can use a login on it.
      systemd.services = lib.genAttrs [ "getty@tty1" "autovt@tty1" ] (
        _: lib.mkIf (!microvm.graphics.enable) { enable = weak false; }
      );
      # The kernel does not learn that its host has frozen it, and would take the lost time for a lockup.
      microvm.kernelParams = [ "nosoftlockup" ];
      # The runner stops a guest with Ctrl-Alt-Del. On x86_64 it adds a keyboard controller, and a second one loses the
      # keys. On aarch64 it adds no keyboard.
      microvm.qemu.extraArgs =
        lib.optionals (system == "x86_64-linux" && hasController) [ "-machine" "i8042=off" ]
        ++ lib.optionals (system == "aarch64-linux") [ "-device" "virtio-keyboard-pci" ];
    }
    # microvm.nix changes the following packages, so that no cache has them and each host would compile them.
    (lib.optionalAttrs (known.qemu or { } ? package) {
      microvm.qemu.package = lib.mkIf (host.stdenv.hostPlatform.system == system) (weak host.qemu_kvm);
    })
    (lib.optionalAttrs (known.stratovirt or { } ? package) {
      microvm.stratovirt.package = weak nixpkgs.legacyPackages.\${system}.stratovirt;
    })
    (lib.optionalAttrs (known ? storeDiskErofsFlags) {
      # It takes the erofs-utils of nixpkgs only with -Ededupe, which is slow. The second flag switches that off again.
      microvm.storeDiskErofsFlags = lib.mkIf (lib.versionAtLeast pkgs.erofs-utils.version "1.8.2") (
        weak (known.storeDiskErofsFlags.default ++ [ "-Ededupe" "-E^dedupe" ])
      );
    })
  ];
}
`;
