# The runner package, in the layout that microvm.nix documents: bin/microvm-run, bin/microvm-shutdown, share/microvm.
# It is built with the tools of the machine (the Nix sandbox must be off) and looks for the kernel when it is run,
# because a pure evaluation may not read /boot.
{
  lib,
  system,
  hostName,
  microvm,
  # The options of systemd-networkd that the guest's init supports.
  networks ? { },
  # Keys that may log in as root, beside those in its settings. Without any, no ssh server runs.
  sshKeys ? [ ],
  # The script of the service that unpacks the VM's settings, and the settings themselves if they have no disk.
  settingsScript ? "",
  settings ? "",
  # The script of the service that unpacks the VM's secrets.
  secretsScript ? "",
  # The script that qemu-ga calls around a freeze.
  freezeHook ? "",
  # NixOS's `fileSystems`. The guest mounts those of type virtiofs.
  fileSystems ? { },
}:
let
  arch = builtins.head (builtins.split "-" system);

  unsupported =
    lib.optional (microvm.hypervisor != "qemu") "the hypervisor ${microvm.hypervisor}"
    ++ lib.optional (microvm.shares != [ ]) "shares"
    ++ lib.optional (microvm.devices != [ ]) "devices"
    ++ map (i: "interfaces of type ${i.type}") (
      lib.filter (i: i.type != "user" && i.type != "tap") microvm.interfaces
    );

  duplicates = list: lib.length (lib.unique list) != lib.length list;

  wrong =
    lib.optional (duplicates (map (v: v.image) microvm.volumes)) "two volumes have the same image"
    ++ lib.optional (duplicates (map (i: i.id) microvm.interfaces)) "two interfaces have the same id"
    ++ map (i: "the interface name ${i.id} is longer than 15 characters") (
      lib.filter (i: builtins.stringLength i.id > 15) microvm.interfaces
    )
    ++ lib.optional (
      microvm.forwardPorts != [ ] && lib.filter (i: i.type == "user") microvm.interfaces == [ ]
    ) "forwardPorts needs an interface of type user";

  letters = lib.filter lib.isString (builtins.split "" "abcdefghijklmnopqrstuvwxyz");
  letter = index: builtins.elemAt (lib.filter (l: l != "") letters) index;
  indexed = list: builtins.genList (i: (builtins.elemAt list i) // { inherit i; }) (lib.length list);

  forwards = lib.filter (f: f.from == "host") microvm.forwardPorts;

  # The destination, and optionally a gateway.
  route = r: "${r.Destination},${r.Gateway or ""}";

  # Shell variables for the guest's init. The runner adds those that differ between VMs with the same system.
  guestConfig = builtins.toFile "tiny-guest-config" ''
    mounts=${
      lib.escapeShellArg (
        lib.concatMapStringsSep " " (v: "vd${letter v.i}:${toString v.mountPoint}:${v.fsType}") (
          lib.filter (v: v.mountPoint != null) (indexed microvm.volumes)
        )
      )
    }
    networks=${
      lib.escapeShellArg (
        lib.concatMapStringsSep "\n" (
          n:
          lib.concatMapStringsSep "|" toString [
            n.matchConfig.MACAddress
            (toString (n.address or [ ]))
            (lib.concatMapStringsSep " " route (n.routes or [ ]))
            (toString (n.dns or [ ]))
            (n.linkConfig.MTUBytes or "")
            (toString (n.domains or [ ]))
          ]
        ) (lib.attrValues networks)
      )
    }
    shares=${
      lib.escapeShellArg (
        lib.concatMapStringsSep " " (path: "${fileSystems.${path}.device}:${path}") (
          lib.filter (path: fileSystems.${path}.fsType or "" == "virtiofs") (lib.attrNames fileSystems)
        )
      )
    }
    secrets_script=${lib.escapeShellArg secretsScript}
    settings_script=${lib.escapeShellArg settingsScript}
    settings=${lib.escapeShellArg settings}
  '';

  authorizedKeys = builtins.toFile "authorized-keys" (lib.concatMapStrings (key: key + "\n") sshKeys);

  hostForwards = lib.concatMapStrings (
    f: ",hostfwd=${f.proto}:${f.host.address}:${toString f.host.port}-${f.guest.address}:${toString f.guest.port}"
  ) forwards;

  transport = if arch == "x86_64" then "device" else "pci";

  netArgs = builtins.concatMap (i: [
    "-netdev"
    (
      if i.type == "user" then
        "user,id=${i.id}${hostForwards}"
      else
        "tap,id=${i.id},ifname=${i.id},script=no,downscript=no"
    )
    "-device"
    "virtio-net-${transport},netdev=${i.id},mac=${i.mac}"
  ]) microvm.interfaces;

  volumeArgs = builtins.concatMap (v: [
    "-drive"
    "id=vd${letter v.i},format=raw,file=${v.image},if=none,discard=unmap,read-only=${if v.readOnly then "on" else "off"}"
    "-device"
    "virtio-blk-${transport},drive=vd${letter v.i}${lib.optionalString (v.serial != null) ",serial=${v.serial}"}"
  ]) (indexed microvm.volumes);

  # Creates each missing volume, like microvm.nix.
  createVolumes = lib.concatMapStrings (
    v:
    lib.optionalString v.autoCreate ''
      if [ ! -e ${lib.escapeShellArg v.image} ]; then
        truncate -s ${toString v.size}M ${lib.escapeShellArg v.image}
        mkfs.${v.fsType} ${lib.optionalString (lib.hasPrefix "ext" v.fsType) "-q "}${
          lib.optionalString (v.label != null) "${if v.fsType == "vfat" then "-n" else "-L"} ${lib.escapeShellArg v.label} "
        }${lib.escapeShellArgs v.mkfsExtraArgs} ${lib.escapeShellArg v.image} ||
          { rm -f ${lib.escapeShellArg v.image}; exit 1; }
      fi
    ''
  ) microvm.volumes;

  fill = builtins.replaceStrings (map (n: "@${n}@") (lib.attrNames values)) (lib.attrValues values);
  values = {
    name = lib.escapeShellArg hostName;
    inherit arch;
    cpu = lib.escapeShellArg (if microvm.cpu == null then "max" else microvm.cpu);
    vcpu = toString microvm.vcpu;
    mem = toString microvm.mem;
    socket = lib.escapeShellArg (if microvm.socket == null then "" else microvm.socket);
    kernelParams = lib.escapeShellArg (toString microvm.kernelParams);
    deviceArgs = lib.escapeShellArgs (netArgs ++ volumeArgs ++ microvm.qemu.extraArgs);
    init = "${./guest-init.sh}";
    guestConfig = "${guestConfig}";
    authorizedKeys = if sshKeys == [ ] then "" else "${authorizedKeys}";
    freezeHook =
      if builtins.elem "tiny.agent" microvm.kernelParams then "${builtins.toFile "freeze-hook" freezeHook}" else "";
    preStart = microvm.preStart;
    extraArgsScript = if microvm.extraArgsScript == null then ":" else microvm.extraArgsScript;
    inherit createVolumes;
  };

  taps = lib.filter (i: i.type == "tap") microvm.interfaces;

  scripts = {
    microvm-run = fill (builtins.readFile ./microvm-run.sh);
    microvm-shutdown = fill (builtins.readFile ./microvm-shutdown.sh);
  }
  // lib.optionalAttrs (taps != [ ]) {
    tap-up =
      "#!/bin/sh\nset -eu\nPATH=$PATH:/usr/sbin:/sbin:/run/current-system/sw/bin\n"
      # As in microvm.nix, the hypervisor's user owns the tap. Some kernels let nobody else open it.
      + "owner=$(id -u microvm 2>/dev/null || id -u)\n"
      + lib.concatMapStrings (i: ''
        if [ -e /proc/sys/net/ipv4/conf/${i.id} ]; then ip link delete ${i.id}; fi
        ip tuntap add name ${i.id} mode tap user "$owner"
        ip link set ${i.id} up
      '') taps
      + (microvm.binScripts.tap-up or "");
    tap-down =
      "#!/bin/sh\nPATH=$PATH:/usr/sbin:/sbin:/run/current-system/sw/bin\n"
      + lib.concatMapStrings (i: "ip link delete ${i.id}\n") taps;
  }
  // removeAttrs microvm.binScripts (lib.optional (taps != [ ]) "tap-up");

  shareFiles = {
    hypervisor = "qemu";
  }
  // lib.optionalAttrs (microvm.vsock.cid != null) { vsock-cid = toString microvm.vsock.cid; }
  // lib.optionalAttrs (taps != [ ]) { tap-interfaces = lib.concatMapStringsSep "\n" (i: i.id) taps; };

  build =
    name: buildCommand:
    derivation {
      inherit name system;
      builder = "/bin/sh";
      args = [
        "-euc"
        ''
          PATH=/usr/bin:/bin:/run/current-system/sw/bin
          command -v mkdir >/dev/null || { echo "tiny-guest is built with the machine's own tools: set sandbox = false" >&2; exit 1; }
          ${buildCommand}
        ''
      ];
    }
    // {
      overrideAttrs = change: build name (change { inherit buildCommand; }).buildCommand;
    };

  toplevel = build "tiny-guest-system" ''
    mkdir -p $out
    ln -s ${./guest-init.sh} $out/init
    ln -s ${guestConfig} $out/config
  '';

  runner = build "microvm-qemu-${hostName}" ''
    mkdir -p $out/bin $out/share/microvm
    ${lib.concatMapStrings (n: ''
      cp ${builtins.toFile n scripts.${n}} $out/bin/${n}
      chmod 555 $out/bin/${n}
    '') (lib.attrNames scripts)}
    ${lib.concatMapStrings (n: ''
      cp ${builtins.toFile n "${shareFiles.${n}}\n"} $out/share/microvm/${n}
    '') (lib.attrNames shareFiles)}
    ln -s ${toplevel} $out/share/microvm/system
  '';
in
if unsupported != [ ] then
  throw "tiny-guest does not support ${lib.concatStringsSep ", " unsupported}"
else if wrong != [ ] then
  throw "MicroVM ${hostName}: ${lib.concatStringsSep "; " wrong}"
else
  runner // { inherit toplevel; }
