/**
 * The login of a guest with an inline source: an ssh server that accepts keys and no passwords, and a root shell on the
 * console. The shell needs no password, because n3xd opens the console only for those who may rebuild the guest too. The
 * options are NixOS's (services.openssh, services.getty). From systemd 256 on, sshd also listens on AF_VSOCK
 * (systemd-ssh-generator(8)).
 */
import type { InlineSource } from '../model/vm/vm.ts';
import { HYPERVISOR_SUPPORT } from './hypervisor-support.ts';

/** With a user's name appended, the file in the guest from which sshd takes the VM's keys for that user. */
export const KEYS_PREFIX = '/run/n3x/vm/ssh-keys.';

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
{ config, lib, ... }:
let
  mark = "# The keys of this VM follow.";
  users = builtins.filter (user: builtins.elem mark user.openssh.authorizedKeys.keys) (builtins.attrValues config.users.users);
  # Unlike a definition, this also extends a list that a module has set with mkForce.
  withKeysOfVm = lib.mkOption {
    apply = files: files ++ lib.optional (builtins.elem "/etc/ssh/authorized_keys.d/%u" files) "${KEYS_PREFIX}%u";
  };
in
{
  options.services.openssh.authorizedKeysFiles = withKeysOfVm;
  options.security.pam.sshAgentAuth.authorizedKeysFiles = withKeysOfVm;

  config = {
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

    # The keys are in memory, so a key that is taken away is gone at the next start.
    # A switch runs this again, and must take the keys from users who have lost them.
    systemd.services.n3x-settings.postStart = lib.optionalString config.services.openssh.enable (
      "rm -f ${KEYS_PREFIX}*\\n"
      + lib.concatMapStrings (user: "ln -sfn ssh-keys \${lib.escapeShellArg "${KEYS_PREFIX}\${user.name}"}\\n") users
    );
  };
}
`;
