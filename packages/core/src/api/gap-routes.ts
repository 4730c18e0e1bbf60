/** The route that says what each VM has and lacks. `routes.ts` joins it with all others. */
import { z } from 'zod';
import { projectNameSchema, vmNameSchema } from '../model/vm/vm-name.ts';
import { routeTable } from './route.ts';
import { READ } from './route-errors.ts';
import { listSchema, readQuerySchema } from './schemas.ts';

const abilitySchema = z.enum(['updates', 'backups', 'moves', 'failover']);
/** Something that n3x can do for a VM. */
export type Ability = z.infer<typeof abilitySchema>;

const standingSchema = z.object({
  /** `unneeded`: it has nothing that n3x would update or back up. `unknown`: that shows only once it is built, or runs. */
  state: z.enum(['yes', 'partly', 'no', 'unneeded', 'unknown']),
  /** How it has that, or why it needs none, in a few words. Empty if its gaps say all. */
  message: z.string(),
});
/** How far a VM has an ability. */
export type Standing = z.infer<typeof standingSchema>;

const gapSchema = z.object({
  /** A stable word for programs, such as `NoSchedule`. Later releases may have more. */
  code: z.string(),
  /** What it costs the VM, in whole or in part. */
  lacks: z.array(abilitySchema),
  /** The cause, as text to follow "because". */
  message: z.string(),
  /** The lines that close it, and the configuration that they go into. Each replaces an earlier value of its option. */
  nix: z.object({ where: z.string(), lines: z.array(z.string()) }).optional(),
  /** The commands that close it, if no line of Nix does. */
  commands: z.array(z.string()).optional(),
  /** What else the user must do or know, in sentences. A gap without `nix` and `commands` always has it. */
  advice: z.string().optional(),
});
/** One reason why a VM lacks something, with the way out. */
export type Gap = z.infer<typeof gapSchema>;

/** What a VM has and lacks. */
export const vmGapsSchema = z.object({
  name: z.string(),
  updates: standingSchema,
  backups: standingSchema,
  /** Whether a drain of its host would move it. */
  moves: standingSchema,
  /** Whether it would run again by itself if its host died. */
  failover: standingSchema,
  gaps: z.array(gapSchema),
});
/** What a VM has and lacks. */
export type VmGaps = z.infer<typeof vmGapsSchema>;

/** The routes by operation id. */
export const GAP_ROUTES = routeTable('vms', {
  listGaps: {
    method: 'GET',
    path: '/v1/gaps',
    summary: 'Show which VMs have updates, backups, moves and failover, and what closes each gap',
    description:
      '`vm` names one VM or set. The failover is that of the forecast, which a large cluster may take from an earlier state.',
    access: { action: 'read', resource: 'vm', verb: 'list', anywhere: true },
    query: readQuerySchema.extend({ project: projectNameSchema.optional(), vm: vmNameSchema.optional() }),
    answer: { type: 'json', schema: listSchema(vmGapsSchema) },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
});
