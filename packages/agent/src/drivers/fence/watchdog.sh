#!/bin/sh
# The part of the fencing watchdog that does not depend on n3xd. Counts to a deadline and then freezes or kills what
# belongs to the fenced VMs of one n3xd, whatever n3xd does meanwhile.
#
#   watchdog.sh DIRECTORY DEADLINE MARK STATE UNITS FREEZER WAITER CALLS [NUMBER]
#
# It freezes the VMs in `freezes/`. Apart from those,
# it stops and kills every process with MARK (NAME=VALUE) in its environment, every process and unit that is listed, and
# every unit whose drop-in names DIRECTORY. Each list has a second place, and what is in either counts: DIRECTORY may be
# removed at any time, as systemd does with a RuntimeDirectory= when n3xd stops. NUMBER is that of a service.
# FREEZER and WAITER are the texts of freezer.pl and waiter.pl, and CALLS their numbers of system calls. The freezer freezes the same
# VMs if this script waits for a disk. The waiter lets it sleep longer, and it never waits for the waiter.
#
# Times are hundredths of a second since boot, as in /proc/uptime: they go on while the machine sleeps. DIRECTORY holds:
#   deadline      the deadline in force; n3xd replaces it, always whole
#   watchdog      who counts: a process id, or the NUMBER of a service. Another process or an earlier service than this ends
#   firing.NAME   made before the last look at `deadline`: whoever wrote a later one and then does not see this file
#                 knows that it was heeded
#   units/ processes/ spared/   what is to be killed, and what was handed back
#   freezes/VM    `PID START RUN GRACE`: the process of a VM that is to be frozen, the id that its other processes have in
#                 their environment, or `-`, and for how long after the deadline it runs on
#   frozen/VM     that PID, written before it is frozen. STATE/VM/switch-froze is a link with the same text
#   froze         made when a VM was frozen. Unlike frozen/VM, it outlasts the VM, until n3xd has reported it
#   late          a line `VM TIME` for each VM that still executed so long after its time
#   resetter      `PID START` of both processes of resetter.pl, while the kernel's watchdog runs. `resetter-failed` says why it does not
#   ended         what was killed: a line `PID START` for each process, written before it is killed. So n3xd knows for
#                 certain which VMs have not ended by themselves
# STATE/VM/switch says the same of processes, with lines `kill|spare PID START BOOT [VALUE]`. A line with
# another VALUE than MARK has is for another watchdog. UNITS holds the drop-ins.
directory=$1 deadline=$2 mark=$3 state=$4 units=$5 freezer=$6 waiter=$7 calls=$8 number=${9-}
name=${number:-$$}
# How long after the deadline it has to fire next.
grace=0
newline='
'
# The programs that this was started with may be collected as garbage meanwhile.
PATH=$PATH:/run/current-system/sw/bin:/usr/sbin:/usr/bin:/sbin:/bin

# The last one to go when memory runs out. Refused without privilege, and then it is as any other.
{ echo -1000 >/proc/self/oom_score_adj; } 2>/dev/null

look() {
  read -r up rest </proc/uptime
  now=$((${up%.*} * 100 + 1${up#*.} - 100))
}

# Takes over a later deadline from the directory. An earlier one is that of before this one was started, or comes with a
# process of its own. Without an answer the last one known stays in force.
heed() {
  wanted=
  { read -r wanted <"$directory/deadline"; } 2>/dev/null
  case $wanted in '' | *[!0-9]*) return ;; esac
  [ "$wanted" -gt "$deadline" ] && deadline=$wanted grace=0
}

replaced() {
  other=
  { read -r other <"$directory/watchdog"; } 2>/dev/null
  case $other in
    '') false ;;
    *[!0-9]*) true ;;
    # A service begins before n3xd has written that it counts.
    *) if [ -n "$number" ]; then [ "$other" -gt "$number" ]; else [ "$other" != "$name" ]; fi ;;
  esac
}

# Prints the given field of proc_pid_stat(5), counted from the state on: what is before it may hold anything.
field() {
  stat=
  { read -r stat <"/proc/$1/stat"; } 2>/dev/null
  position=$2
  # shellcheck disable=SC2086
  set -- ${stat##*) }
  eval "echo \"\${$position-}\""
}

started() {
  field "$1" 20
}

# Notes a process that is about to be killed, unless it is gone or ended already. With START only if it is that one. Starts no
# program: nothing may hold up the killing.
note() {
  stat= wanted=${2-}
  { read -r stat <"/proc/$1/stat"; } 2>/dev/null
  # shellcheck disable=SC2086
  set -- "$1" ${stat##*) }
  case ${2-Z} in Z | X) return ;; esac
  [ "${wanted:-${21}}" = "${21}" ] && { echo "$1 ${21}" >>"$directory/ended"; } 2>/dev/null
}

# Prints the ids of processes that have a line of TEXT in a file of theirs: having FILE TEXT [OPTION OF grep]
having() {
  if command -v grep >/dev/null; then
    grep -lzF "${3--e}" "$2" /proc/[0-9]*/"$1" 2>/dev/null | while IFS=/ read -r _ _ pid _; do echo "$pid"; done
    return
  fi
  for entry in /proc/[0-9]*; do
    { while read -r line || [ -n "$line" ]; do
      for text in $2; do
        case $line in *"$text"*) echo "${entry#/proc/}" && break 2 ;; esac
      done
    done <"$entry/$1"; } 2>/dev/null
  done
}

# Prints what to kill of a listed process, if it still is the same: with it the group that it leads.
listed() {
  [ "$(started "$1")" = "$2" ] || return
  if [ "$(field "$1" 3)" = "$1" ]; then echo "-$1"; else echo "$1"; fi
}

# Prints the processes that are noted for `kill` or `spare`, as `listed` does.
noted() {
  self=
  read -r boot </proc/sys/kernel/random/boot_id
  for file in "$state"/*/switch; do
    # The VMs' user can make a file of this name, or a link or FIFO. `stat` follows no link, and `dd` does not wait.
    [ -O "$file" ] && [ "$(stat -c %u "$file" 2>/dev/null)" = "${self:=$(id -u)}" ] || continue
    { dd if="$file" iflag=nofollow,nonblock bs=4096 count=1 | while read -r what pid ticks since whose; do
      [ "$what" = "$1" ] && [ "$since" = "$boot" ] && [ "${whose:-${mark#*=}}" = "${mark#*=}" ] && listed "$pid" "$ticks"
    done; } 2>/dev/null
  done
}

# Whether the process belongs to a VM that was handed back, by the leader of its group.
spared() {
  ticks=
  leader=$(field "$1" 3)
  case " $handed_back " in *" -$leader "*) return 0 ;; esac
  { read -r ticks <"$directory/spared/$leader"; } 2>/dev/null
  [ -n "$ticks" ] && [ "$(started "$leader")" = "$ticks" ]
}

processes() {
  # shellcheck disable=SC2046
  handed_back=$(echo $(noted spare))
  for pid in $(having environ "$mark" -x); do
    spared "$pid" || echo "$pid"
  done
  for file in "$directory"/processes/*; do
    { read -r pid ticks <"$file"; } 2>/dev/null || continue
    listed "$pid" "$ticks"
  done
  noted kill
}

# Whether a process that was sent SIGSTOP cannot execute any more. The signal stops all threads once one of them has taken it.
has_stopped() {
  threads=0
  for thread in /proc/"$1"/task/*; do
    stat= threads=$((threads + 1))
    { read -r stat <"$thread/stat"; } 2>/dev/null
    case ${stat##*) } in [Tt]*) return 0 ;; esac
  done
  [ $threads -le 1 ]
}

# Whether a process has not been sent SIGSTOP: none of its threads has stopped, and signal 19 is not pending.
executes() {
  has_memory=
  for thread in /proc/"$1"/task/*; do
    { while read -r key value _; do
      case $key$value in
        State:[Tt] | S??Pnd:*[4-7c-f]????) return 1 ;;
        VmSize:*) has_memory=yes ;;
      esac
    done <"$thread/status"; } 2>/dev/null
  done
  # One that exits has given up its memory, and takes no more signals.
  [ -n "$has_memory" ]
}

# Freezes the group of a process: freeze_group PID START. Fails where that would not be safe, so that it is killed.
freeze_group() {
  stat= wanted=$2
  { read -r stat <"/proc/$1/stat"; } 2>/dev/null
  # shellcheck disable=SC2086
  set -- "$1" ${stat##*) }
  # The kernel continues a group whose terminal hangs up, or whose last parent in its session ends. So it must lead its session.
  [ "${21-}" = "$wanted" ] && [ "$2" != Z ] && [ "$5" = "$1" ] && [ "$6" = 0 ] || return 1
  [ "$late" -le "$grace" ] || return 0
  before=
  { read -r before <"$directory/frozen/$vm"; } 2>/dev/null
  # A note from before the first look may be the freezer's or n3xd's, and they make no link.
  [ "$before" = "$1" ] && [ $looks -gt 0 ] || fresh="$fresh $vm:$1"
  if [ $((grace - late)) -gt 25 ] && [ "$before" != "$1" ] && executes "$1"; then
    { echo "$vm $((grace - late))" >>"$directory/late"; } 2>/dev/null
  fi
  { echo "$1" >"$directory/frozen/$vm"; } 2>/dev/null
  kill -STOP "-$1" 2>/dev/null || return 1
  has_stopped "$1" && return
  # The kernel gives the signal to the first thread. While that waits for a disk, the guest's threads go on.
  unsure=yes
  [ "$2" = D ] && [ $looks -ge 2 ] || return 0
  note "$1"
  kill -KILL "-$1" 2>/dev/null
  return 1
}

# Freezes the listed VMs whose grace is over. Sets `kept` to the processes of all listed VMs, `kept_vms` to their names, and
# `next` to the shortest grace that is not over. No program starts before the first process of each is frozen.
freeze() {
  kept=' ' kept_vms=' ' next= due= waiting= fresh= unsure=
  look
  grace=$((now - deadline))
  for file in "$directory"/freezes/*; do
    vm=${file##*/}
    case $vm in *.tmp) continue ;; esac
    { read -r pid ticks run late <"$file"; } 2>/dev/null || continue
    case $late in '' | *[!0-9]*) late=0 ;; esac
    freeze_group "$pid" "$ticks" || continue
    kept="$kept$pid " kept_vms="$kept_vms$vm "
    [ "$late" -le "$grace" ] || [ "${next:-$late}" -lt "$late" ] || next=$late
    [ "$run" != - ] || continue
    if [ "$late" -le "$grace" ]; then due="${due:+$due$newline}=$run"; else waiting="${waiting:+$waiting$newline}=$run"; fi
  done
  for pid in $([ -z "$due" ] || having environ "$due"); do
    kill -STOP "$pid" 2>/dev/null
    kept="$kept$pid "
  done
  for pid in $([ -z "$waiting" ] || having environ "$waiting"); do kept="$kept$pid "; done
  [ -n "$fresh" ] || return 0
  { true >"$directory/froze"; } 2>/dev/null
  # Aside, because this disk may hang.
  # The time of the link is the beginning of the freeze.
  for one in $fresh; do
    link=$state/${one%:*}/switch-froze
    [ "$(readlink "$link")" = "${one#*:}" ] || ln -sfT "${one#*:}" "$link"
  done &
}

# Whether a process, or a group, belongs to a VM that must not be killed.
is_kept() {
  [ "$kept" != ' ' ] || return 1
  case $kept in *" ${1#-} "*) return 0 ;; esac
  case $kept in *" $(field "${1#-}" 3) "*) return 0 ;; esac
  return 1
}

# Prints the names of the units of fenced VMs: as listed, as the drop-ins on disk say, and from the second look on also as
# systemd has read them, which takes longer.
unit_names() {
  for file in "$directory"/units/*.service; do
    [ -e "$file" ] && echo "${file##*/}"
  done
  for file in "$units"/microvm@*.service.d/*.conf; do
    { while read -r line; do
      case $line in *"$directory\""*) unit=${file%.d/*} && echo "${unit##*/}" && break ;; esac
    done <"$file"; } 2>/dev/null
  done
  [ -n "$number" ] && [ $rounds -gt 1 ] || return
  { systemctl show --property=Id,ExecCondition 'microvm@*.service' && echo; } 2>/dev/null | {
    unit= ours=
    while read -r line; do
      case $line in
        Id=*) unit=${line#Id=} ;;
        *"$directory "*) ours=yes ;;
        '') [ -n "$ours" ] && echo "$unit"
          unit= ours= ;;
      esac
    done
  }
}

# A unit with a stop in its queue is not restarted, so the stop comes before the kill; the kill also ends the scripts that
# the stop would wait for. What systemd does not do is done without it. Prints whether something may run still.
stop_units() {
  set --
  for unit in $(unit_names); do
    vm=${unit#microvm@}
    case $kept_vms in *" ${vm%.service} "*) ;; *) set -- "$@" "$unit" ;; esac
  done
  [ $# -eq 0 ] && return
  for unit; do
    pid=
    { read -r pid ticks <"$directory/units/$unit"; } 2>/dev/null
    [ -n "$pid" ] && note "$pid" "$ticks"
  done
  systemctl stop --no-block -- "$@" 2>/dev/null
  systemctl kill --signal=SIGKILL -- "$@" 2>/dev/null
  for unit; do
    for pid in $(having cgroup "/$unit"); do kill -KILL "$pid" 2>/dev/null && echo "$pid"; done
  done
  systemctl show --property=ActiveState,MainPID -- "$@" 2>/dev/null | while read -r line; do
    case $line in
      ActiveState=active | ActiveState=activating | ActiveState=deactivating | ActiveState=reloading | MainPID=[1-9]*) echo "$line" ;;
    esac
  done
}

# Processes multiply and may be missed by a look while they are in the middle of an exec, and a unit may be between two
# states. So it is looked again until three looks in a row show nothing but what was killed already: SIGKILL cannot be
# refused, only take effect late.
kill_all() {
  killed=' ' quiet=0 rounds=0
  while [ $quiet -lt 3 ] && [ $rounds -lt 600 ]; do
    quiet=$((quiet + 1)) rounds=$((rounds + 1))
    [ -z "$(stop_units)" ] || quiet=0
    for pid in $(processes); do
      is_kept "$pid" && continue
      case $killed in
        *" $pid "*) ;;
        *) note "${pid#-}"
          killed="$killed$pid "
          quiet=0 ;;
      esac
      kill -KILL "$pid" 2>/dev/null
    done
    sleep 0.1
  done
}

# Killing may wait for systemd or for a disk, so it goes on aside. Meanwhile graces may end, and a thaw that was under way may
# continue a VM. So the last freeze comes after the last kill.
fence_all() {
  looks=0
  freeze
  [ "$kept" != ' ' ] || { kill_all; return; }
  kill_all &
  killer=$! killing=yes
  while [ -n "$killing" ] || { [ -n "$unsure" ] && [ $looks -lt 600 ]; }; do
    sleep 0.1
    looks=$((looks + 1))
    case $(field "$killer" 1) in '' | Z) killing= ;; esac
    freeze
  done
}

# Says that it decides. Where the directory is gone it is made anew, so that an n3xd that lives sees it.
announce() {
  { true >"$directory/firing.$name"; } 2>/dev/null && return
  mkdir -p "$directory" 2>/dev/null
  { cat /proc/sys/kernel/random/boot_id >"$directory/boot"; } 2>/dev/null
  { true >"$directory/firing.$name"; } 2>/dev/null
}

# Whoever waits for the answer hears that the clock can be read and that looking for processes works.
look
if [ -z "$number" ]; then
  processes >/dev/null
  grep -lzxF "$mark" /dev/null 2>/dev/null
  [ $? -le 1 ] || exit 1
fi
echo counting
exec >/dev/null 2>&1

# The freezer takes its heap at its start, and never gives it back.
# shellcheck disable=SC2086
MALLOC_TOP_PAD_=1048576 LC_ALL=C perl -e "$freezer" "$directory" "$deadline" $calls "$name" $$ &

# `sleeper` is a long `sleep` that runs, and `rang` says whether the waiter has sent its signal since the last one began.
sleeper= rang=
listen() { trap rang=yes URG; }
end_sleeper() {
  [ -z "$sleeper" ] || kill -KILL "$sleeper"
  sleeper=
}
listen
# shellcheck disable=SC2086
LC_ALL=C perl -e "$waiter" "$directory" "$deadline" $calls "$name" $$ &

while :; do
  heed
  replaced && { end_sleeper; exit 0; }
  look
  # A long sleep ends three seconds before the deadline, whatever the waiter does. Its signal only interrupts the wait.
  tenths=$(((deadline - now) / 10 - 30))
  [ $tenths -le 600 ] || tenths=600
  if [ -n "$sleeper$rang" ] && [ $tenths -gt 2 ]; then
    if [ -z "$sleeper" ]; then
      rang=
      sleep "$((tenths / 10)).$((tenths % 10))" &
      sleeper=$!
    fi
    wait "$sleeper"
    kill -0 "$sleeper" || sleeper=
    continue
  fi
  end_sleeper
  left=$((deadline + grace - now))
  if [ $left -gt 0 ]; then
    # Sleeping is counted by a clock that stands still while the machine sleeps: in slices, so that little is lost.
    [ $left -gt 25 ] && left=25
    sleep "$((left / 100)).$((left / 10 % 10))$((left % 10))"
    continue
  fi
  # No signal may interrupt the firing.
  trap - URG
  announce
  heed
  look
  if [ $((deadline + grace)) -gt "$now" ]; then
    rm -f "$directory/firing.$name"
    listen
    continue
  fi
  fence_all
  { echo "$deadline" >"$directory/fired"; } 2>/dev/null
  rm -f "$directory/firing.$name"
  [ -n "$next" ] || exit 0
  grace=$next
  listen
done
