/**
 * Keeps the ids of a guest's users and groups. NixOS allocates them at the first boot and remembers them in
 * `/var/lib/nixos` (update-users-groups.pl). A guest whose root is in memory would allocate them again at each start, and
 * a new user could then take the id that owns another one's files on a volume.
 */
import type { Volume } from '../model/vm/vm.ts';

/** On a volume at one of these paths, NixOS remembers the ids itself. It may have come after the other volumes. */
const REMEMBERING = ['/', '/var', '/var/lib', '/var/lib/nixos'];
/** Mounts that the initrd makes below these paths are hidden afterwards. */
const HIDDEN = /^\/(?:run|dev|proc|sys)(?:\/|$)/;

/** The mount points of the volumes that keep the ids. Empty when none needs to. */
export function idKeepers(volumes: readonly Volume[]): string[] {
  // Files on FAT have no owners.
  const paths = volumes.flatMap(({ mountPoint, fsType }) => (fsType === 'vfat' ? [] : (mountPoint ?? [])));
  return paths.filter((path) => !REMEMBERING.includes(path) && !HIDDEN.test(path));
}

/**
 * A module that takes the result of {@link idKeepers}. The ids are in an extended attribute of each volume's top
 * directory. So they move with the files through snapshots and backups, and an empty volume stays empty.
 */
export const USER_IDS_MODULE = `# Keeps the ids of users and groups on the volumes that hold their files.
volumes:
{ config, lib, pkgs, utils, ... }:
let
  # Userborn and systemd-sysusers allocate ids in other ways.
  applies = !(config.services.userborn.enable or false || config.systemd.sysusers.enable or false);
  # A file system that is mounted later would hide a volume below it.
  isCovered = path: builtins.any (other: lib.hasPrefix "\${other.mountPoint}/" path && !utils.fsNeededForBoot other) (
    builtins.attrValues config.fileSystems
  );
  ids = pkgs.writeShellScript "n3x-user-ids" ''
    PATH=\${lib.makeBinPath [ pkgs.attr pkgs.coreutils pkgs.gzip pkgs.util-linux ]}
    name=trusted.n3x.ids files="uid-map gid-map auto-subuid-map" loaded=/run/n3x/ids
    ids_of() { getfattr --absolute-names --only-values --name=$name "$1" 2>/dev/null | gzip -dc 2>/dev/null; }
    own_ids() { for file in $files; do [ ! -e $file ] || echo "$file $(tr -d '\\n' <$file)"; done; }
    mkdir -p /run/n3x /var/lib/nixos
    cd /var/lib/nixos || exit 0

    if [ "$1" = load ]; then
      own_ids >$loaded
      [ ! -s $loaded ] || exit 0
      for volume in \${lib.escapeShellArgs volumes}; do
        ids_of "$volume" >$loaded && [ -s $loaded ] && break
      done
      while read -r file map; do
        case " $files " in *" $file "*) printf %s "$map" >"$file" ;; esac
      done <$loaded
      exit 0
    fi

    now=$(own_ids)
    for volume in \${lib.escapeShellArgs volumes}; do
      mountpoint -q "$volume" || continue
      has=$(ids_of "$volume")
      [ "$has" != "$now" ] || continue
      # A volume that came from another VM keeps the ids of that one.
      [ -z "$has" ] || [ "$has" = "$(cat $loaded)" ] || continue
      setfattr --name=$name --value="0s$(echo "$now" | gzip -9n | base64 -w0)" "$volume" && sync -f "$volume" ||
        echo "n3x: $volume cannot keep the ids of the users: give them fixed ids, or give the VM a disk" >&2
    done
    exit 0
  '';
in
{
  # NixOS creates its users before it mounts other file systems.
  fileSystems = lib.genAttrs volumes (path: {
    neededForBoot = lib.mkIf (applies && !isCovered path) (lib.mkOverride 1200 true);
  });
  system.activationScripts = lib.mkIf applies {
    n3x-load-ids = { deps = [ "specialfs" ]; text = "\${ids} load"; };
    users.deps = [ "n3x-load-ids" ];
    n3x-save-ids = { deps = [ "users" ]; text = "\${ids} save"; };
  };
}
`;
