#!/bin/sh
# Keeps what comes in as a log, with the log before it beside it, each within 8 MiB: console-keep.sh LOG
# What comes in is written at once, whole line or not, and copied to the output. On a full disk the log is emptied: the VM
# must not wait for room, and what is printed next matters more.
log=$1 most=4194304

# Writes 1024 pieces of at most 4 KiB, to FILE; sets `end` when there are no more. Fails where it cannot write.
write() {
  said=$(LC_ALL=C dd bs=4096 count="$2" conv=notrunc oflag=append of="$1" 2>&1)
  failed=$?
  said=${said%% records in*}
  said=${said##*[!0-9+]}
  [ "$failed" != 0 ] || [ $((${said%+*} + ${said#*+})) -ge "$2" ] || end=yes
  return "$failed"
}

keep() {
  end=
  [ ! -s "$log" ] || mv -f "$log" "$log.1"
  while [ -z "$end" ]; do
    if write "$log" 1024; then
      [ "$(wc -c <"$log")" -lt $most ] || mv -f "$log" "$log.1"
    else
      rm -f "$log.1"
      { true >"$log"; } 2>/dev/null
      # A disk that stays full is no busy loop: this waits for something to come.
      write /dev/null 1 || end=yes
    fi
  done
}

{ tee -p /dev/fd/3 3>&1 >&4 | keep; } 4>&1
