/** Schemas of the log's commands that choose the standby hosts of VMs, and that carry the reports of those hosts. */
import { z } from 'zod';
import { STANDBY_MAX, standbyReportFields } from '../../model/standby/standby.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';
import { hostId, uid } from '../command-fields.ts';

/** Maximum number of VMs in one command. */
export const STANDBY_BATCH = 256;

const choiceSchema = z.strictObject({ name: vmNameSchema, uid, hostIds: z.array(hostId).max(STANDBY_MAX) });
/** The standby hosts that the leader has chosen for a VM. */
export type StandbyChoice = z.infer<typeof choiceSchema>;

const reportSchema = z.strictObject({ name: vmNameSchema, uid, ...standbyReportFields });
/** One VM in the report of a standby host. */
export type StandbyReport = z.infer<typeof reportSchema>;

/** One schema for each command type. */
export const STANDBY_COMMANDS = [
  /** The leader names the standby hosts of VMs. Hosts that were standby hosts before keep their reports. */
  z.strictObject({ type: z.literal('standbyChoose'), choices: z.array(choiceSchema).min(1).max(STANDBY_BATCH) }),
  /** A host reports which runners it holds. Reports are ignored for VMs whose standby host it is not. */
  z.strictObject({
    type: z.literal('standbyReport'),
    hostId,
    reports: z.array(reportSchema).min(1).max(STANDBY_BATCH),
  }),
] as const;

/** The command with the given type. */
export type StandbyCommand<T extends string> = Extract<z.infer<(typeof STANDBY_COMMANDS)[number]>, { type: T }>;
