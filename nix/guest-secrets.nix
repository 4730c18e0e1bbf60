# Gives a guest of microvm.nix the secrets of its VM, as files in /run/n3x/secrets.
# A secret whose name ends with ssh-host-key also becomes its ssh host key.
{ config, lib, pkgs, ... }:
let
  keys = builtins.filter (key: key.type == "ed25519") (config.services.openssh.hostKeys or [ ]);
  hostKey = if keys == [ ] then "/etc/ssh/ssh_host_ed25519_key" else (builtins.head keys).path;
  mountHostKey = ''
    for suffix in "" .pub; do
      target=${lib.escapeShellArg hostKey}$suffix
      [ ! "$target" -ef "/run/n3x/secrets/.host-key$suffix" ] || continue
      mkdir -p "$(dirname "$target")"
      [ -e "$target" ] || touch "$target"
      mount --bind "/run/n3x/secrets/.host-key$suffix" "$target"
    done
  '';
in
{
  # A tar archive in the host's memory. n3xd writes it before each start.
  microvm.volumes = lib.mkAfter [
    {
      image = "n3x-secrets";
      size = 1;
      readOnly = true;
      autoCreate = false;
      mountPoint = null;
    }
  ];

  # With this name, it runs before all other activation scripts.
  system.activationScripts."00-n3x" = {
    deps = [ "specialfs" ];
    text = with config.systemd.services.n3x-secrets; ''
      PATH=${lib.makeBinPath path} ${pkgs.runtimeShell} -e ${pkgs.writeText "n3x-secrets.sh" script}
    '';
  };

  # The unit does the work if the activation has failed, or if the system has none, as with nixos-init.
  systemd.services.n3x-secrets = {
    description = "n3x: secrets of this VM";
    wantedBy = [ "sysinit.target" ];
    before = [
      "sysinit.target"
      "systemd-sysusers.service"
      "userborn.service"
      "systemd-tmpfiles-setup.service"
      "systemd-networkd.service"
      "sops-install-secrets.service"
      "sops-install-secrets-for-users.service"
      "agenix-install-secrets.service"
    ];
    path = [ pkgs.coreutils pkgs.gnutar pkgs.util-linux ];
    unitConfig.DefaultDependencies = false;
    serviceConfig.Type = "oneshot";
    serviceConfig.RemainAfterExit = true;
    # Not all hypervisors give a disk a serial number, so its first bytes identify it. It must be read-only, so that
    # what a guest has written to a volume cannot pass for it.
    script = ''
      [ ! -e /run/n3x/secrets.done ] || exit 0
      find_disk() {
        for device in /dev/vd?; do
          [ "$(cat "/sys/block/''${device##*/}/ro" 2>/dev/null)" = 1 ] || continue
          [ "$(head -c 12 "$device" | tr -cd .a-z0-9-)" != .n3x-secrets ] || { echo "$device"; return; }
        done
        return 1
      }
      disk=""
      tries=0
      until [ -n "$disk" ] || disk=$(find_disk); do
        [ $((tries += 1)) -le 150 ] || { echo "no disk has the secrets of this VM" >&2; exit 1; }
        sleep 0.2
      done

      mkdir -p /run/n3x/secrets
      mountpoint -q /run/n3x/secrets || mount -t ramfs -o mode=0700 ramfs /run/n3x/secrets
      tar -xf "$disk" -C /run/n3x/secrets
      rm /run/n3x/secrets/.n3x-secrets

      set -- /run/n3x/secrets/*ssh-host-key
      if [ -e "$1" ]; then
        [ $# = 1 ] || { echo "several secrets are named like the ssh host key: keep one of $*" >&2; exit 1; }
        # ssh-keygen cannot run before the users exist. The key's header names its cipher and type, and has its public half.
        header() { tail -n +2 "$1" | tr -d '\n' | head -c 128 | base64 -d; }
        if [ "$(header "$1" | head -c 58 | tr -cd '[:lower:]')" != opensshkeyvnonenonesshed ]; then
          echo "$1 must be a private key without a passphrase: make one with ssh-keygen -t ed25519" >&2
          exit 1
        fi
        # sshd refuses a key that has lost its final newline.
        (umask 077; printf '%s\n' "$(cat "$1")" >/run/n3x/secrets/.host-key)
        echo "ssh-ed25519 $(header "$1" | tail -c +44 | head -c 51 | base64)" >/run/n3x/secrets/.host-key.pub
        ${mountHostKey}
      fi
      touch /run/n3x/secrets.done
    '';
  };

  # A volume or share that is mounted after the activation would hide the key from sshd.
  systemd.services.n3x-host-key = {
    description = "n3x: ssh host key of this VM";
    wantedBy = [ "sysinit.target" ];
    after = [ "local-fs.target" "n3x-secrets.service" ];
    before = [ "sysinit.target" ];
    path = [ pkgs.util-linux ];
    unitConfig.DefaultDependencies = false;
    unitConfig.ConditionPathExists = "/run/n3x/secrets/.host-key";
    serviceConfig.Type = "oneshot";
    serviceConfig.RemainAfterExit = true;
    script = mountHostKey;
  };
}
