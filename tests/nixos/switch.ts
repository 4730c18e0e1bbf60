/**
 * `switch-to-configuration ACTION` for the system in $TOPLEVEL, while the lock is held. Steps, output and exit codes are
 * as on NixOS.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync, realpathSync } from 'node:fs';
import { install } from './boot-loader.ts';
import { connect, users } from './bus.ts';
import { collectMounts } from './fstab.ts';
import type { BuildSettings } from './settings.ts';
import { activeUnits, isActive, runJobs, tell } from './systemd.ts';
import { UnitChanges } from './unit-changes.ts';
import { flag, isThere, readUnit } from './unit-file.ts';

const CURRENT = '/run/current-system';
/** Longest time to wait for units to settle after the last job, and the pause between two looks, in ms. */
const SETTLE_MS = 90_000;
const LOOK_MS = 250;
/** The real program ends some fatal errors with whatever errno was last. This one looks like the code for failed units. */
const EINTR = 4;

const [action = ''] = process.argv.slice(2);
const system = process.env['TOPLEVEL'] ?? '';
const settings = JSON.parse(text(`${system}/lab.json`)) as BuildSettings;
process.env['NIXOS_ACTION'] = action;

function text(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    // Older systems lack some files.
    return '';
  }
}

function say(line: string): void {
  process.stderr.write(`${line}\n`);
}

function sayUnits(what: string, units: Iterable<string>): void {
  const names = [...units].sort();
  if (names.length > 0) say(`${what} the following units: ${names.join(', ')}`);
}

function run(program: string, ...args: string[]): number {
  return spawnSync(program, args, { stdio: ['ignore', 'inherit', 'inherit'] }).status ?? 1;
}

/** Names of inhibitors that both systems have with different values. */
function inhibitors(): string[] {
  const of = (path: string): Record<string, string> => JSON.parse(text(`${path}/switch-inhibitors`) || '{}');
  const running = of(CURRENT);
  const next = of(system);
  return Object.keys(next).filter((key) => key in running && running[key] !== next[key]);
}

function preSwitchChecks(): void {
  const found = action === 'boot' || action === 'dry-activate' ? [] : inhibitors();
  for (const key of found) say(`The switch inhibitor ${key} has changed.`);
  if (found.length > 0) say("Run 'nixos-rebuild boot' and reboot, or set NIXOS_NO_CHECK=1 to switch anyway.");
  const isRefused = run(process.env['PRE_SWITCH_CHECK'] ?? '', system, action) !== 0;
  if (found.length === 0 && !isRefused) return;
  say('Pre-switch checks failed');
  process.exit(1);
}

/** Waits until no unit has changed for a moment. */
function settle(): ReturnType<typeof activeUnits> {
  let last = activeUnits();
  for (const end = Date.now() + SETTLE_MS; Date.now() < end;) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, LOOK_MS);
    const now = activeUnits();
    if (JSON.stringify([...now]) === JSON.stringify([...last])) return now;
    last = now;
  }
  return last;
}

if (process.env['NIXOS_NO_CHECK'] !== '1') preSwitchChecks();
if (action === 'check') process.exit(0);
if (action === 'switch' || action === 'boot') {
  try {
    install(system);
  } catch (error) {
    say(`${error instanceof Error ? error.message : error}\nFailed to install bootloader`);
    process.exit(1);
  }
}
if (process.env['NIXOS_NO_SYNC'] !== '1') run('sync', '--file-system', '/nix/store');
if (action === 'boot') process.exit(0);
if (text(`${CURRENT}/init-interface-version`) !== text(`${system}/init-interface-version`)) {
  say("Warning: the new NixOS configuration has an 'init' that does not fit the running one. Reboot to use it.");
  process.exit(100);
}

const isDry = action === 'dry-activate';
const stillConnected = connect();
const previous = realpathSync(CURRENT);
const before = activeUnits();
const changes = new UnitChanges(isDry);
changes.collect(system, before);
collectMounts(changes, text('/etc/fstab'), text(`${system}/etc/fstab`));
const { stop, skip, quiet, start, restart, reload } = changes;
const shown = (units: Iterable<string>): string[] => [...units].filter((unit) => !quiet.has(unit));
const isOtherSystemd =
  realpathSync(`${CURRENT}/systemd`) !== realpathSync(`${system}/systemd`) ||
  text('/etc/systemd/system.conf') !== text(`${system}/etc/systemd/system.conf`);

if (isDry) {
  sayUnits('would stop', shown(stop));
  if (skip.size > 0) say(`would NOT stop the following changed units: ${[...skip].sort().join(', ')}`);
  say('would activate the configuration...');
  run(`${system}/dry-activate`);
  if (isOtherSystemd) say('would restart systemd');
  sayUnits('would reload', reload.units);
  sayUnits('would restart', restart.units);
  sayUnits('would start', shown(start.units));
  process.exit(0);
}

let code = 0;
function jobs(job: 'start' | 'restart' | 'reload', units: Iterable<string>): void {
  const failures = runJobs(job, units);
  stillConnected();
  for (const failure of failures) {
    say(failure);
    code = 4;
  }
}

function switchUsers(): void {
  const all = users();
  if (all === undefined) {
    say('Unable to list users with logind: the name is not activatable');
    process.exit(EINTR);
  }
  for (const { uid, name } of all) {
    say(`reloading user units for ${name}...`);
    const env = { PATH: '/usr/bin', XDG_RUNTIME_DIR: `/run/user/${uid}`, TOPLEVEL: system, OLD_TOPLEVEL: previous };
    const program = ['--no-warnings', `${import.meta.dirname}/user-switch.ts`];
    if (spawnSync(process.execPath, program, { uid, env, stdio: 'inherit' }).status === 0) continue;
    say(`warning: user activation for ${name} failed`);
    code = 4;
  }
}

sayUnits('stopping', shown(stop));
const unstopped = runJobs('stop', stop);
stillConnected();
if (skip.size > 0) say(`NOT restarting the following changed units: ${[...skip].sort().join(', ')}`);
say('activating the configuration...');
if (run(`${system}/activate`, system) !== 0) {
  say('Failed to run activate script');
  code = 2;
}
if (isOtherSystemd) {
  say('restarting systemd...');
  tell('daemon-reexec');
}
tell('reset-failed');
tell('daemon-reload');
switchUsers();
say('restarting sysinit-reactivation.target');
jobs('restart', ['sysinit-reactivation.target']);

// A unit to reload may have stopped with a unit that it requires.
for (const unit of reload.units) {
  if (isActive(unit)) continue;
  const file = `${system}/etc/systemd/system/${unit}`;
  if (isThere(file) && !flag(readUnit(file), 'Unit', 'RefuseManualStart', false)) start.add(unit);
  reload.delete(unit);
}
sayUnits('reloading', reload.units);
jobs('reload', reload.units);
reload.done();
sayUnits('restarting', restart.units);
jobs('restart', restart.units);
restart.done();
sayUnits('starting', shown(start.units));
jobs('start', start.units);
start.done();
for (const failure of unstopped) {
  say(failure);
  code = 4;
}

const after = settle();
stillConnected();
const failed = [...after]
  .filter(([, { state, subState, exitCode }]) => state === 'failed' || (subState === 'auto-restart' && exitCode !== 0))
  .map(([unit]) => unit)
  .sort();
const started = [...after.keys()].filter(
  (unit) => !before.has(unit) && !failed.includes(unit) && !unit.endsWith('.scope'),
);
if (started.length > 0) say(`the following new units were started: ${started.sort().join(', ')}`);
if (failed.length > 0) {
  say(`warning: the following units failed: ${failed.join(', ')}`);
  run('systemctl', 'status', '--no-pager', '--full', ...failed);
  code = 4;
}
process.exit(settings.exitCode ?? code);
