/** Turns the flags of `rollout plan` and `rollout start` into an API request. */
import type { RouteBodyInput } from '@n3x/core/api/routes';
import { withoutSecrets } from '@n3x/core/base/url-secrets';
import type { FollowSettings } from '@n3x/core/model/follow/follow';
import type { RolloutCheck } from '@n3x/core/model/rollout/rollout';
import { UsageError } from '../errors/usage-error.ts';
import { OFFLINE_MODES, parseChoice } from './choices.ts';
import { parseSeconds } from './duration.ts';
import type { PathBase } from './flake-reference.ts';
import { parseLabels } from './labels.ts';
import { absoluteFlake } from './local-input.ts';
import { parseWholeNumber } from './number.ts';
import { parseWords } from './probe.ts';

type Request = RouteBodyInput<'createRollout'>;

/** Flags that select the hosts to update, and set how cautiously. A follow has them too. */
export interface RolloutRuleFlags {
  readonly select?: readonly string[];
  readonly canary?: string;
  readonly maxUnavailable?: string;
  readonly soak?: string;
  readonly hostTimeout?: string;
  readonly health?: readonly string[];
  /** How long VMs may take to leave a host that reboots. */
  readonly drain?: string;
  /** Whether to skip unreachable hosts or wait for them. */
  readonly offline?: string;
  /** A host is updated only while it holds a slot of this lock. */
  readonly lock?: string;
  readonly lockSlots?: string;
}

/** Flags that describe a rollout, as written. */
export interface RolloutFlags extends RolloutRuleFlags {
  readonly flake?: string;
  readonly name?: string;
  /** Also switch hosts to a system that they have rolled back from before. */
  readonly retry?: true;
  readonly rebootOnly?: true;
  /** Try the new system on each host, then roll back. */
  readonly testOnly?: true;
}

/** Maximum number of hosts of one rollout, as the API has it. */
const HOSTS_MAX = 1024;
/** Maximum number of slots of a lock, as the API has it. */
const LOCK_SLOTS_MAX = 128;

/** How a health check of a host is written. */
const CHECK_FORMS = 'unit:NAME, http://HOST[:PORT]/PATH, command:PROGRAM [ARGUMENT...]';

/** Reads a number of hosts, or a percentage of them. Throws `UsageError`. */
function parseCountOrPercent(flag: string, text: string): number | string {
  if (/^(?:[1-9]\d?|100)%$/.test(text)) return text;
  if (/^[1-9]\d{0,3}$/.test(text) && Number(text) <= HOSTS_MAX) return Number(text);
  throw new UsageError(`${flag}: "${text}" is not a number of hosts from 1 to ${HOSTS_MAX}, or a share like 25%`);
}

/** Reads a health check of a host. Throws `UsageError`. */
export function parseCheck(flag: string, text: string): RolloutCheck {
  const [, type, rest = ''] = /^(unit|command):(.*)$/s.exec(text) ?? [];
  if (type === 'unit') {
    if (/^[A-Za-z0-9:_.@\\-]{1,255}$/.test(rest)) return { type, unit: rest };
    throw new UsageError(`${flag}: "${rest}" is not the name of a systemd unit, for example nginx.service`);
  }
  if (type === 'command' && rest.trim() !== '') return { type, argv: parseWords(flag, rest.trim()) };
  if (/^https?:\/\/\S+$/.test(text) && URL.canParse(text)) return { type: 'http', url: text };
  throw new UsageError(`${flag}: "${withoutSecrets(text)}" is not one of ${CHECK_FORMS}`);
}

/**
 * Reads the flake with the configurations of the hosts. Each host fetches it, so a directory of this machine is refused.
 * Written as a URL, a path means a directory that every host has. Throws `UsageError`.
 */
export function parseHostsFlake(flag: string, text: string, base: PathBase): string {
  if (text.includes('#')) {
    throw new UsageError(`${flag}: name only the flake, without "#": each host takes nixosConfigurations.<its name>`);
  }
  if (/^(?:path|git\+file):(?:\/\/)?\//.test(text)) return text;
  const ref = absoluteFlake(flag, text, base);
  if (!/^(?:path|git\+file):/.test(ref)) return ref;
  // Hosts build as root, for whom Git refuses the repositories of other users.
  const asPath = ref.replace(/^git\+file:\/\//, 'path:');
  const gitAlternative = asPath === ref ? '' : `, or --flake ${ref} if the repository belongs to root`;
  throw new UsageError(
    `${flag}: ${text} is a directory on this machine, and each host has to fetch the flake itself`,
    `push it, and name for example github:me/infra. If every host has it at the same path: --flake ${asPath}${gitAlternative}`,
  );
}

/** The request for a rollout over the named hosts. Throws `UsageError` that names the flag. */
export function rolloutRequest(hosts: readonly string[], flags: RolloutFlags, base: PathBase): Request {
  const { flake, name, lock, lockSlots } = flags;
  if (flake === undefined && flags.rebootOnly !== true) {
    throw new UsageError(
      'name the flake with the configurations of the hosts: --flake REF',
      'for example: n3xctl rollout plan --flake github:me/infra',
    );
  }
  if (lock === undefined && lockSlots !== undefined) {
    throw new UsageError('--lock-slots: name the lock as well, with --lock');
  }
  return {
    action: flags.rebootOnly === true ? 'reboot' : flags.testOnly === true ? 'test' : 'switch',
    ...(flake === undefined ? {} : { flake: parseHostsFlake('--flake', flake, base) }),
    ...(name === undefined ? {} : { name }),
    ...(hosts.length === 0 ? {} : { hosts: [...hosts] }),
    ...(flags.retry === undefined ? {} : { retry: true }),
    ...rolloutRules(flags),
  };
}

/** The options of a rollout that these flags name. Throws `UsageError` that names the flag. */
export function rolloutRules(flags: RolloutRuleFlags): FollowSettings['rollout'] {
  const { select, canary, maxUnavailable, soak, hostTimeout, health, drain, offline, lock, lockSlots } = flags;
  return {
    ...(select === undefined ? {} : { select: parseLabels('--select', select) }),
    ...(canary === undefined ? {} : { canary: parseWholeNumber('--canary', canary, 0, HOSTS_MAX) }),
    ...(maxUnavailable === undefined
      ? {}
      : { maxUnavailable: parseCountOrPercent('--max-unavailable', maxUnavailable) }),
    ...(soak === undefined ? {} : { soakSeconds: parseSeconds('--soak', soak, ['0s', '7d']) }),
    ...(hostTimeout === undefined
      ? {}
      : { timeoutSeconds: parseSeconds('--host-timeout', hostTimeout, ['30s', '1d']) }),
    ...(health === undefined ? {} : { checks: health.map((text) => parseCheck('--health', text)) }),
    ...(drain === undefined ? {} : { drainSeconds: parseSeconds('--drain', drain, ['0s', '7d']) }),
    ...(offline === undefined ? {} : { offline: parseChoice('--offline', offline, OFFLINE_MODES) }),
    ...(lock === undefined ? {} : { lock }),
    ...(lockSlots === undefined ? {} : { lockSlots: parseWholeNumber('--lock-slots', lockSlots, 1, LOCK_SLOTS_MAX) }),
  };
}
