/** Gives the clone of a generated guest its own ssh host keys, although its disk is a copy. */

/** The setting that tells a guest that it is a clone. A restored VM has a new machine id too, and must keep its keys. */
export const CLONE_SETTING = 'n3x/vm/clone';

/**
 * Sets the keys in `$directory` aside once for each machine id, so that sshd makes new ones. Links and mounts stay,
 * because a module or a secret has put them there.
 */
export const NEW_KEYS_SCRIPT = `owner=$directory/.n3x-keys-of
[ "$(cat "$owner" 2>/dev/null)" != "$id" ] || exit 0
for key in "$directory"/ssh_host_*_key; do
  if [ ! -f "$key" ] || [ -L "$key" ] || mountpoint -q "$key"; then continue; fi
  [ ! -e "$key.pub" ] || mv -f "$key.pub" "$key.pub.before-clone"
  mv -f "$key" "$key.before-clone"
done
mkdir -p "$directory"
printf '%s\\n' "$id" >"$owner"
sync "$owner" "$directory"`;

/** All guests have the module, so that a clone shares the system of its original. */
export const CLONE_KEY_MODULE = `# Gives a clone its own ssh host keys.
{ pkgs, ... }:
{
  systemd.services.n3x-clone-key = {
    description = "n3x: new ssh host keys for a clone";
    wantedBy = [ "sysinit.target" ];
    after = [ "local-fs.target" "n3x-settings.service" "n3x-host-key.service" ];
    before = [ "sysinit.target" ];
    path = [ pkgs.util-linux ];
    unitConfig.DefaultDependencies = false;
    unitConfig.ConditionPathExists = "/run/${CLONE_SETTING}";
    serviceConfig.Type = "oneshot";
    serviceConfig.RemainAfterExit = true;
    script = ''
      directory=/etc/ssh
      id=$(cat /etc/machine-id)
${NEW_KEYS_SCRIPT.replace(/^/gm, '      ')}
    '';
  };
}
`;
