# The main process of a unit of privileged.ts. Its standard error is a socket to n3xd, which works in both directions.
# It reads one line there, which sets the environment and the command, and answers with the pid of that command.
nl='
'
IFS= read -r call <&2 && eval "$call" || exit 255
# systemd takes an end by these signals for a success.
trap 'exit 255' HUP INT PIPE TERM
# The socket closes with n3xd. Without its main process, the unit ends.
{ read -r _ <&2; kill -KILL $$; } >/dev/null &
setsid /bin/sh -c 'echo "pid $$" >&2; exec "$@"' sh "$@"
exit $?
