/** Situations: what is the case with a VM, a host or the cluster, what n3x does next, and what a user can do. */
import { z } from 'zod';

/**
 * What a user can do. `target` is a VM, except where a host is named here.
 *
 * - `failover`: continue from the replica now, within the VM's limit for lost data.
 * - `acceptLoss`: the same, beyond that limit.
 * - `restore`: choose a backup.
 * - `buildLog`, `consoleLog`, `explain`: read more.
 * - `switchOn`: switch a host on.
 * - `evacuate`: give up waiting for a host.
 * - `runAlone`: let the VMs of a host run without a quorum.
 */
export const remedySchema = z.object({
  name: z.enum([
    'failover',
    'acceptLoss',
    'restore',
    'buildLog',
    'consoleLog',
    'explain',
    'switchOn',
    'evacuate',
    'runAlone',
  ]),
  target: z.string(),
  /** For a failover to a replica: the time of its data, in ms since 1970. */
  copyAtMs: z.number().optional(),
});
export type Remedy = z.infer<typeof remedySchema>;

export const situationSchema = z.object({
  kind: z.enum(['cluster', 'host', 'vm']),
  name: z.string(),
  /** A stable word for programs, such as `HostDown`. Later releases may have more. */
  code: z.string(),
  severity: z.enum(['info', 'warning', 'error']),
  /** What is the case, as a sentence without its full stop. A host and its VMs have the same. */
  fact: z.string(),
  /** Since when, in ms since 1970. */
  sinceMs: z.number().optional(),
  /** What comes next, unless another fault or a user intervenes. */
  next: z
    .object({
      /** A sentence without its times and its full stop. */
      message: z.string(),
      /** Time in ms from this answer until n3x acts. Absent if it waits for something else than time. */
      inMs: z.number().optional(),
      /** The host that will get the VM. */
      host: z.string().optional(),
      /** The time of the replica that the VM will start from, in ms since 1970. */
      copyAtMs: z.number().optional(),
    })
    .optional(),
  /** The cause, or advice that is no action of n3x. */
  detail: z.string().optional(),
  actions: z.array(remedySchema),
});
export type Situation = z.infer<typeof situationSchema>;
