# Replaces the runner of tiny-guest by one that boots Debian's systemd with a system from the Nix store. Like microvm.nix's, it names
# that system with `init=`, and has it on a store disk or shares the host's store. like-nixos.ts describes `given`.
given:
{ config, lib, pkgs, ... }:
let
  inherit (config) microvm;
  name = config.networking.hostName;
  build =
    name: more: command:
    derivation (
      {
        inherit name;
        inherit (pkgs) system;
        builder = "/bin/sh";
        args = [ "-euc" "PATH=/usr/sbin:/usr/bin:/sbin:/bin\n${command}" ];
      }
      // more
    );
  script = name: text: build name { inherit text; } ''printf '%s\n' "$text" >$out; chmod +x $out'';
  shell = name: text: script name "#!/bin/sh\n${text}";

  boot = build "like-nixos-boot" { } ''
    mkdir $out
    mcopy -i ${given.disk}@@1M ::linux ::initrd $out/
    install -m 755 ${script "init" given.init} init
    echo init | busybox cpio -o -H newc >>$out/initrd
  '';
  switcher =
    if given.switcher == null then
      script "switch-to-configuration" given.double
    else
      build "switch-to-configuration" { } "install -m 755 ${given.switcher} $out";

  units = {
    "multi-user.target" = ''
      [Unit]
      Requires=basic.target
      After=basic.target
      Wants=app.service old.service echo.socket n3x-agent.service n3x-units.service
      AllowIsolate=yes
    '';
    "sysinit-reactivation.target" = "[Unit]";
    "n3x-agent.service" = ''
      [Service]
      ExecStart=qemu-ga --path=/dev/virtio-ports/n3x.agent --statedir=/run/n3x-agent --pidfile=/run/n3x-agent/pid
      RuntimeDirectory=n3x-agent
      Restart=always
      RestartSec=2
      KillMode=process
    '';
    "n3x-units.service" = with config.systemd.services; ''
      [Unit]
      DefaultDependencies=no
      After=sysinit.target
      Before=basic.target shutdown.target
      Conflicts=shutdown.target
      [Service]
      ExecStartPre=${shell "n3x-units-pre-start" n3x-units.preStart}
      ExecStart=${shell "n3x-units" "set -e\n${n3x-units.script}"}
    '';
    "echo.socket" = "[Socket]\nListenStream=7\nAccept=yes";
    "echo@.service" = "[Service]\nExecStart=cat\nStandardInput=socket";
    "old.service" = "[Service]\nType=oneshot\nExecStart=sh -c '[ ! -e /run/slow ] || sleep 600; false'";
    "app.service" = ''
      [Service]
      Type=exec
      ExecStart=${shell "app" given.app}
      RuntimeDirectory=app
      ProtectSystem=strict
      X-RestartIfChanged=${builtins.toJSON given.restarts}
    '';
  };
  etc = build "units" { } (
    "mkdir $out\n" + lib.concatStringsSep "\n" (lib.mapAttrsToList (unit: text: "cp ${script "unit" text} $out/${unit}") units)
  );

  # It does not refer to its own path, so the store disk can have it under another name.
  toplevel = build "nixos-system-like" { } ''
    mkdir -p $out/bin $out/etc/systemd
    ln -s ${etc} $out/etc/systemd/system
    ln -s /etc/systemd/system.conf $out/etc/systemd/system.conf
    ln -s /usr/lib/modules $out/kernel-modules
    ln -s /sbin/init $out/init
    printf '%s\n' ${lib.escapeShellArg given.fstab} >$out/etc/fstab
    printf 'systemd 2' >$out/init-interface-version
    cp ${shell "activate" ''
      ln -sfn "$1/etc/systemd/system" /etc/systemd/system
      ln -sfn "$1" /run/current-system
    ''} $out/activate
    cp ${shell "wrapper" ''
      export TOPLEVEL="$(readlink -f "''${0%/bin/*}")"
      export OUT="$TOPLEVEL" DISTRO_ID=nixos INSTALL_BOOTLOADER=false PRE_SWITCH_CHECK=${if given.refuses then "false" else "true"} SYSTEMD=/usr
      exec ${switcher} "$@"
    ''} $out/bin/switch-to-configuration
  '';
  alias = "/nix/store/${builtins.hashString "md5" toplevel.outPath}-nixos-system-like";
  system = if given.store == "image" then alias else "${toplevel}";
  storeDisk = build "microvm-store-disk.erofs" { exportReferencesGraph = [ "closure" toplevel ]; } ''
    mkdir store
    grep ^/nix/store closure | sort -u | xargs cp -a -t store
    [ -e store/${baseNameOf system} ] || mv store/${baseNameOf toplevel} store/${baseNameOf system}
    mkfs.erofs -zlz4 -T 0 --all-root $out store
    chmod -R u+w store
  '';

  store =
    if given.store == "host" then
      [ "-object" "memory-backend-memfd,id=memory,size=${toString microvm.mem}M,share=on" "-numa" "node,memdev=memory" ]
      ++ [ "-chardev" "socket,id=store,path=store.sock" "-device" "vhost-user-fs-pci,chardev=store,tag=store" ]
    else
      [ "-drive" "id=store,format=raw,read-only=on,file=${storeDisk},if=none" "-device" "virtio-blk-pci,drive=store" ];
  forwards = lib.concatMapStrings (one: ",hostfwd=tcp:127.0.0.1:${toString one.host.port}-:${toString one.guest.port}") microvm.forwardPorts;
  network = builtins.concatMap (one: [
    "-netdev"
    "user,id=${one.id},restrict=on${forwards}"
    "-device"
    "virtio-net-pci,netdev=${one.id},mac=${one.mac},romfile="
  ]) microvm.interfaces;
  run = shell "microvm-run" ''
    set -eu
    rm -f ${name}.ctl.in ${name}.ctl.out store.sock
    mkfifo ${name}.ctl.in ${name}.ctl.out
    echo $$ >${name}.pid
    ${lib.optionalString (given.store == "host") ''
      /usr/lib/qemu/virtiofsd --socket-path=store.sock -o source=/nix/store -o sandbox=chroot >virtiofsd.log 2>&1 &
      until [ -S store.sock ]; do sleep 0.1; done
    ''}
    exec qemu-system-x86_64 -name ${name} -M q35,accel=tcg -cpu qemu64,+arat -m ${toString microvm.mem}M \
      -nodefaults -no-user-config -display none -no-reboot -kernel ${boot}/linux -initrd ${boot}/initrd \
      -append '${given.kernelParams} panic=-1 net.ifnames=0 cloud-init=disabled init=${system}/init' \
      -chardev stdio,id=stdio,signal=off -serial chardev:stdio \
      -chardev pipe,id=ctl,path=${name}.ctl -mon chardev=ctl,mode=readline -qmp unix:${microvm.socket},server=on,wait=off \
      -drive id=debian,format=raw,read-only=on,file=${given.disk},if=none -device virtio-blk-pci,drive=debian \
      ${lib.escapeShellArgs (store ++ network ++ microvm.qemu.extraArgs)} $(${microvm.extraArgsScript})
  '';
in
{
  microvm.qemu.machine = "q35";
  microvm.declaredRunner = build "microvm-qemu-${name}" { } ''
    mkdir -p $out/bin $out/share/microvm
    ln -s ${run} $out/bin/microvm-run
    cp ${microvm.runner.qemu}/bin/microvm-shutdown $out/bin/
    echo qemu >$out/share/microvm/hypervisor
  '';
}
