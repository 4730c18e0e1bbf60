/**
 * Runs a system's `system.preSwitchChecks` before a reboot into it. A live switch runs them itself, but a reboot does
 * not. `switch-to-configuration check` cannot be used: it also fails on switch inhibitors, the changes that NixOS
 * refuses to make live, which are the reason for the reboot. So n3x calls the script of the checks directly, with the
 * action `boot`.
 */
import { randomUUID } from 'node:crypto';
import type { Exec } from '../../base/exec.ts';
import { DriverFailure } from '../../base/failure.ts';
import type { BuildLog } from '../../nix/build-log.ts';
import { type SystemPlaces, switcherOf, textOf } from './places.ts';

const LIMIT_SECONDS = 600;
/** Number of lines from the end of the checks' output that a message includes. */
const MESSAGE_LINES = 3;

/**
 * Returns the command of a system's checks, as named in the wrapper script of its switch-to-configuration. Empty when
 * it has none.
 */
export async function preSwitchCheckOf(system: string): Promise<string[]> {
  const [, command = ''] = /PRE_SWITCH_CHECK['"= ]+([^'"\n]+)/.exec((await textOf(switcherOf(system))) ?? '') ?? [];
  return command.split(/\s+/).filter((word) => word !== '');
}

/**
 * Runs the checks of a system that the host is to reboot into. If they fail, it rejects with a `DriverFailure` that is
 * not retriable.
 */
export async function mustPassPreSwitchChecks(
  { places, exec }: { readonly places: SystemPlaces; readonly exec: Exec },
  system: string,
  { log, signal }: { readonly log: Pick<BuildLog, 'write'>; readonly signal: AbortSignal },
): Promise<void> {
  const check = await preSwitchCheckOf(system);
  if (check.length === 0) return;
  log.write(`$ ${check.join(' ')} ${system} boot\n`);
  // As a service: the checks expect a root without the limits of n3xd's unit.
  const service = [
    ...['--quiet', '--collect', '--no-ask-password', '--wait', '--pipe', `--unit=n3x-rollout-check-${randomUUID()}`],
    ...[`--property=RuntimeMaxSec=${LIMIT_SECONDS}`, `--setenv=PATH=${places.path}`, '--setenv=NIXOS_ACTION=boot'],
  ];
  const result = await exec(['systemd-run', ...service, ...check, system, 'boot'], {
    timeoutMs: LIMIT_SECONDS * 1000,
    signal,
    onOutput: (chunk) => log.write(chunk),
  });
  signal.throwIfAborted();
  if (result.code === 0) return;
  const outputLines = `${result.stdout}\n${result.stderr}`.split('\n').filter((line) => line.trim() !== '');
  const why = result.timedOut
    ? `not finished after ${LIMIT_SECONDS} s`
    : (result.spawnError ?? outputLines.slice(-MESSAGE_LINES).join(' | '));
  const message = `the pre-switch checks of the new system failed (system.preSwitchChecks)${why === '' ? '' : `: ${why}`}`;
  throw new DriverFailure('Unsupported', message, false);
}
