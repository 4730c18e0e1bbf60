# An installer and classes, with the outputs of nix/provision. The other files of the flake are those of ../flake.
{
  outputs =
    _:
    let
      inherit (builtins) toJSON;
      read = file: builtins.fromJSON (builtins.readFile file);
      base = read ./base.json;
      inherit (base) system machine;

      run =
        name: variables: script:
        derivation (
          variables
          // {
            inherit name system;
            PATH = "/usr/bin";
            builder = "/bin/sh";
            args = [ "-ec" script ];
          }
        );

      configuration =
        name: settings:
        let
          netboots = settings.netboots or false;
          # An image need not carry a second copy of its kernel.
          ownBase = if netboots then removeAttrs base [ "machine" ] else base;
          inherit ((import ./system.nix ownBase name settings).config.system.build) toplevel;
          script =
            verb:
            run "n3x-${verb}" {
              text = builtins.readFile (./. + "/${if netboots then "netboot" else "xfs"}-${verb}");
              passAsFile = [ "text" ];
            } "install $textPath $out";
          layout = {
            inherit system netboots;
            firmware = if netboots then [ "bios" "uefi" ] else [ (if settings ? grubDevice then "bios" else "uefi") ];
            dataDir = "/var/lib/n3x";
            name = null;
            disks.main = map (one: "disk-main-${one}") (if netboots then [ "data" ] else [ "boot" "grub" "root" ]);
            pools = [ ];
            mounts = if netboots then [ "/var" ] else [ "/" "/boot" ];
          };
          install = toJSON {
            inherit layout toplevel;
            wipe = script "wipe";
            mount = script "mount";
          };
          image = toJSON {
            inherit system toplevel;
            params = toString ([ "init=${toplevel}/init" ] ++ machine.kernelParams ++ settings.kernelParams or [ ]);
            # JSON has them in the order of the alphabet.
            sha256 = { initrd = "%.64s"; kernel = "%.64s"; };
          };
        in
        {
          config.system.build = {
            inherit toplevel;
            n3xLayout = layout;
            n3xInstall = run "install.json" { inherit install; } ''mkdir $out; echo "$install" >$out/install.json'';
            n3xImage = run "n3x-image" { inherit image; exportReferencesGraph = [ "closure" toplevel ]; } ''
              mkdir $out image
              cp -a $(grep ^/ closure | sort -u) image
              cp closure image/nix-path-registration
              ln -s ${machine.kernel} $out/kernel
              find image | busybox cpio -o -H newc | cat ${machine.initrd} - >$out/initrd
              printf "$image" "$(sha256sum $out/initrd)" "$(sha256sum $out/kernel)" >$out/image.json
            '';
          };
        };
    in
    {
      nixosConfigurations = builtins.mapAttrs configuration (read ./hosts.json);
    };
}
