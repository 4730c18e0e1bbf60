/** The first step of a guest's boot, which unpacks the disks that n3x gives it: its settings and its secrets. */

/**
 * The name of the activation script. NixOS runs these scripts in the order of their names, each after its dependencies.
 * So this one precedes those of sops-nix, agenix and the user without naming them.
 */
export const EARLY_STEP = '00-n3x';

/** A disk that the step unpacks. The texts become part of a Nix module. */
export interface EarlyDisk {
  /** Its unit is `n3x-NAME.service`. */
  readonly name: string;
  /** Its first bytes. */
  readonly mark: string;
  /** A file to read instead of a disk, unless this expands to nothing. */
  readonly file?: string;
  /** Packages that the commands need besides coreutils. */
  readonly packages: readonly string[];
  /** Units that must wait for it, although they start before `sysinit.target`. */
  readonly before: readonly string[];
  /** Shell commands that unpack `$disk`. */
  readonly commands: string;
}

/** The bindings that add a disk to the step. Their module must take `config`, `lib` and `pkgs`. */
export function earlyStep({ name, mark, file = '', packages, before, commands }: EarlyDisk): string {
  const units = ['sysinit.target', ...before].map((unit) => `      "${unit}"`);
  return `  # With this name, it runs before all other activation scripts.
  system.activationScripts."${EARLY_STEP}" = {
    deps = [ "specialfs" ];
    text = with config.systemd.services.n3x-${name}; ''
      PATH=\${lib.makeBinPath path} \${pkgs.runtimeShell} -e \${pkgs.writeText "n3x-${name}.sh" script}
    '';
  };

  # The unit does the work if the activation has failed, or if the system has none, as with nixos-init.
  systemd.services.n3x-${name} = {
    description = "n3x: ${name} of this VM";
    wantedBy = [ "sysinit.target" ];
    before = [
${units.join('\n')}
    ];
    path = [ ${['pkgs.coreutils', ...packages].join(' ')} ];
    unitConfig.DefaultDependencies = false;
    serviceConfig.Type = "oneshot";
    serviceConfig.RemainAfterExit = true;
    # Not all hypervisors give a disk a serial number, so its first bytes identify it. It must be read-only, so that
    # what a guest has written to a volume cannot pass for it.
    script = ''
      [ ! -e /run/n3x/${name}.done ] || exit 0
      find_disk() {
        for device in /dev/vd?; do
          [ "$(cat "/sys/block/''\${device##*/}/ro" 2>/dev/null)" = 1 ] || continue
          [ "$(head -c ${mark.length} "$device" | tr -cd .a-z0-9-)" != ${mark} ] || { echo "$device"; return; }
        done
        return 1
      }
      disk="${file}"
      tries=0
      until [ -n "$disk" ] || disk=$(find_disk); do
        [ $((tries += 1)) -le 150 ] || { echo "no disk has the ${name} of this VM" >&2; exit 1; }
        sleep 0.2
      done

${commands.replace(/^(?=.)/gm, '      ')}
      touch /run/n3x/${name}.done
    '';
  };`;
}
