/**
 * Scripts that replace systemd. `systemd-run` creates a timer, which is a sleeping process, and `systemctl` behaves
 * like the real command where it matters. A VM is a unit that restarts when its process ends, unless a stop was
 * requested first. The files `refuse`, `slow` and `hang` below the base change the behaviour of the scripts.
 */
import { chmod, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

/** Services are files in `services`, each with the pid of its process. */
const SYSTEMD_RUN = `#!/bin/sh
base=$(dirname "$(dirname "$0")")
echo "systemd-run $*" >>"$base/calls"
unit= input=
while :; do
  case $1 in
    --unit=*) unit=\${1#--unit=} ;;
    --property=StandardInputData=*) input=\${1#--property=StandardInputData=} ;;
    --*) ;;
    *) break ;;
  esac
  shift
done
if [ -e "$base/refuse" ]; then echo "Failed to start transient service unit: no" >&2; exit 1; fi
mkdir -p "$base/services"
echo "$input" | base64 -d >"$base/services/$unit.input"
setsid "$@" <"$base/services/$unit.input" >/dev/null 2>&1 &
echo "$!" >"$base/services/$unit.service"
[ -e "$base/slow" ] && sleep 0.3
exit 0
`;
const SYSTEMCTL = `#!/bin/sh
base=$(dirname "$(dirname "$0")")
echo "systemctl $*" >>"$base/calls"
verb=$1
shift
alive() { [ -s "$1" ] && read -r state <"/proc/$(cat "$1")/stat" 2>/dev/null && case $state in *') Z '*) false ;; esac }
for unit; do
  case $unit in
    --*) ;;
    n3x-fence-*.service)
      for file in "$base"/services/$unit; do
        [ -e "$file" ] || continue
        case $verb in
          stop) kill -KILL "-$(cat "$file")" 2>/dev/null; rm -f "$file" ;;
          show) alive "$file" && cat "$file" ;;
          is-active) alive "$file"; exit ;;
        esac
      done
      [ "$verb" = is-active ] && exit 3 ;;
    microvm@*)
      while [ -e "$base/hang" ]; do sleep 0.1; done
      name=\${unit#microvm@}
      name=\${name%.service}
      case $verb in
        stop) : >"$base/$name.stopped" ;;
        kill) alive "$base/$name.pid" && kill -KILL "-$(cat "$base/$name.pid")" ;;
        show) if alive "$base/$name.pid"; then echo ActiveState=active; else echo ActiveState=inactive; fi ;;
      esac ;;
  esac
done
:
`;

/** Installs the scripts below `base`. Returns the environment variables for finding them. */
export async function prepare(base: string): Promise<NodeJS.ProcessEnv> {
  await mkdir(join(base, 'bin'));
  for (const [name, text] of [
    ['systemd-run', SYSTEMD_RUN],
    ['systemctl', SYSTEMCTL],
  ] as const) {
    await writeFile(join(base, 'bin', name), text);
    await chmod(join(base, 'bin', name), 0o755);
  }
  return { PATH: `${join(base, 'bin')}:${process.env.PATH}` };
}
