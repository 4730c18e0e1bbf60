# Makes a system bootable from the network. `system.build.n3xImage` is what boot servers build and send.
{
  config,
  lib,
  modulesPath,
  pkgs,
  ...
}:
let
  inherit (config.system) build;
in
{
  imports = [ (modulesPath + "/installer/netboot/netboot.nix") ];

  # A mini-PC takes many minutes for the default level.
  netboot.squashfsCompression = lib.mkDefault "zstd -Xcompression-level 6";

  system.build.n3xImage =
    pkgs.runCommand "n3x-image"
      {
        preferLocalBuild = true;
        nativeBuildInputs = [ pkgs.jq ];
        about = builtins.toJSON {
          inherit (pkgs.stdenv.hostPlatform) system;
          inherit (build) toplevel;
          params = "init=${build.toplevel}/init ${toString config.boot.kernelParams}";
        };
      }
      ''
        mkdir $out && cd $out
        ln -s ${build.kernel}/${config.system.boot.loader.kernelFile} kernel
        ln -s ${build.netbootRamdisk}/initrd initrd
        sum() { sha256sum "$1" | cut -c 1-64; }
        jq --arg kernel "$(sum kernel)" --arg initrd "$(sum initrd)" '.sha256 = { $kernel, $initrd }' <<<"$about" >image.json
      '';
}
