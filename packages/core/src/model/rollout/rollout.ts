/**
 * Rollouts. A rollout takes hosts to new NixOS configurations, a few at a time. Its record has what the user asked for;
 * each of its hosts has a separate record (`rollout-host.ts`).
 */
import { z } from 'zod';
import { argvSchema } from '../argv.ts';
import { lockSlotsSchema } from '../lock/lock.ts';
import { flakeRefSchema, isLocalFlake, nameSchema } from '../names.ts';

/** Maximum number of hosts of one rollout. */
export const ROLLOUT_HOSTS_MAX = 1024;
/** Maximum number of rollouts that are stored. The oldest finished one is dropped for a new one. */
export const ROLLOUTS_MAX = 32;
/** Maximum number of health checks of one rollout. */
export const ROLLOUT_CHECKS_MAX = 32;

/** A check that a host must pass on its new system. */
export const rolloutCheckSchema = z.discriminatedUnion('type', [
  /** The systemd unit is active. */
  z.strictObject({
    type: z.literal('unit'),
    unit: z
      .string()
      .max(255)
      .regex(/^[A-Za-z0-9:_.@\\-]+$/, 'a unit name has only letters, digits and : _ . @ \\ -'),
  }),
  /** `GET url` from the host answers 200 to 399. */
  z.strictObject({
    type: z.literal('http'),
    url: z
      .string()
      .max(1024)
      .regex(/^https?:\/\/[^\s]+$/, 'a URL starts with http:// or https:// and has no spaces'),
  }),
  /** The program ends with exit code 0. No shell is involved. */
  z.strictObject({
    type: z.literal('command'),
    argv: argvSchema,
  }),
]);
/** A check that a host must pass on its new system. */
export type RolloutCheck = z.infer<typeof rolloutCheckSchema>;

/** A number of hosts, or a share of the rollout's hosts like `25%`. */
export const hostShareSchema = z.union([
  z.int().min(1).max(ROLLOUT_HOSTS_MAX),
  z.string().regex(/^(?:[1-9]\d?|100)%$/, 'a share is 1% to 100%'),
]);
/** A number of hosts, or a share of the rollout's hosts like `25%`. */
export type HostShare = z.infer<typeof hostShareSchema>;

/** What a rollout does, and how carefully. */
export const rolloutSpecSchema = z.strictObject({
  /**
   * The flake with the configurations. Each host takes `nixosConfigurations.<its name>`, or else the configuration of
   * its class. Absent for `reboot`.
   */
  flake: flakeRefSchema.optional(),
  /**
   * `switch`: to the new configuration. `test`: try it, then go back. `reboot`: restart hosts into the system that is
   * already their boot default.
   */
  action: z.enum(['switch', 'test', 'reboot']),
  /** This many hosts go first. The others follow when these have stayed healthy for the soak time. */
  canary: z.int().min(0).max(ROLLOUT_HOSTS_MAX),
  /** Maximum number of hosts that the rollout takes out of service at the same time. */
  maxUnavailable: hostShareSchema,
  /** Time that an updated host must stay healthy before it counts as available, in seconds. */
  soakSeconds: z.int().min(0).max(604_800),
  /** Time for activation and checks on one host, in seconds. After that the host rolls back automatically. */
  timeoutSeconds: z.int().min(30).max(86_400),
  /** Checks in addition to the built-in checks. */
  checks: z.array(rolloutCheckSchema).max(ROLLOUT_CHECKS_MAX),
  /**
   * Longest time to move VMs off a host that has to reboot, in seconds; 0 leaves them there. VMs that cannot move are
   * stopped, and start again with the host.
   */
  drainSeconds: z.int().min(0).max(604_800),
  /** `skip`: the rollout ends without updating unreachable hosts. `wait`: it continues until they are back. */
  offline: z.enum(['skip', 'wait']),
  /** Also switches hosts to a system that they have rolled back from before. */
  retry: z.literal(true).optional(),
  /**
   * The name of a lock. Each host holds a slot of it while it is out of service, and begins only when a slot is free.
   */
  lock: nameSchema.optional(),
  /** Number of slots of the lock. Default: 1 for a free lock, the current number for one in use. */
  lockSlots: lockSlotsSchema.optional(),
});
/** What a rollout does, and how carefully. */
export type RolloutSpec = z.infer<typeof rolloutSpecSchema>;

/**
 * `planned`: hosts build, and nothing switches until a user starts it. `stopping`: aborted; hosts that are switching
 * finish. `returning`: aborted; all its hosts go back to their previous system.
 */
export const rolloutStateSchema = z.enum(['planned', 'running', 'paused', 'stopping', 'returning', 'done', 'aborted']);
export type RolloutState = z.infer<typeof rolloutStateSchema>;

export const rolloutSchema = z.strictObject({
  kind: z.literal('rollout'),
  name: nameSchema,
  /** Raft index at which it was created. Distinguishes it from earlier rollouts with the same name. */
  createdIndex: z.int().min(1),
  modifiedIndex: z.int(),
  createdAtMs: z.number(),
  spec: rolloutSpecSchema,
  /**
   * The flake with its revision, as the first host has found it. All hosts build this one. Absent until then, and for a
   * flake in a directory of each host.
   */
  locked: flakeRefSchema.optional(),
  state: rolloutStateSchema,
  /** Why it has this state, in one line. */
  message: z.string().max(1024),
  /** Ids of its hosts, ascending. */
  hosts: z.array(z.int().min(1)).min(1).max(ROLLOUT_HOSTS_MAX),
  /** Ids of hosts that failed or were silent when a user resumed it. Only other hosts pause it again. */
  accepted: z.array(z.int().min(1)).max(ROLLOUT_HOSTS_MAX),
  /**
   * The command format when the rollout started. Once the cluster has a later format, the n3xd of the previous systems
   * may no longer work.
   */
  commandFormat: z.int().min(1),
  /** Wall clock at its end. */
  finishedAtMs: z.number().optional(),
});
export type Rollout = z.infer<typeof rolloutSchema>;

/** Whether a rollout is over. */
export function isFinished({ state }: Pick<Rollout, 'state'>): boolean {
  return state === 'done' || state === 'aborted';
}

/** Whether the rollout may let further hosts switch, to the new system or back. */
export function isProceeding({ state }: Pick<Rollout, 'state'>): boolean {
  return state === 'running' || state === 'returning';
}

/** Converts a number or percentage of hosts into a number, out of `total`. It is at least one. */
export function shareOf(share: HostShare, total: number): number {
  if (typeof share === 'number') return share;
  return Math.max(1, Math.floor((total * Number.parseInt(share, 10)) / 100));
}

/** Whether the hosts have to wait until the revision of the flake is known. */
export function needsRevision({ spec, locked }: Pick<Rollout, 'spec' | 'locked'>): boolean {
  return locked === undefined && spec.flake !== undefined && !isLocalFlake(spec.flake);
}
