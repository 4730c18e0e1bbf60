/**
 * For tests: a NixOS host in a temporary directory. Its systems, links and records are real files. The programs that
 * change a host are doubles: they start processes and move links as the real ones do, below this directory only.
 */

import { chmod, mkdir, mkdtemp, readdir, readFile, realpath, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ObservedSystem, SystemAction, SystemChange, SystemOutcome } from '@n3x/core/ports/system';
import { findMarked, signal, waitForMarked } from '../../../../../scripts/processes/marked.ts';
import type { SystemPlaces } from './places.ts';
import { SystemDriver, type SystemDriverOptions } from './system-driver.ts';

/** Programs that look at `$D`, the host's directory. */
const PROGRAMS: Readonly<Record<string, string>> = {
  // Starts the program after the options in a new session, and notes its pid.
  'systemd-run': `
    for arg; do
      case $arg in
        --wait) waits=yes ;;
        --unit=*) unit=\${arg#--unit=}.service ;;
        --property=SyslogIdentifier=*) name=\${arg#--property=SyslogIdentifier=} ;;
      esac
      case $arg in --*) shift ;; *) break ;; esac
    done
    [ -z "$waits" ] || exec "$@"
    runs "$unit" && exit 1
    N3X_TEST_HOST=$D setsid "$@" >>"$D/journal-$name" 2>&1 </dev/null &
    echo $! >"$D/units/$unit"`,
  // `states` has a file with the state of each unit, and `units` one with the pid of each transient service.
  // `properties` has further lines of `systemctl show`.
  systemctl: `
    state() {
      if [ -e "$D/units/$1" ]; then
        runs "$1" && echo active || echo inactive
      else cat "$D/states/$1" 2>/dev/null || echo inactive; fi
    }
    for unit; do :; done
    case "$*" in
      *list-units*--state=failed*) grep -lx failed "$D"/states/* | sed 's|.*/||' ;;
      *list-units*--state=auto-restart*) grep -lx 'restarting [0-9]*' "$D"/states/* | sed 's|.*/||' ;;
      *list-units*--state=active,activating*) grep -lxE 'active|activating' "$D"/states/* | sed 's|.*/||' ;;
      *list-units*) grep -lx active "$D"/states/* | sed 's|.*/||' ;;
      *--property=Transient*) if [ -e "$D/transient-$unit" ]; then echo yes; else echo no; fi ;;
      *--property=Id,*)
        shift 3
        for unit; do
          cat "$D/properties/$unit" 2>/dev/null
          printf 'Id=%s\\nLoadState=loaded\\nActiveState=%s\\n\\n' "$unit" "$(state "$unit")"
        done ;;
      *--property=Requires*) echo '-.mount mnt-data.mount' ;;
      *--property=ActiveState*) state "$unit" ;;
      *--property=ExecMainStatus*) sed 's/.* //' "$D/states/$unit" ;;
      *--property=LoadState*) [ "$unit" = none.service ] && echo not-found || echo loaded ;;
      *--property=Job*) ;;
      *is-active*) [ "$(state "$unit")" = active ] || exit 3 ;;
      'stop -- '* | *try-re*) echo "$*" | sed 's/--[a-z-]* //g' >>"$D/calls" ;;
      daemon-reload | reset-failed | list-jobs*) ;;
      stop*) [ ! -e "$D/units/$unit" ] || kill -- "-$(cat "$D/units/$unit")" 2>/dev/null ;;
      start*) echo active >"$D/states/$unit" ;;
      reboot*) echo reboot >>"$D/calls" ;;
      *) exit 1 ;;
    esac
    true`,
  'nix-env': `
    [ "$1 $3" = '-p --set' ] || exit 1
    ln -sfn "$4" "$2"
    echo "set $(basename "$2") $(basename "$4")" >>"$D/calls"`,
  'nix-store': `
    for system; do
      case $system in --*) ;; *) [ -e "$system/nixos-version" ] || exit 1 ;; esac
    done
    case "$*" in *--requisites*) cat "$system/closure" ;; esac`,
  'nixos-rebuild': `
    case $3 in
      git+file:*) echo "error: opening Git repository \\"/etc/nixos/infra\\": repository path '/etc/nixos/infra/' is not owned by current user" >&2; exit 1 ;;
      *input#*) printf '%s\\n' "fatal: detected dubious ownership in repository at '/srv/lib/.git'" "error: program 'git' failed with exit code 128" >&2; exit 1 ;;
      *missing#*) echo "error: flake does not provide attribute" >&2; exit 1 ;;
      *offline#*) echo "error: unable to download 'https://example.org': timed out" >&2; exit 1 ;;
      *broken#*)
        echo "error: builder for 'x.drv' failed with exit code 1" >&2
        echo "Command 'nix build $3' returned non-zero exit status 1." >&2
        exit 1 ;;
    esac
    reference=\${3%#*}
    ln -sfn "$D/store/\${reference#test:}" result`,
  // Each look at \`github:me/infra\` finds another revision.
  nix: `
    for flake; do :; done
    if [ "$1" = eval ]; then
      flake=\${flake%%#*}
      printf %s "$D/store/\${flake#test:}"
      exit
    fi
    count=$(cat "$D/revision" 2>/dev/null)
    count=$((\${count:-0} + 1))
    case $flake in
      github:*missing) echo "error: unable to download 'https://example.org': HTTP error 404" >&2; exit 1 ;;
    esac
    echo $count >"$D/revision"
    revision=$(printf %040d $count)
    case $flake in github:*) url=$flake/$revision ;; *) url=$flake ;; esac
    cat <<EOF
      { "path": "/nix/store/source", "url": "$url", "locked": { "type": "github", "rev": "$revision" },
        "locks": { "root": "root", "nodes": { "root": {} } } }
EOF`,
  // Lines with the same identifier are one file.
  'systemd-cat': `cat >>"$D/journal-\${1#--identifier=}"`,
  journalctl: `
    shown=0
    for arg; do
      case $arg in
        --identifier=*) file=$D/journal-\${arg#--identifier=} ;;
        --after-cursor=*) shown=\${arg#--after-cursor=} ;;
        --follow) follow=yes ;;
      esac
    done
    while :; do
      total=$(cat "$file" 2>/dev/null | wc -l)
      while [ "$shown" -lt "$total" ]; do
        shown=$((shown + 1))
        printf '{"__CURSOR":"%s","__REALTIME_TIMESTAMP":"1000000","MESSAGE":"%s"}\\n' $shown "$(sed -n "\${shown}p" "$file")"
      done
      [ -n "$follow" ] || exit 0
      sleep 0.1
    done`,
  'grub-reboot': `
    [ "$1" != --version ] || exit 0
    echo "grub-reboot $2" >>"$D/calls"
    echo "next_entry=$2" >"$D/boot/grub/grubenv"`,
  'grub-editenv': `
    case $2 in list) cat "$1" ;; unset) : >"$1" ;; esac`,
  bootctl: `
    case $1 in
      list)
        # Until the next boot, the entry of that boot counts as the default.
        [ -s "$D/oneshot" ] && change=s/true/false/g || change=
        sed "$change" "$D/entries.json" 2>/dev/null || exit 1 ;;
      set-oneshot)
        echo "oneshot $2" >>"$D/calls"
        printf %s "$2" >"$D/oneshot" ;;
    esac`,
};

/** Beginning of each program. A process may have ended and not be reaped yet. */
const COMMON = `runs() {
  [ -e "$D/units/$1" ] && grep -q '^State:.[^ZX]' "/proc/$(cat "$D/units/$1")/status" 2>/dev/null
}`;

/** Activates its own system. Runs $D/misdeeds/SYSTEM before, which may set `code`, and `says` for the end of the output. */
const SWITCHER = `
system=$(readlink -f "$(dirname "$0")/..")
name=$(basename "$system")
echo "$1 $name" >>"$D/calls"
[ ! -e "$D/misdeeds/$name" ] || . "$D/misdeeds/$name"
[ "$1" = test ] || exit \${code-0}
echo 'activating the configuration...' >&2
ln -sfn "$system" "$D/current"
echo 'restarting sysinit-reactivation.target' >&2
printf '%b\\n' "$says" >&2
failing=$(grep -lxE 'failed|restarting [1-9]' "$D"/states/* | sed 's|.*/||' | xargs)
[ -z "$failing" ] || echo "warning: the following units failed: $failing" >&2
exit \${code-0}
`;

/** Name of the store path of a system. */
function storeName(name: string): string {
  return `${'0'.repeat(32)}-nixos-system-n1-${name}`;
}

/** A host with the systems `old` and `new`. It runs `old`. */
export class TestNixos {
  readonly directory: string;
  readonly places: SystemPlaces;
  readonly lines: string[] = [];
  driver!: SystemDriver;
  system: ObservedSystem | undefined;
  readonly #waiting = new Map<number, (outcome: SystemOutcome) => void>();
  #token = 0;
  #isGone = false;

  private constructor(directory: string) {
    this.directory = directory;
    this.places = {
      directory: join(directory, 'data/rollout'),
      current: join(directory, 'current'),
      booted: join(directory, 'booted'),
      profiles: join(directory, 'profiles'),
      gcroots: join(directory, 'gcroots'),
      boot: join(directory, 'boot'),
      efiVariables: join(directory, 'efivars'),
      systemd: directory,
      path: `${join(directory, 'bin')}:/usr/bin:/bin`,
    };
  }

  static async create(): Promise<TestNixos> {
    const host = new TestNixos(await realpath(await mkdtemp(join(tmpdir(), 'n3x-nixos-'))));
    for (const name of ['bin', 'units', 'states', 'properties', 'misdeeds', 'profiles', 'gcroots', 'store']) {
      await mkdir(join(host.directory, name));
    }
    for (const [name, text] of Object.entries(PROGRAMS)) await host.#program(join(host.directory, 'bin', name), text);
    await host.write('states/sshd.service', 'active\n');
    await host.write('states/old.service', 'failed\n');
    for (const name of ['old', 'new']) await host.addSystem(name);
    for (const link of ['current', 'booted', 'profiles/system']) await host.link(link, 'old');
    await host.restart();
    return host;
  }

  /** Adds a system. One with another `kernel` needs a reboot. */
  async addSystem(name: string, kernel = 'k1'): Promise<string> {
    const path = this.path(name);
    await mkdir(join(path, 'bin'), { recursive: true });
    await mkdir(join(path, 'etc/systemd/system'), { recursive: true });
    await writeFile(join(path, 'nixos-version'), '26.11');
    await writeFile(join(path, 'kernel-params'), kernel);
    await writeFile(join(path, 'closure'), `${path}\n/nix/store/${'1'.repeat(32)}-nginx-1.${name.length}\n`);
    await writeFile(
      join(path, 'etc/systemd/system/n3x-rollout-boot.service'),
      `ExecStart=sh ${this.places.directory}/change\n`,
    );
    await this.#program(join(path, 'bin/switch-to-configuration'), SWITCHER);
    await this.#program(join(path, 'activate'), `echo 'activate ${name}' >>"$D/calls"; ln -sfn '${path}' "$D/current"`);
    return path;
  }

  /** Store path of a system. */
  path(name: string): string {
    return join(this.directory, 'store', storeName(name));
  }

  /** Flake reference that builds a system. */
  flake(name: string): string {
    return `test:${storeName(name)}`;
  }

  /** Makes a system run this shell code before it is activated (`$1` is `test`) or installed (`boot`). */
  async misbehave(name: string, code: string): Promise<void> {
    await this.write(`misdeeds/${storeName(name)}`, code);
  }

  /** Shortens the pauses between attempts. */
  async hurry(): Promise<void> {
    await this.#program(
      join(this.directory, 'bin/sleep'),
      'case $1 in ? | [1-3]?) set 0.1 ;; esac; exec /bin/sleep "$1"',
    );
  }

  /** Waits until something was done to the host, or the host is gone. */
  async called(call: string): Promise<void> {
    while (!this.#isGone && !(await this.calls()).includes(call))
      await new Promise((resolve) => setTimeout(resolve, 50));
  }

  async write(path: string, text: string): Promise<void> {
    await writeFile(join(this.directory, path), text);
  }

  async read(path: string): Promise<string> {
    return readFile(join(this.directory, path), 'utf8');
  }

  /** Points a link of the host at a system. */
  async link(link: string, name: string): Promise<void> {
    await rm(join(this.directory, link), { force: true });
    await symlink(this.path(name), join(this.directory, link));
  }

  /** What was done to the host, in order. */
  async calls(): Promise<string[]> {
    const text = await readFile(join(this.directory, 'calls'), 'utf8').catch(() => '');
    const name = new RegExp(storeName(''), 'g');
    return text
      .split('\n')
      .filter((line) => line !== '')
      .map((line) => line.replace(name, ''));
  }

  /** Another n3xd on the same host. */
  async restart(): Promise<void> {
    await this.driver?.close();
    const options: SystemDriverOptions = {
      places: this.places,
      hostName: () => 'n1',
      nix: () => ({ binary: 'nix', extraConfig: '', buildTimeoutMs: 60_000 }),
      journal: { log: (level, event, fields) => void this.lines.push(`${level} ${event} ${JSON.stringify(fields)}`) },
      onDone: (token, outcome) => this.#waiting.get(token)?.(outcome),
      onObserved: (system) => {
        this.system = system;
      },
    };
    this.driver = await SystemDriver.create(options, async () => true);
    await this.driver.start();
  }

  /** The host has restarted: n3xd finds the record of an earlier boot. */
  async reboot(name: string): Promise<void> {
    await this.driver.close();
    await this.#endProcesses();
    await rm(join(this.directory, 'oneshot'), { force: true });
    const change = join(this.places.directory, 'change');
    for (const [file, pattern] of [
      ['change.json', /"since":"[^"]*"/],
      ['change.sh', /^since='.*'$/m],
    ] as const) {
      const text = await readFile(join(change, file), 'utf8');
      await writeFile(
        join(change, file),
        text.replace(pattern, (found) => found.replace(/[0-9a-f]{8}-/, '00000000-')),
      );
    }
    await this.link('current', name);
    await this.link('booted', name);
    await this.restart();
  }

  /** Performs an action, and resolves with its outcome. */
  perform(action: SystemAction): Promise<SystemOutcome> {
    this.#token += 1;
    const token = this.#token;
    return new Promise((resolve) => {
      this.#waiting.set(token, resolve);
      this.driver.perform(token, action);
    });
  }

  /** The change from `old` to another system. */
  change(name = 'new', more: Partial<SystemChange> = {}): SystemChange {
    const change = {
      from: this.path('old'),
      to: this.path(name),
      way: 'live',
      checks: [],
      timeoutSeconds: 60,
    } as const;
    return { token: 7, createdIndex: 5, ...change, ...more };
  }

  /** Ends everything that was started here. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isGone = true;
    await this.driver.close();
    await this.#endProcesses();
    await rm(this.directory, { recursive: true, force: true });
  }

  async #endProcesses(): Promise<void> {
    // A unit's process group is not enough: `timeout` makes its own, and a unit may start another one meanwhile.
    for (let left = findMarked('N3X_TEST_HOST', this.directory); left.length > 0;) {
      // A script must not go on because its `sleep` has ended first.
      for (const found of left) signal(found, 'SIGSTOP');
      for (const found of left) signal(found, 'SIGKILL');
      left = await waitForMarked('N3X_TEST_HOST', this.directory, 100);
    }
    for (const unit of await readdir(join(this.directory, 'units'))) await rm(join(this.directory, 'units', unit));
  }

  async #program(path: string, text: string): Promise<void> {
    await writeFile(path, `#!/bin/sh\nD='${this.directory}'\n${COMMON}\n${text}\n`);
    await chmod(path, 0o755);
  }
}
