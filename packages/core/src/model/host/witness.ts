/** What a host reports afterwards, because the log could not learn of it at the time. */
import { z } from 'zod';
import { vmNameSchema } from '../vm/vm-name.ts';

/** Maximum number of sightings in one report, and of absences in one outage. */
export const SIGHTINGS_MAX = 64;

/** Times of the reporting host's wall clock. */
const span = { fromMs: z.int().min(0), untilMs: z.int().min(0) };

/** Maximum number of freezes that are reported with a boot. */
export const FORMER_FREEZES_MAX = 256;

const formerFreezeSchema = z.strictObject({ name: vmNameSchema, fromMs: span.fromMs });
/** A freeze that the fencing watchdog has noted on disk. */
export type FormerFreeze = z.infer<typeof formerFreezeSchema>;

export const sightingSchema = z.discriminatedUnion('type', [
  /** The host knew no leader with a quorum, and no leader has missed the host meanwhile. */
  z.strictObject({
    type: z.literal('outage'),
    ...span,
    /** The last term in which it had a quorum. */
    term: z.int().min(0),
    /** Its n3xd was started during the outage, which so may have begun earlier. */
    isSinceStart: z.boolean(),
    /** A voter had announced a shutdown or a restart. */
    isPlanned: z.boolean(),
    /** A host had a longer lease, so its VMs may have run on. */
    hasLongLeases: z.literal(true).optional(),
    /** The voters whose absence the log had already. */
    lostIds: z.array(z.int().min(1)).max(SIGHTINGS_MAX),
    /** The times without a connection to another host. One without an end has outlasted the outage. */
    absences: z
      .array(z.strictObject({ hostId: z.int().min(1), fromMs: span.fromMs, untilMs: span.untilMs.optional() }))
      .max(SIGHTINGS_MAX),
  }),
  /** n3xd has started for the first time since this boot of the machine. */
  z.strictObject({
    type: z.literal('boot'),
    ...span,
    machineBootId: z.string().max(64),
    /** The freezes of earlier boots that no thaw has ended. The log may have them already. */
    freezes: z.array(formerFreezeSchema).max(FORMER_FREEZES_MAX).optional(),
  }),
  /** The fencing watchdog froze a VM. Without `isThawed`, its process ended that way. */
  z.strictObject({
    type: z.literal('freeze'),
    ...span,
    name: vmNameSchema,
    uid: z.string().max(64),
    isThawed: z.boolean(),
  }),
]);
export type Sighting = z.infer<typeof sightingSchema>;

/** A host's absence that has outlasted an outage. The log could not learn of it before `outageEndMs`. */
export const missedSchema = z.strictObject({
  sinceMs: z.number(),
  outageEndMs: z.number(),
  /** The end of its last lease, if the witness can tell. */
  leaseEndMs: z.number().optional(),
});

/** How many sightings of one run of a daemon the log has. */
export const witnessedSchema = z.strictObject({ bootId: z.string().min(1).max(64), count: z.int().min(0) });
