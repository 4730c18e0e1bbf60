/** Routes that place VMs and explain placements; `routes.ts` joins them with all others. */
import { z } from 'zod';
import { nameSchema } from '../model/names.ts';
import { decisionMakerSchema } from '../model/placement/decision.ts';
import { strategySchema } from '../model/placement/placement.ts';
import { vmNameSchema } from '../model/vm/vm-name.ts';
import { noteShape } from './note-schemas.ts';
import { vmDataFields } from './replica-schemas.ts';
import { routeTable } from './route.ts';
import { CHANGE, READ } from './route-errors.ts';
import { changeQuerySchema, readQuerySchema, vmChangeResponseSchema, vmCreateRequestSchema } from './schemas.ts';

const nameParams = z.strictObject({ name: vmNameSchema });

/** Whether an explanation describes a choice made now or the last decision. */
export const asOfSchema = z.enum(['now', 'decision']);

/** Where a VM runs or would run, as of `index`. */
export const placementViewSchema = z.object({
  name: z.string(),
  strategy: strategySchema,
  priority: z.int(),
  /** The host that the VM is assigned to. */
  host: z.string().nullable(),
  /** Whether the fields below describe a choice made now, or the last decision as it was seen then. */
  asOf: asOfSchema,
  /** The host chosen now or in that decision; null when none fits or fitted. */
  choice: z.string().nullable(),
  /** VMs that would be preempted. */
  displaces: z.array(z.string()),
  /** One-line summary. For a VM that fits nowhere it says what would make it fit. */
  summary: z.string(),
  /** For `now` all hosts; for `decision` the hosts that were recorded, best first. */
  hosts: z.array(
    z.object({
      host: z.string(),
      /** Whether the VM is assigned to it. */
      here: z.boolean(),
      fits: z.boolean(),
      /** Rules that exclude this host, each with a remedy. The remedy is empty for a past decision. */
      rules: z.array(z.object({ rule: z.string(), text: z.string(), remedy: z.string() })),
      /** Sum of `parts`; the highest score wins. Null where the VM does not fit. */
      score: z.number().nullable(),
      /** The criteria that make up the score, with the points of each. */
      parts: z.array(z.object({ part: z.string(), points: z.number() })),
    }),
  ),
  /** When and how the decision was made. Null for `now`, and when nothing was recorded. */
  decision: z
    .object({
      /** Index of its log entry. */
      index: z.int(),
      /** Time of the decision in ms since 1970, by the clock of the host that made it. */
      atMs: z.number(),
      /** Who or what placed the VM, or found that it must wait. */
      maker: decisionMakerSchema,
      /** Name of the host that compared the candidate hosts; null when none were compared. */
      by: z.string().nullable(),
      /** Index of the state that the decision was based on. */
      from: z.int().nullable(),
      /** Number of hosts that were considered. */
      considered: z.int(),
      /** Excluded hosts that are not listed, counted by the first rule that excluded each. */
      excluded: z.array(z.object({ rule: z.string(), hosts: z.int() })),
      /** Hosts neither listed nor excluded. None of them scored higher than the listed ones. */
      others: z.int(),
    })
    .nullable(),
  ...noteShape,
  ...vmDataFields,
  index: z.int(),
  stale: z.boolean(),
});
/** Where a VM runs or would run. */
export type PlacementView = z.infer<typeof placementViewSchema>;

/** The routes by operation id. */
export const PLACEMENT_ROUTES = routeTable('vms', {
  explainVm: {
    method: 'GET',
    path: '/v1/vms/:name/placement',
    summary: 'Explain why a VM is on its host, or why it has none',
    description:
      'Lists every host with the rules that exclude it, or with its score by part. `asOf` selects the current state or the last decision about this VM. For a decision among more than 16 hosts n3x keeps the chosen host, the next two, and how many hosts each rule excluded.',
    access: { action: 'read', resource: 'vm', verb: 'get' },
    params: nameParams,
    query: readQuerySchema.extend({ asOf: asOfSchema.default('now') }),
    answer: { type: 'json', schema: placementViewSchema },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
  planVm: {
    method: 'POST',
    path: '/v1/vms/plan',
    summary: 'Show where a new VM would be placed',
    description: 'Accepts and refuses the same bodies as `POST /v1/vms`, but changes nothing.',
    changes: false,
    access: { action: 'read', resource: 'vm', verb: 'plan' },
    body: vmCreateRequestSchema,
    answer: { type: 'json', schema: placementViewSchema },
    errors: [...READ, 'N3X_NOT_FOUND', 'N3X_CONFLICT', 'N3X_REFUSED'],
  },
  placeVm: {
    method: 'POST',
    path: '/v1/vms/:name/place',
    summary: 'Place a pending VM on a given host',
    description:
      'For VMs with manual placement, for any other pending VM, and for a stopped one that is to get volumes from images. The hard placement rules apply.',
    access: { action: 'operate', resource: 'vm', verb: 'place' },
    params: nameParams,
    query: changeQuerySchema,
    body: z.strictObject({ host: nameSchema }),
    answer: { type: 'json', schema: vmChangeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
});
