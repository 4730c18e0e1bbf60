/** How a generated guest deals with a boot that goes wrong: it offers a shell, and it names its failed units. */
import { FAILED_UNITS_MAX, UNITS_MARK } from '../model/vm/console-signs.ts';

/** The shell needs no password, because n3xd opens the console only for those who may rebuild the guest too. */
export const EMERGENCY_MODULE = `# Gives a root shell on the console when the boot fails, in the initrd and after it.
{ config, lib, ... }:
let
  isOpen = config.boot.initrd.systemd.emergencyAccess == true;
  # Otherwise sulogin refuses a root account that has no password.
  shell.environment.SYSTEMD_SULOGIN_FORCE = lib.mkDefault "1";
in
{
  boot.initrd.systemd.emergencyAccess = lib.mkOverride 1200 true;
  microvm.kernelParams = lib.optional (isOpen && !(config.boot.initrd.systemd.enable or true)) "boot.shell_on_fail";
  systemd.services.emergency = lib.mkIf (isOpen && config.systemd.enableEmergencyMode) shell;
  systemd.services.rescue = lib.mkIf isOpen shell;
}
`;

/** The journal's id of the message that a unit has ended with an error: SD_MESSAGE_UNIT_FAILURE_RESULT in sd-messages.h. */
const FAILURE_MESSAGE = 'd9b373ed55a64feb8242e02dbe79a49c';

/**
 * Shell functions that print units, a line each. For `failed_since SECONDS`, a service that waits for its restart after an error,
 * or has failed again and again since then, counts too, because it may never reach the state `failed`.
 * Podman's health checks and `systemd-run` make up a new name each time, so their units say nothing about an update.
 */
export const UNITS_FUNCTIONS = `named_units() { grep -Ev '^([0-9a-f]{64}[-.]|run-(u|r|p[0-9]+-i)[0-9a-f]+[.])' || true; }
units_in() {
  systemctl list-units --state="$1" --plain --full --no-legend | named_units | while read -r unit _; do
    [ "$(systemctl show --property=Result --value -- "$unit")" = success ] || printf '%s\\n' "$unit"
  done
}
failures_since() {
  journalctl --quiet --boot --since="@$1" --output=cat --output-fields=UNIT _PID=1 MESSAGE_ID=${FAILURE_MESSAGE} | named_units
}
failed_since() {
  { units_in failed,auto-restart; failures_since "$1" | sort | uniq -d; } | sort -u
}`;

/**
 * Prints the failed units after the boot, and then at each change. After the boot, a service has 30 seconds to recover. The
 * script opens the console for each line, because getty hangs up on all who have it open.
 */
export const UNITS_SCRIPT = `${UNITS_FUNCTIONS}
timeout 100 systemctl is-system-running --wait >/dev/null || true
for _ in $(seq 6); do
  sleep 5
  since=$(($(date +%s) - 10))
  [ -n "$(units_in auto-restart; failures_since "$since")" ] || break
done
last=unknown
while true; do
  now=$(failed_since "$since" | sed -n 1,${FAILED_UNITS_MAX}p | paste -sd ' ')
  [ "$now" = "$last" ] || printf '${UNITS_MARK} [%s]\\n' "$now" >/dev/console
  last=$now
  sleep 15
  minute_ago=$(($(date +%s) - 60))
  since=$((minute_ago > since ? minute_ago : since))
done`;

/** The console is the only channel to the host that all hypervisors have. */
export const UNITS_MODULE = `# Tells the host which units have failed.
{
  key = "n3x-units";
  systemd.services.n3x-units = {
    description = "n3x: reports failed units";
    wantedBy = [ "basic.target" ];
    # The host must know that a list will follow before any probe finds the guest ready.
    before = [ "basic.target" "shutdown.target" ];
    after = [ "sysinit.target" ];
    conflicts = [ "shutdown.target" ];
    unitConfig.DefaultDependencies = false;
    serviceConfig.Restart = "on-failure";
    serviceConfig.RestartSec = 15;
    preStart = "echo '${UNITS_MARK} not known yet' >/dev/console";
    script = ''
${UNITS_SCRIPT.replace(/^/gm, '      ')}
    '';
  };
}
`;
