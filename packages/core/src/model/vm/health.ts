/** Probes that check a guest, and what happens when its process ends. */
import { z } from 'zod';
import { argvSchema } from '../argv.ts';
import { HEALTH_DEFAULTS, RESTART_DEFAULTS } from './health-defaults.ts';

const portSchema = z.int().min(1).max(65_535);

/** A probe. The same kinds serve for readiness (has the guest booted?) and health (does it still work?). */
export const probeSchema = z.discriminatedUnion('type', [
  /** Succeeds while the hypervisor's process runs. */
  z.strictObject({ type: z.literal('process') }),
  /**
   * A console line matches this regular expression. A printed line stays true for ever, so this cannot be a health
   * probe.
   */
  z.strictObject({ type: z.literal('console'), pattern: z.string().min(1).max(256) }),
  /** The guest's systemd has sent READY=1 to its runner's unit (sd_notify(3)), and no STOPPING=1 since. */
  z.strictObject({ type: z.literal('notify') }),
  /** qemu-guest-agent in the guest answers. */
  z.strictObject({ type: z.literal('agent') }),
  /** A TCP connection opens and stays open. `port` is the guest's: forwarded, or at its address on a tap or bridge. */
  z.strictObject({ type: z.literal('tcp'), port: portSchema }),
  /** `GET path` answers 200 to 399. `port` as for `tcp`. */
  z.strictObject({
    type: z.literal('http'),
    port: portSchema,
    path: z
      .string()
      .regex(/^\/\S*$/)
      .max(255)
      .default('/'),
  }),
  /**
   * A program that the host runs with the rights of the VM's runner. Exit code 0 means success. No shell is involved.
   */
  z.strictObject({
    type: z.literal('command'),
    argv: argvSchema,
  }),
]);
/** A probe of a guest. */
export type Probe = z.infer<typeof probeSchema>;

/** A guest without its own probe counts as booted when its console prints a getty prompt or n3x's marker. */
export const DEFAULT_READINESS: Probe = { type: 'console', pattern: '(^|\\s)login: |n3x-guest-ready' };

/** How a booted guest is checked. */
export const healthSchema = z
  .strictObject({
    /** The probe. Default: the readiness probe, if its answer can change. */
    probe: probeSchema.optional(),
    /** Seconds between two probes. */
    intervalSeconds: z.int().min(1).max(3600).default(HEALTH_DEFAULTS.intervalSeconds),
    /** Seconds after which an unanswered probe fails. Applies to readiness too. */
    timeoutSeconds: z.int().min(1).max(300).default(HEALTH_DEFAULTS.timeoutSeconds),
    /** Consecutive failures that make the guest unhealthy. */
    failures: z.int().min(1).max(100).default(HEALTH_DEFAULTS.failures),
    /** Consecutive successes that make it healthy again. */
    successes: z.int().min(1).max(100).default(HEALTH_DEFAULTS.successes),
  })
  .superRefine((health, context) => {
    if (health.probe?.type !== 'console') return;
    const message =
      'a console line shows that a guest has booted, not that it is still healthy: use another kind of probe';
    context.addIssue({ code: 'custom', path: ['probe'], message });
  });
/** How a booted guest is checked. */
export type Health = z.infer<typeof healthSchema>;

/** Whether a VM is restarted after its process ends. */
export const restartPolicySchema = z.enum(['always', 'on-failure', 'never']);

/** What happens when a VM's process ends unexpectedly. */
export const restartSchema = z
  .strictObject({
    /**
     * `on-failure`: restart unless the exit code was 0. A VM lost with its host's power or lease is restarted in any
     * case.
     */
    policy: restartPolicySchema.default(RESTART_DEFAULTS.policy),
    /** After this many restarts within the window, n3x gives up at the next exit until a user starts the VM. */
    maxRestarts: z.int().min(1).max(64).default(RESTART_DEFAULTS.maxRestarts),
    /** Length of the window in seconds. */
    windowSeconds: z.int().min(10).max(86_400).default(RESTART_DEFAULTS.windowSeconds),
    /** Restart a guest that has been unhealthy for this many seconds. Absent: never. */
    unhealthySeconds: z.int().min(1).max(86_400).optional(),
  })
  .superRefine((restart, context) => {
    if (restart.policy !== 'never' || restart.unhealthySeconds === undefined) return;
    const message = 'has no effect with the policy never: use always or on-failure, or leave it out';
    context.addIssue({ code: 'custom', path: ['unhealthySeconds'], message });
  });
/** What happens when a VM's process ends unexpectedly. */
export type Restart = z.infer<typeof restartSchema>;

/** Reason of the status of a VM that was ended because its host had lost its lease. */
export const LEASE_LOST = 'LeaseLost';

/** Why n3x no longer starts a VM that should run. Holds until a user starts, restarts or changes the VM. */
export const haltSchema = z.strictObject({
  phase: z.enum(['failed', 'stopped']),
  reason: z.string().max(64),
  message: z.string().max(1024),
  /** Generation and `restarts` of the VM at that time. A later request ends the halt. */
  generation: z.int(),
  restarts: z.int(),
});
/** Why n3x no longer starts a VM that should run. */
export type Halt = z.infer<typeof haltSchema>;
