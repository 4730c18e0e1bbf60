/** The guest's side of secrets. */
import { earlyStep } from './early-step.ts';

/** The disk with a VM's secrets, in its state directory. */
export const SECRETS_DISK = 'n3x-secrets';
/** The first file on that disk. */
export const SECRETS_MARK = '.n3x-secrets';

/** The host key is mounted, so that it never reaches the guest's disk, and a key on that disk stays as it is. */
const UNPACK = earlyStep({
  name: 'secrets',
  mark: SECRETS_MARK,
  packages: ['pkgs.gnutar', 'pkgs.util-linux'],
  before: [
    'systemd-sysusers.service',
    'userborn.service',
    'systemd-tmpfiles-setup.service',
    'systemd-networkd.service',
    'sops-install-secrets.service',
    'sops-install-secrets-for-users.service',
    'agenix-install-secrets.service',
  ],
  commands: `mkdir -p /run/n3x/secrets
mountpoint -q /run/n3x/secrets || mount -t ramfs -o mode=0700 ramfs /run/n3x/secrets
tar -xf "$disk" -C /run/n3x/secrets
rm /run/n3x/secrets/${SECRETS_MARK}

set -- /run/n3x/secrets/*ssh-host-key
if [ -e "$1" ]; then
  [ $# = 1 ] || { echo "several secrets are named like the ssh host key: keep one of $*" >&2; exit 1; }
  # ssh-keygen cannot run before the users exist. The key's header names its cipher and type, and has its public half.
  header() { tail -n +2 "$1" | tr -d '\\n' | head -c 128 | base64 -d; }
  if [ "$(header "$1" | head -c 58 | tr -cd '[:lower:]')" != opensshkeyvnonenonesshed ]; then
    echo "$1 must be a private key without a passphrase: make one with ssh-keygen -t ed25519" >&2
    exit 1
  fi
  # sshd refuses a key that has lost its final newline.
  (umask 077; printf '%s\\n' "$(cat "$1")" >/run/n3x/secrets/.host-key)
  echo "ssh-ed25519 $(header "$1" | tail -c +44 | head -c 51 | base64)" >/run/n3x/secrets/.host-key.pub
  \${mountHostKey}
fi`,
});

/** The text of `nix/guest-secrets.nix`, which users import into their own flakes. A test compares both. */
export const SECRETS_MODULE = `# Gives a guest of microvm.nix the secrets of its VM, as files in /run/n3x/secrets.
# A secret whose name ends with ssh-host-key also becomes its ssh host key.
{ config, lib, pkgs, ... }:
let
  keys = builtins.filter (key: key.type == "ed25519") (config.services.openssh.hostKeys or [ ]);
  hostKey = if keys == [ ] then "/etc/ssh/ssh_host_ed25519_key" else (builtins.head keys).path;
  mountHostKey = ''
    for suffix in "" .pub; do
      target=\${lib.escapeShellArg hostKey}$suffix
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

${UNPACK}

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
`;
