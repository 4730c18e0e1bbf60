# What a host needs for image-based VMs: a part of the NixOS module.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  cfg = config.services.n3x;
  qemu = cfg.qemu.package;

  # n3xd looks for these names beside the directories of its PATH. `pkgs.OVMF` knows no TPM, and `pkgs.OVMFFull` runs only on
  # q35 with SMM. So the firmware without Secure Boot is QEMU's own.
  firmware = pkgs.runCommand "n3x-firmware" { preferLocalBuild = true; } ''
    mkdir -p $out/bin $out/share/OVMF
    cd $out/share/OVMF
    ln -s ${cfg.qemu.uefiFirmware} OVMF_CODE_4M.fd
    ln -s ${qemu}/share/qemu/edk2-i386-vars.fd OVMF_VARS_4M.fd
    ln -s ${cfg.qemu.secureFirmware} OVMF_CODE_4M.secboot.fd
    ln -s ${pkgs.OVMFFull.variablesMs} OVMF_VARS_4M.ms.fd
    # The variables of existing VMs fit only this size.
    [ "$(stat -L -c %s OVMF_VARS* | sort -u)" = 540672 ]
    [ "$(stat -L -c %s OVMF_CODE* | sort -u)" = 3653632 ] ||
      { echo "services.n3x.qemu: a firmware must be the code of an OVMF for a flash of 4 MiB" >&2; exit 1; }
  '';
in
{
  options.services.n3x.qemu = {
    enable = lib.mkEnableOption "VMs from images, ISOs and the network. See `docs/guides/image-vms.md` of n3x";
    package = lib.mkOption {
      type = lib.types.package;
      default = pkgs.qemu_kvm;
      defaultText = lib.literalExpression "pkgs.qemu_kvm";
      description = "The QEMU of image-based VMs. A VM gets a new one at its next start.";
    };
    uefiFirmware = lib.mkOption {
      type = lib.types.path;
      default = "${qemu}/share/qemu/edk2-x86_64-code.fd";
      defaultText = lib.literalMD "the OVMF of `services.n3x.qemu.package`";
      description = "The code of OVMF for `--firmware uefi`, for a flash of 4 MiB. A VM gets a new one at its next start.";
    };
    secureFirmware = lib.mkOption {
      type = lib.types.path;
      default = pkgs.OVMFFull.firmware;
      defaultText = lib.literalExpression "pkgs.OVMFFull.firmware";
      description = "The same for `--firmware secure`, with Secure Boot and SMM.";
    };
  };

  config = lib.mkIf (cfg.enable && cfg.qemu.enable) {
    services.n3x.extraPackages = [
      qemu
      pkgs.swtpm
      # Unpack images.
      pkgs.bzip2
      pkgs.xz
      pkgs.zstd
    ]
    ++ lib.optional pkgs.stdenv.hostPlatform.isx86_64 firmware;
    # A VM's unit shuts its guest down with it, also without n3xd.
    environment.systemPackages = [ pkgs.socat ];
    # `n3xctl cluster test` makes its guest with these. They stay off PATH, where BusyBox would add hundreds of commands.
    environment.etc = lib.mkIf pkgs.stdenv.hostPlatform.isx86_64 {
      "n3x/test-guest/busybox".source = "${pkgs.busybox}/bin/busybox";
      "n3x/test-guest/mcopy".source = "${pkgs.mtools}/bin/mcopy";
      "n3x/test-guest/mformat".source = "${pkgs.mtools}/bin/mformat";
    };
  };
}
