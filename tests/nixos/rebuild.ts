/**
 * `nixos-rebuild` in two versions: `ng`, and `classic` as in NixOS 25.11 and older. Real Nix builds and keeps the
 * profile. Real systemd runs the switch in a transient unit.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, readlinkSync, realpathSync, rmSync } from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import type { BuildSettings } from './settings.ts';

const [version, ...args] = process.argv.slice(2);
const isNg = version === 'ng';
const ACTIONS = ['build', 'dry-build', 'dry-run', 'test', 'boot', 'switch', 'dry-activate', 'list-generations'];

function say(text: string): void {
  process.stderr.write(`${text}\n`);
}

/** Ends with the code for wrong arguments. */
function misuse(text: string): never {
  say(isNg ? `nixos-rebuild: error: ${text}` : text);
  process.exit(isNg ? 2 : 1);
}

/** Runs a program; when it fails this one ends as nixos-rebuild does. Gives what it printed. */
function must(program: string, ...rest: string[]): string {
  const { status, stdout } = spawnSync(program, rest, { encoding: 'utf8', stdio: ['inherit', 'pipe', 'inherit'] });
  if (status === 0) return stdout.trim();
  if (!isNg) process.exit(1);
  say(`Command '${[program, ...rest].join(' ')}' returned non-zero exit status ${status ?? 1}.`);
  process.exit(status ?? 1);
}

function parse() {
  const flag = { type: 'boolean' } as const;
  const value = { type: 'string' } as const;
  try {
    return parseArgs({
      args,
      allowPositionals: true,
      options: {
        flake: value,
        'profile-name': { ...value, short: 'p' },
        rollback: flag,
        'install-bootloader': flag,
        verbose: { ...flag, short: 'v' },
        quiet: flag,
        impure: flag,
        refresh: flag,
        'show-trace': flag,
        'accept-flake-config': flag,
        'no-write-lock-file': flag,
        'print-build-logs': { ...flag, short: 'L' },
        ...(isNg
          ? { 'store-path': value, 'no-reexec': flag, diff: flag, json: flag, sudo: flag }
          : { fast: flag, 'no-build-nix': flag }),
      },
    });
  } catch (error) {
    return misuse(error instanceof Error ? error.message : String(error));
  }
}

const { values, positionals } = parse();
const settings = values as { readonly [name: string]: string | boolean | undefined };
const [action] = positionals;
if (action === undefined || !ACTIONS.includes(action) || positionals.length > 1) {
  misuse(`argument {${ACTIONS.join(',')}}: invalid choice: '${positionals.join(' ')}'`);
}
const profileName = String(settings['profile-name'] ?? 'system');
const folder = '/nix/var/nix/profiles';
const profile = profileName === 'system' ? `${folder}/system` : `${folder}/system-profiles/${profileName}`;

/** Builds the host's system; `./result` links to it when `hasLink`. */
function build(hasLink: boolean): string {
  const [flake = '/etc/nixos', name = hostname()] = String(settings['flake'] ?? '/etc/nixos').split('#');
  say('building the system configuration...');
  const attribute = `${flake}#nixosConfigurations."${name || hostname()}".config.system.build.toplevel`;
  const work = hasLink ? '.' : mkdtempSync(join(tmpdir(), 'nixos-rebuild.'));
  const link = join(work, 'result');
  must('nix', '--extra-experimental-features', 'nix-command flakes', 'build', attribute, '--out-link', link);
  const system = realpathSync(link);
  if (!hasLink) rmSync(work, { recursive: true });
  return system;
}

function rollBack(): string {
  if (action === 'switch' || action === 'boot') {
    must('nix-env', '--rollback', '-p', profile);
    return realpathSync(profile);
  }
  const others = must('nix-env', '-p', profile, '--list-generations')
    .split('\n')
    .filter((line) => !line.includes('(current)'));
  const number = others.at(-1)?.trim().split(/\s+/)[0];
  if (number === undefined) misuse('could not find previous generation');
  return realpathSync(`${profile}-${number}-link`);
}

function listGenerations(): void {
  const current = readlinkSync(profile);
  const rows = must('nix-env', '-p', profile, '--list-generations')
    .split('\n')
    .map((line) => {
      const [number = '', date = '', time = ''] = line.trim().split(/\s+/);
      const link = `${profile}-${number}-link`;
      const read = (file: string): string => readFileSync(`${link}/${file}`, 'utf8').trim();
      const kernel = (JSON.parse(read('lab.json')) as BuildSettings).kernel;
      return {
        generation: Number(number),
        date: `${date} ${time}`,
        nixosVersion: read('nixos-version'),
        kernelVersion: kernel,
        configurationRevision: '',
        specialisations: [],
        current: link.endsWith(`/${current}`),
      };
    })
    .reverse();
  if (settings['json'] === true) {
    console.log(JSON.stringify(rows, undefined, 2));
    return;
  }
  console.log('Generation  Build-date           NixOS version  Kernel  Current');
  for (const { generation, date, nixosVersion, kernelVersion, current: isCurrent } of rows) {
    console.log(
      `${String(generation).padEnd(10)}  ${date}  ${nixosVersion.padEnd(13)}  ${kernelVersion}  ${isCurrent}`,
    );
  }
}

if (action === 'list-generations') {
  listGenerations();
  process.exit(0);
}
if (action === 'dry-build' || action === 'dry-run') {
  build(false);
  process.exit(0);
}
const given = settings['store-path'];
const system =
  typeof given === 'string' ? given : settings['rollback'] === true ? rollBack() : build(action === 'build');
if (action !== 'build') {
  if (!existsSync(join(system, 'nixos-version'))) {
    say(`${system} is no NixOS system: it has no file nixos-version`);
    process.exit(1);
  }
  if ((action === 'switch' || action === 'boot') && settings['rollback'] !== true) {
    mkdirSync(dirname(profile), { recursive: true });
    must('nix-env', '-p', profile, '--set', system);
  }
  process.env['NIXOS_INSTALL_BOOTLOADER'] = settings['install-bootloader'] === true ? '1' : '0';
  const kept = ['LOCALE_ARCHIVE', 'NIXOS_INSTALL_BOOTLOADER', 'NIXOS_NO_CHECK'].flatMap((name) => ['-E', name]);
  const options = ['--collect', '--no-ask-password', '--pipe', '--quiet', '--service-type=exec'];
  const unit = '--unit=nixos-rebuild-switch-to-configuration';
  const more = isNg ? [] : ['--same-dir', '--wait'];
  must('systemd-run', ...kept, ...options, ...more, unit, `${system}/bin/switch-to-configuration`, action);
}
if (isNg) {
  process.stderr.write('Done. The new configuration is ');
  console.log(system);
}
