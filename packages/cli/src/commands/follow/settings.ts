/** Turns the flags of `follow create` and `follow set` into their requests. */
import { resolve } from 'node:path';
import type { RouteBodyInput } from '@n3x/core/api/routes';
import { describeError } from '@n3x/core/base/errors';
import { decodeLoosely } from '@n3x/core/base/text-file';
import { followSettingsSchema } from '@n3x/core/model/follow/follow';
import type { Window } from '@n3x/core/model/follow/window';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseSeconds } from '../../sdk/requests/duration.ts';
import { type RolloutRuleFlags, rolloutRules } from '../../sdk/requests/rollout-request.ts';
import { localZone } from '../../sdk/requests/schedule-request.ts';
import { readSmallFile } from '../../sdk/requests/small-file.ts';
import type { Terminal } from '../../terminal/terminal.ts';
import { parseBranch } from './branch-flag.ts';
import { parseWindow } from './window-flag.ts';

/** The flags of `follow create` and `follow set`, not yet parsed. `tree.ts` describes each. */
export interface FollowFlags extends RolloutRuleFlags {
  readonly flake?: string;
  readonly window?: string;
  readonly timeZone?: string;
  readonly signers?: string;
  readonly key?: string;
  readonly interval?: string;
  readonly stepTimeout?: string;
  readonly rollback?: string;
  readonly take?: boolean;
  readonly hosts?: boolean;
}

type Changes = RouteBodyInput<'setFollow'>;

/** The value that turns a setting off. */
const NONE = 'none';

/**
 * Reads the file of `--signers`. It refuses a private key, which must never be sent to the cluster. The cluster
 * validates the lines.
 */
function readSigners(file: string, { cwd, env }: Terminal): string {
  const path = resolve(cwd, file.replace(/^~(?=\/)/, env['HOME'] ?? '~'));
  const hint = 'each line of the file is like "you@example.org ssh-ed25519 AAAA..."';
  let text: string;
  try {
    text = decodeLoosely(readSmallFile(path));
  } catch (error) {
    throw new UsageError(`--signers: cannot read ${path}: ${describeError(error)}`, hint);
  }
  if (/PRIVATE KEY|^PuTTY-User-Key-File/.test(text)) throw new UsageError(`--signers: ${path} is a private key`, hint);
  if (followSettingsSchema.shape.signers.safeParse(text).success) return text;
  throw new UsageError(`--signers: ${path} is ${text === '' ? 'empty' : 'larger than 16 KiB'}`, hint);
}

/**
 * Returns the new maintenance window, in which hosts may reboot and guests may restart: null to remove it, and
 * undefined to leave it unchanged.
 */
function windowOf({ window, timeZone }: FollowFlags, before: Window | undefined): Window | null | undefined {
  const given = window === undefined || window === NONE ? undefined : parseWindow(window);
  if (timeZone === undefined) {
    if (given === undefined) return window === NONE ? null : undefined;
    return { timeZone: before?.timeZone ?? localZone(), ...given };
  }
  // `--time-zone` alone changes the zone of the present window.
  const hours = window === undefined ? before : given;
  if (hours === undefined) throw new UsageError('--time-zone is the zone of a window: name that with --window');
  if ((given?.timeZone ?? timeZone) !== timeZone)
    throw new UsageError(`--window has the zone ${given?.timeZone}, and --time-zone has ${timeZone}: name only one`);
  return { ...hours, timeZone };
}

function rollbackOf(value: string): Changes['rollback'] {
  if (value === 'failed' || value === 'all') return value;
  throw new UsageError(`--rollback: "${value}" is unknown: write failed or all`);
}

/** Returns the values of a repeatable flag. `none` gives an empty list. */
function listOf(flag: string, values: readonly string[]): readonly string[] {
  if (!values.includes(NONE)) return values;
  if (values.length > 1) throw new UsageError(`${flag}: "${NONE}" cannot be combined with other values`);
  return [];
}

function rulesOf({ select, health, ...flags }: FollowFlags): NonNullable<Changes['rollout']> {
  const rules = rolloutRules({
    ...flags,
    ...(select && { select: listOf('--select', select) }),
    ...(health && { health: listOf('--health', health) }),
  });
  return flags.lock === NONE ? { ...rules, lock: null } : rules;
}

/** The settings that the flags name, and no others. `before` is the present window. Throws `UsageError`. */
export function followChanges(flags: FollowFlags, terminal: Terminal, before?: Window): Changes {
  const { flake, signers, key, interval, stepTimeout, take, hosts } = flags;
  const window = windowOf(flags, before);
  const rollout = rulesOf(flags);
  return {
    ...(flake !== undefined && { flake: parseBranch(flake, terminal) }),
    ...(window !== undefined && { window }),
    ...(signers !== undefined && { signers: signers === NONE ? null : readSigners(signers, terminal) }),
    ...(key !== undefined && { key }),
    ...(interval !== undefined && { intervalSeconds: parseSeconds('--interval', interval, ['1s', '1d']) }),
    ...(stepTimeout !== undefined && {
      stepSeconds: parseSeconds('--step-timeout', stepTimeout, ['10s', '1d']),
    }),
    ...(flags.rollback !== undefined && { rollback: rollbackOf(flags.rollback) }),
    ...(take !== undefined && { take }),
    ...(hosts !== undefined && { skipsHosts: !hosts }),
    ...(Object.keys(rollout).length > 0 && { rollout }),
  };
}

/** The request for a new follow. It leaves out the settings that are turned off. Throws `UsageError`. */
export function followRequest(flags: FollowFlags, terminal: Terminal): RouteBodyInput<'createFollow'> {
  const { flake = '', window, signers, take, skipsHosts, rollout, ...others } = followChanges(flags, terminal);
  return {
    ...others,
    flake,
    window: window ?? undefined,
    signers: signers ?? undefined,
    take: take || undefined,
    skipsHosts: skipsHosts || undefined,
    rollout: { ...rollout, lock: rollout?.lock ?? undefined },
  };
}
