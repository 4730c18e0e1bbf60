/** The guest's side of secrets. */

/** The disk with a VM's secrets, in its state directory. */
export const SECRETS_DISK = 'n3x-secrets';
/** The first file on that disk. */
export const SECRETS_MARK = '.n3x-secrets';

/** The text of `nix/guest-secrets.nix`, which users import into their own flakes. A test compares both. */
export const SECRETS_MODULE = `# Gives a guest of microvm.nix the secrets of its VM, as files in /run/n3x/secrets.
{ lib, pkgs, ... }:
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

  systemd.services.n3x-secrets = {
    description = "n3x: secrets of this VM";
    wantedBy = [ "sysinit.target" ];
    before = [ "sysinit.target" ];
    path = [
      pkgs.gnutar
      pkgs.util-linux
    ];
    unitConfig.DefaultDependencies = false;
    serviceConfig.Type = "oneshot";
    serviceConfig.RemainAfterExit = true;
    # Not all hypervisors give a disk a serial number, so its first bytes identify it.
    script = ''
      mkdir -p /run/n3x/secrets
      mountpoint -q /run/n3x/secrets || mount -t ramfs -o mode=0700 ramfs /run/n3x/secrets
      for _ in $(seq 30); do
        for disk in /dev/vd?; do
          if [ -b "$disk" ] && [ "$(head -c 12 "$disk" | tr -cd .a-z0-9-)" = .n3x-secrets ]; then
            tar -xf "$disk" -C /run/n3x/secrets
            rm /run/n3x/secrets/.n3x-secrets
            exit 0
          fi
        done
        sleep 1
      done
      echo "no disk has the secrets of this VM" >&2
      exit 1
    '';
  };
}
`;
