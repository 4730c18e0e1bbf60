# Functions that judge an activation, on a host or in a guest. `$here/failed` lists the units that had failed before.
# `$skipped` may name a file for the changed units that NixOS does not restart.
#
# The exit code of switch-to-configuration says little. It is 4 for a unit that has been failing for weeks, and also for a
# firewall that did not reload. A 4 replaces the 2 of a failed activation script. After a fatal error it is the last errno,
# which may be 2, 4 or 11. So results are judged by its output and by the links to the systems too.

# Runs a command that is `switch-to-configuration test`, and sets:
#   code       its exit code
#   stage      untouched, begun, or complete once it has got to the jobs, after which no exit code is an errno
#   failures   what has failed, in its own words. Units that are merely in the state `failed` are left to n3xd's checks.
activate() {
  # The last line ends the reader also when an activation script has left a process that holds the pipe.
  verdict=$({ "$@" 2>&1; printf '\nn3x-exit-code %s\n' $?; } | read_activation)
  code=${verdict%% *} verdict=${verdict#* }
  stage=${verdict%% *} failures=${verdict#* }
}

read_activation() {
  code=1 stage=untouched failures= explained= fatal=
  while IFS= read -r line; do
    case $line in
      '') continue ;;
      'n3x-exit-code '*) code=${line#* } && break ;;
      *'stopping the following units'* | *'activating the configuration...') [ $stage = complete ] || stage=begun ;;
      *'restarting sysinit-reactivation.target') stage=complete fatal= ;;
      'NOT restarting the following changed units: '*) [ -z "${skipped-}" ] || printf '%s\n' "${line#*: }" >"$skipped" ;;
      'warning: the following units failed'*) explained=yes ;;
      *'Failed to run activate script' | 'Failed to '*' user unit '*) failure ;;
      # The switch cannot reach a user whose manager had failed before.
      'warning: user activation for '*)
        user=${line#* for }
        if grep -qxF "user@$(id -u -- "${user% failed}" 2>/dev/null).service" "$here/failed"; then explained=yes; else failure; fi
        ;;
      'Failed to start '* | 'Failed to stop '* | 'Failed to restart '* | 'Failed to reload '*)
        unit=${line#Failed to * }
        unit=${unit%%: *}
        # With boot counting, systemd-bless-boot fails whenever it runs twice in a boot.
        [ $stage != complete ] || [ "$unit" = systemd-bless-boot.service ] || grep -qxF -e "$unit" "$here/failed" || failure
        ;;
      # An activation script may print this too, and go on.
      'Error: '*) if [ $stage = complete ]; then failure; else fatal=$line; fi ;;
      'Unable to list users'* | 'Could not '*' lock' | 'Pre-switch check'*) failure ;;
    esac
    printf '%s\n' "$line" >&2
  done
  line=$fatal
  [ -z "$line" ] || failure
  case $code in
    0) failures= ;;
    4) [ $stage = complete ] && [ -n "$explained" ] || failures=${failures:-no reason given} ;;
    *) failures=${failures:-no reason given} ;;
  esac
  printf '%s %s %s' "$code" $stage "$failures"
}

failure() { [ ${#failures} -ge 500 ] || failures="${failures:+$failures; }$line"; }
