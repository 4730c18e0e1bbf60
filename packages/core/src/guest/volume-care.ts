/** The guest's side of volumes: it grows and trims its file systems, and freezes them for a snapshot. */

import { expression, type NixExpression, nixString } from '../base/nix-text.ts';
import type { Volume } from '../model/vm/vm.ts';

/** Name of the serial port of the guest agent. It leaves the usual name to an agent of the user. */
export const AGENT_PORT = 'n3x.agent';

/** NixOS refuses `autoResize` for other file systems (nixos/modules/tasks/filesystems.nix). */
const GROWING = ['ext3', 'ext4', 'xfs', 'btrfs'];

/**
 * Grows each file system to its volume at boot, and returns free blocks to the pool. Any other definition wins. A
 * restored volume has the UUID of its original, and XFS mounts both only with `nouuid`.
 */
export function mountOptions(volumes: readonly Volume[]): NixExpression {
  const lines = volumes.flatMap(({ mountPoint, fsType }) => {
    if (mountPoint === undefined || !GROWING.includes(fsType)) return [];
    const mount = `fileSystems.${nixString(mountPoint)}`;
    const growth = `${mount}.autoResize = lib.mkOverride 1200 true;`;
    return fsType === 'xfs' ? [growth, `${mount}.options = [ "nouuid" ];`] : [growth];
  });
  return expression(`({ lib, ... }: {
          ${[...lines, 'services.fstrim.enable = lib.mkOverride 1200 true;'].join('\n          ')}
        })`);
}

/**
 * With `DynamicUser`, systemd keeps a service's directories below `private`, and links to them (systemd.exec(5)). A mount
 * in place of the link makes the service fail. A mount above the link gets none of the data.
 */
export const PRIVATE_DIRECTORIES_MODULE = `# Refuses a mount that a service with DynamicUser cannot use.
{ config, lib, ... }:
let
  bases = { StateDirectory = "/var/lib"; CacheDirectory = "/var/cache"; LogsDirectory = "/var/log"; };
  mounts = lib.mapAttrsToList (_: one: lib.removeSuffix "/" one.mountPoint) config.fileSystems;
  isDynamic = _: service: service.enable && builtins.elem (service.serviceConfig.DynamicUser or false) [ true "true" "yes" "on" "1" 1 ];
  # A value is a list or has spaces, and each entry may have options after a colon.
  namesIn = value: map (entry: builtins.head (lib.splitString ":" entry)) (lib.splitString " " (toString value));
  check = name: service: setting: base:
    let
      holds = mount: directory: lib.hasPrefix "\${mount}/" "\${base}/\${directory}/";
      isWrong = mount: lib.hasPrefix "\${base}/" mount && builtins.any (holds mount) (namesIn (service.serviceConfig.\${setting} or ""));
    in
    map (mount: {
      assertion = false;
      message = "\${name}.service has DynamicUser, so it cannot use the mount at \${mount}: mount it at \${base}/private\${lib.removePrefix base mount} instead";
    }) (builtins.filter isWrong mounts);
in
{
  assertions = lib.flatten (
    lib.mapAttrsToList (name: service: lib.mapAttrsToList (check name service) bases) (lib.filterAttrs isDynamic config.systemd.services)
  );
}
`;

/** A module for guests on QEMU. A serial port is closed to the guest's users, unlike a vsock. */
export const AGENT_MODULE = `# Lets the host freeze this guest's file systems for a snapshot.
{ config, pkgs, ... }:
let
  # Options may follow the name of the machine.
  machine = builtins.head (builtins.split "," config.microvm.qemu.machine);
  bus = if builtins.elem machine [ "microvm" "virt" ] then "device" else "pci";
in
{
  # A generated guest may import this module too, and must get it only once.
  key = "n3x-agent";
  microvm.qemu.extraArgs = [
    "-chardev"
    "socket,id=n3x-agent,path=n3x-agent.sock,server=on,wait=off"
    "-device"
    "virtio-serial-\${bus},id=n3x-serial,max_ports=2"
    "-device"
    "virtserialport,bus=n3x-serial.0,chardev=n3x-agent,name=${AGENT_PORT}"
  ];

  services.udev.extraRules = ''
    SUBSYSTEM=="virtio-ports", ATTR{name}=="${AGENT_PORT}", TAG+="systemd", ENV{SYSTEMD_WANTS}+="n3x-agent.service"
  '';

  systemd.services.n3x-agent = {
    description = "n3x: freezes file systems for snapshots";
    path = [ pkgs.util-linux ];
    serviceConfig = {
      ExecStart = "\${pkgs.qemu_kvm.ga}/bin/qemu-ga --path=/dev/virtio-ports/${AGENT_PORT} --statedir=/run/n3x-agent --pidfile=/run/n3x-agent/pid --fsfreeze-hook=/etc/n3x/freeze-hook";
      RuntimeDirectory = "n3x-agent";
      Restart = "always";
      # The timer must outlive an agent that crashes.
      KillMode = "process";
    };
  };

  # Thaws the guest after a minute if the host does not.
  environment.etc."n3x/freeze-hook" = {
    mode = "0555";
    text = ''
      #!/bin/sh
      timer=/run/n3x-agent/timer
      if [ -e $timer ]; then kill "$(cat $timer)" 2>/dev/null; fi
      rm -f $timer
      [ "$1" = freeze ] || exit 0
      (
        sleep 60
        rm -f $timer
        while read -r device path _; do
          case $device in /dev/*) fsfreeze --unfreeze "$(printf %b "$path")" ;; esac
        done </proc/mounts
      ) </dev/null >/dev/null 2>&1 &
      echo $! >$timer
    '';
  };
}
`;
