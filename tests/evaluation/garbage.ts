/** The defaults with which the template and the layouts keep the Nix store and /boot from filling up. */

/** A Nix expression for the values that a system has. It needs `config`. */
export const GARBAGE_FACTS = `{
  command = builtins.baseNameOf config.systemd.services.nix-gc.script;
  timer = with config.systemd.timers.nix-gc.timerConfig; [ OnCalendar RandomizedDelaySec ];
  freeBytes = with config.nix.settings; [ min-free max-free ];
  entries = with config.boot.loader; [ systemd-boot.configurationLimit grub.configurationLimit ];
}`;

/** The values of a system that overrides none. */
export const GARBAGE_DEFAULTS = {
  command: 'nix-collect-garbage --delete-older-than 30d',
  timer: [['weekly'], '6h'],
  freeBytes: [2 * 2 ** 30, 8 * 2 ** 30],
  entries: [8, 8],
};
