/** Defines the short form of a VM's view, for lists of thousands of VMs. */
import { z } from 'zod';
import { revisionStateSchema } from '../model/vm/revision.ts';
import { vmStatusSchema } from '../model/vm/vm.ts';
import { activitySchema, listSchema, vmViewSchema } from './schemas.ts';

/** A VM in a list or watch with `view=brief`. */
export const vmBriefSchema = vmViewSchema
  .pick({ kind: true, name: true, uid: true, project: true, phase: true, power: true, deleting: true })
  .extend({
    ...vmViewSchema.pick({ hostName: true, movingTo: true }).shape,
    ...vmStatusSchema.pick({ reason: true, message: true, sinceMs: true }).shape,
    /** The vCPUs and the memory that the VM takes from its host's capacity. */
    vcpu: z.int(),
    memoryMib: z.int(),
    labels: z.record(z.string(), z.string()),
    /** Its addresses on networks, for display. Absent if it is on no network. */
    addresses: z.array(z.string()).optional(),
    /** Absent if it has no forwarded port. */
    ports: vmViewSchema.shape.ports.optional(),
    /**
     * The time of its newest good backup, in ms since 1970, any problem with its backups, and whether that one lacks
     * data. Absent if it has neither
     * volumes nor backups.
     */
    backup: z
      .object({
        atMs: z.number().nullable(),
        /** Set if `atMs` is null although it has had backups. */
        isUnknown: z.literal(true).optional(),
        problem: z.enum(['failed', 'late']).optional(),
        isPartial: z.literal(true).optional(),
      })
      .optional(),
    /** The first of its activities that has a word in `n3xctl work list`. */
    activity: activitySchema.optional(),
    /** When its migration began, and the progress of a live migration, for display. */
    move: z.object({ sinceMs: z.number(), text: z.string() }).optional(),
    /** The state of its latest build. */
    revision: z.object({ state: revisionStateSchema }).optional(),
    /** The set that it belongs to. */
    set: z.string().optional(),
    /** Why it has too few hosts for its replicas. */
    replicaProblem: z.string().optional(),
  });
/** A VM in a list or watch with `view=brief`. */
export type VmBrief = z.infer<typeof vmBriefSchema>;

/** The answer of `GET /v1/vms?view=brief`. */
export const vmBriefListSchema = listSchema(vmBriefSchema);
