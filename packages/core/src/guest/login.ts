/**
 * The login of a guest with an inline source: an ssh server that accepts keys and no passwords, and a root shell on the
 * console. The shell needs no password, because everyone who can open the console can rebuild the guest too. The
 * options are NixOS's (services.openssh, services.getty). From systemd 256 on, sshd also listens on AF_VSOCK
 * (systemd-ssh-generator(8)).
 */
import type { InlineSource } from '../model/vm.ts';
import { HYPERVISOR_SUPPORT } from './hypervisor-support.ts';

/** Whether the guest's firewall lets ssh in. */
export function opensSshPort({ sshKeys, interfaces, hypervisor }: InlineSource): boolean {
  // Only the host can connect through user networking. Other networks are not needed if there is vsock.
  const onlyHost = interfaces.every(({ type }) => type === 'user');
  return sshKeys !== undefined && (onlyHost || !HYPERVISOR_SUPPORT[hypervisor].vsock);
}

/**
 * The module of the login. The user's modules can override it. A comment stands for the VM's keys among root's keys.
 * So a module removes them when it replaces root's keys, and passes them on when it copies root's keys to a user.
 */
export const LOGIN_MODULE = `# Lets the keys in this VM's settings log in as root.
{ config, lib, pkgs, ... }:
let
  mark = "# The keys of this VM follow.";
  users = builtins.filter (user: builtins.elem mark user.openssh.authorizedKeys.keys) (builtins.attrValues config.users.users);
in
{
  services.openssh = {
    enable = lib.mkDefault true;
    # The settings say whether the port is open.
    openFirewall = lib.mkOverride 1200 false;
    # A guest without a disk makes its host keys at each start, and an RSA key takes seconds.
    hostKeys = lib.mkOverride 1200 [
      {
        type = "ed25519";
        path = "/etc/ssh/ssh_host_ed25519_key";
      }
    ];
    settings.PasswordAuthentication = lib.mkDefault false;
    settings.KbdInteractiveAuthentication = lib.mkDefault false;
  };
  services.getty.autologinUser = lib.mkDefault "root";
  users.users.root.openssh.authorizedKeys.keys = [ mark ];

  # A mount leaves nothing on the guest's disk, so a key that is taken away is gone at the next start.
  systemd.services.n3x-settings.postStart = lib.optionalString config.services.openssh.enable ''
    for user in \${lib.escapeShellArgs (map (user: user.name) users)}; do
      file=/etc/ssh/authorized_keys.d/$user
      ! \${pkgs.util-linux}/bin/mountpoint -q "$file" || continue
      { cat "$file"; echo; cat /run/n3x/vm/ssh-keys; } >"/run/n3x/vm/ssh-keys.$user"
      \${pkgs.util-linux}/bin/mount --bind "/run/n3x/vm/ssh-keys.$user" "$file"
    done
  '';
}
`;
