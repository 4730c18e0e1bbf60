/**
 * Records how the hosts compared when one was chosen for a VM, or when none fitted. A host's score is the sum of
 * "parts": points for the strategy, for each preference, and for its cost.
 */
import { z } from 'zod';
import { strategySchema } from './placement.ts';

/** Up to this many hosts, each one is recorded. Above it, only the best few, and how many hosts each rule excluded. */
export const MAX_HOSTS_RECORDED = 16;

/** How many hosts are recorded after the chosen one when not all are. */
export const RUNNERS_UP = 2;

/** Longest text of one rule about one host. */
export const RULE_TEXT_MAX = 160;

/** Maximum number of parts of a score: the strategy, sixteen preferences of each of three kinds, and the cost. */
export const PARTS_MAX = 50;

/** The rules that excluded one host, each with its text. */
const ruledOutSchema = z.strictObject({
  hostId: z.int().min(1),
  rules: z
    .array(z.strictObject({ rule: z.string().max(32), text: z.string().max(RULE_TEXT_MAX) }))
    .min(1)
    .max(64),
});

/** How the hosts compared. The host that decides writes it, and the state machine never checks it. */
export const weighingSchema = z.strictObject({
  /** Excluded hosts with all rules that excluded them. Set only when all hosts are recorded. */
  against: z.array(ruledOutSchema).max(MAX_HOSTS_RECORDED).optional(),
  /** Id of the host that decided: the leader, or the host that took the user's request. */
  by: z.int().min(1),
  /** Excluded hosts that are not in `against`, counted by the first rule that excluded each. */
  excluded: z.record(z.string().max(32), z.int().min(1)).optional(),
  /** Index of the state that the decision was based on. */
  from: z.int().min(0),
  /** Number of hosts in the cluster at that time. */
  hosts: z.int().min(0),
  /** Name of each part of a score. */
  parts: z.array(z.string().max(192)).max(PARTS_MAX),
  /**
   * Hosts that fitted, best first. Each one is its id followed by its points per part, all in one flat list to save
   * space, since every VM has one. A preference of weight 1 is worth up to 10,000 points.
   */
  ranked: z.array(z.int()).max(MAX_HOSTS_RECORDED * (PARTS_MAX + 1)),
  strategy: strategySchema,
});
/** How the hosts compared. */
export type Weighing = z.infer<typeof weighingSchema>;
