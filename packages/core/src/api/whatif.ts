/**
 * The protocol between `n3xctl whatif` and `n3x-sim whatif`, which simulates an event on a copy of the cluster. The
 * simulator reads the request as one line of JSON, followed by a cluster backup. It writes one line of JSON.
 */
import { z } from 'zod';
import { ERROR_CODES } from '../base/errors.ts';
import { nameSchema } from '../model/names.ts';
import { maxUnavailableSchema, onFailureSchema } from '../model/set/vm-set.ts';
import { vmSpecSchema } from '../model/vm/vm.ts';
import { vmNameSchema } from '../model/vm/vm-name.ts';
import { keptVolumeSchema, vmFateSchema } from './forecast-routes.ts';
import { rolloutCreateRequestSchema } from './rollout-routes.ts';

const shapedHostSchema = z.strictObject({ host: nameSchema, profile: nameSchema });
/** A host whose traffic gets the delay, loss and bandwidth of a link profile. */
export type ShapedHost = z.infer<typeof shapedHostSchema>;

const questionSchema = z.discriminatedUnion('type', [
  shapedHostSchema.extend({ type: z.literal('shaped') }),
  z.strictObject({ type: z.enum(['dies', 'drains']), host: nameSchema }),
  /** `name` is a VM or a set. */
  z.strictObject({
    type: z.literal('updates'),
    name: vmNameSchema,
    spec: vmSpecSchema,
    rebuild: z.boolean(),
    limits: z.strictObject({ maxUnavailable: maxUnavailableSchema.optional(), onFailure: onFailureSchema.optional() }),
  }),
  z.strictObject({
    type: z.literal('rollout'),
    /** The new rollout to simulate. If absent, the rest of the cluster's unfinished rollout is simulated. */
    request: rolloutCreateRequestSchema.optional(),
    /** Hosts switch without a reboot, unless a plan says otherwise. */
    live: z.boolean(),
    /** This host dies during the rollout. */
    lost: nameSchema.optional(),
  }),
]);
/** What happens in the simulation. */
export type Question = z.infer<typeof questionSchema>;

/** Maximum number of runs of one simulation. */
export const RUNS_MAX = 1_000;
/** The first run may take this many times the time limit. */
export const FIRST_RUN_TIME_FACTOR = 3;

/** A request to the simulator. */
export const whatifRequestSchema = z.strictObject({
  question: questionSchema,
  /** The present leader. A backup does not name it. */
  leader: nameSchema,
  runs: z.int().min(1).max(RUNS_MAX),
  /** The time limit for all runs together. */
  timeMs: z.number().positive(),
  /** Link profiles that apply to hosts throughout each run. */
  shapes: z.array(shapedHostSchema).optional(),
});
/** A request to the simulator. */
export type WhatifRequest = z.infer<typeof whatifRequestSchema>;

const rangeSchema = z.tuple([z.number(), z.number()]).readonly();
/** The minimum and the maximum, in ms. */
export type Range = z.infer<typeof rangeSchema>;

/** The result for one VM over all runs. It shows the worst outcome. */
const vmAnswerSchema = vmFateSchema.omit({ to: true }).extend({
  outcome: z.enum([...vmFateSchema.shape.outcome.options, 'restarts']),
  /** Number of runs with this outcome. */
  runs: z.int(),
  /** The hosts on which it ran again, the most frequent first. */
  hosts: z.array(z.string()),
  /** How long it was not ready. Null if it never ran again, or if the answer does not come from the simulator. */
  downMs: rangeSchema.nullable(),
  /** Steps of unknown duration. They add to `downMs`. */
  unknown: z.array(z.enum(['build', 'boot', 'copy'])),
});
/** One VM over all runs. */
export type VmAnswer = z.infer<typeof vmAnswerSchema>;

const answerSchema = z.object({
  summary: z.string(),
  /** True if in every run the quorum held, the operation completed, every VM ran again, and no rule was broken. */
  ok: z.boolean(),
  /** How the runs ended, the most frequent first. */
  endings: z.array(z.object({ text: z.string(), runs: z.int() })),
  /** VMs that do not run again come first. At most 1,000. */
  vms: z.array(vmAnswerSchema),
  /** For a host that dies or drains: the volumes without a VM that stay on it. */
  volumes: z.array(keptVolumeSchema).optional(),
  /** The shortages that would remain afterwards, one sentence each. */
  tight: z.array(z.string()),
  /** The assumptions of the answer, one sentence each. */
  assumed: z.array(z.string()),
  /** `scheduler`: nothing was simulated, and the answer is the cluster's own forecast. */
  method: z.enum(['simulator', 'scheduler']),
  runs: z.int(),
  /** The invariants that the runs broke, each with the seed of its run. */
  violations: z.array(z.object({ seed: z.int(), rule: z.string(), message: z.string() })),
  /** The state that the answer is about: its index, and the wall clock at which it was read. */
  index: z.int(),
  atMs: z.number(),
});
/** The answer to a question. */
export type WhatifAnswer = z.infer<typeof answerSchema>;

/** What the simulator writes. */
export const whatifReplySchema = z.union([
  z.object({ answer: answerSchema }),
  /** The cluster would refuse the operation. */
  z.object({ refused: z.object({ code: z.enum(ERROR_CODES), message: z.string() }) }),
  /** Why the simulator cannot answer. */
  z.object({ unable: z.string() }),
]);
/** What the simulator writes. */
export type WhatifReply = z.infer<typeof whatifReplySchema>;
