/** Standby hosts: hosts that hold the runner of a VM in advance, so that a failover builds nothing. */
import { z } from 'zod';

/** The usual number of standby hosts of a VM. With two, one may be down or full when the VM's host fails. */
export const STANDBY_WANTED = 2;
/** Maximum number of standby hosts of a VM. It gets more than two only while none is ready. */
export const STANDBY_MAX = 8;

/** Why a host does not hold a runner. */
export const standbyProblemSchema = z.strictObject({
  /** A short stable word: `OverLimit`, `DiskFull`, `NotCopied`, `NotBuilt`. */
  reason: z.string().max(64),
  /** One line for people. It follows the name of the host. */
  message: z.string().max(256),
});
/** Why a host does not hold a runner. */
export type StandbyProblem = z.infer<typeof standbyProblemSchema>;

/** What a standby host reports about one VM. Empty while it holds nothing and knows no problem. */
export const standbyReportFields = {
  /** Store path that the report is about. Without a problem, the host holds it. */
  runner: z.string().max(512).optional(),
  problem: standbyProblemSchema.optional(),
} as const;

/** The standby hosts of a VM by rising id, each with its last report. */
export const standbyHostsSchema = z
  .array(z.strictObject({ hostId: z.int().min(1), ...standbyReportFields }))
  .min(1)
  .max(STANDBY_MAX);
/** A standby host with its last report. */
export type StandbyHost = z.infer<typeof standbyHostsSchema>[number];

/** Whether the host has reported that it holds `runner`. */
export function holdsRunner(host: StandbyHost, runner: string | undefined): boolean {
  return runner !== undefined && host.runner === runner && host.problem === undefined;
}

/** Why the host cannot get `runner`. A problem with an earlier runner does not count. */
export function problemWith(host: StandbyHost, runner: string | undefined): StandbyProblem | undefined {
  return host.runner === runner ? host.problem : undefined;
}
