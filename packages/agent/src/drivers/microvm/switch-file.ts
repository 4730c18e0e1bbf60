/**
 * Reads and writes `guest-switch.json`, in a VM's state directory. It records the last switch: the change of the
 * running guest to a new NixOS system, without a restart. The links `switched-N` beside it protect the runners of the
 * guest's switches from garbage collection.
 */

import { parseJson } from '@n3x/core/base/json';
import { probeSchema } from '@n3x/core/model/vm/health';
import { failedUnitsSchema } from '@n3x/core/model/vm/revision';
import { z } from 'zod';
import { discard } from '../../base/guarded-files.ts';
import type { Layout } from './layout.ts';

const SWITCH_FILE = 'guest-switch.json';
/** Maximum number of systems that one boot keeps in the host's store. */
export const SWITCHED_MAX = 32;

const recordSchema = z.object({
  /** The pid and the start time of the VM's process. The record is not valid for any other process. */
  process: z.string(),
  /** The name by which the guest knows this switch. */
  id: z.string().regex(/^[0-9a-f]+$/),
  /** The runner with the new system. */
  runner: z.string(),
  generation: z.int(),
  attempt: z.int(),
  /**
   * `sending` the system to the guest, `activating` it there, and then the outcome: `refused` if the activation could
   * not begin, `kept`, or `reverted` to the former system. During `activating`, only the guest knows the outcome.
   */
  phase: z.enum(['sending', 'activating', 'refused', 'kept', 'reverted']),
  /** When the switch last advanced, in the time of `Layout.markerMs`. */
  sinceMs: z.number(),
  /** The last runner before this one that the guest has kept. Absent if there is only the booted one. */
  keptRunner: z.string().optional(),
  /** Set once the reconciler has decided that the guest may keep the new system. */
  isApproved: z.boolean().optional(),
  /** Why the switch was refused, or what went wrong in the activation. */
  problem: z.string().optional(),
  /** The guest's failed units after the activation, and those that had failed under the last system that it kept. */
  units: z.object({ failed: failedUnitsSchema.readonly(), failedBefore: failedUnitsSchema.readonly() }).optional(),
  probes: z.array(probeSchema).readonly(),
  /** The guest's TCP ports that answered before the activation. Absent if they need not answer afterwards. */
  ports: z.object({ forwarded: z.array(z.int()).readonly(), others: z.array(z.int()).readonly() }).optional(),
});
/** The last switch of a process. */
export type SwitchRecord = z.infer<typeof recordSchema>;

/** Reads the record. Undefined if the file is missing or invalid. */
export async function readSwitch(layout: Layout, name: string): Promise<SwitchRecord | undefined> {
  const text = await layout.readFile(name, SWITCH_FILE);
  return text === undefined ? undefined : recordSchema.safeParse(parseJson(text)).data;
}

/** Replaces the record. */
export async function writeSwitch(layout: Layout, name: string, record: SwitchRecord): Promise<void> {
  await layout.writeFile(name, SWITCH_FILE, `${JSON.stringify(record)}\n`);
}

/** Returns the runner of the last switch that was kept. Undefined if the guest still has the system that it booted. */
export function lastKeptRunner(record: SwitchRecord | undefined): string | undefined {
  return record?.phase === 'kept' ? record.runner : record?.keptRunner;
}

/** Returns the targets of the `switched-N` links. Their numbers have no gaps. */
async function switchedRunners(layout: Layout, name: string): Promise<string[]> {
  const runners: string[] = [];
  for (;;) {
    const runner = await layout.readLink(name, `switched-${runners.length}`);
    if (runner === undefined) return runners;
    runners.push(runner);
  }
}

/**
 * Protects a runner from garbage collection. It reuses the link of a runner for which `isNeeded` is false, if there is
 * one. Returns false if all `SWITCHED_MAX` links are needed.
 */
export async function protectRunner(
  layout: Layout,
  name: string,
  runner: string,
  isNeeded: (other: string) => boolean,
): Promise<boolean> {
  const runners = await switchedRunners(layout, name);
  if (runners.includes(runner)) return true;
  const reusableIndex = runners.findIndex((other) => !isNeeded(other));
  if (reusableIndex < 0 && runners.length >= SWITCHED_MAX) return false;
  await layout.setLink(name, `switched-${reusableIndex < 0 ? runners.length : reusableIndex}`, runner);
  return true;
}

/** Removes the record and the links, once their process has ended. */
export async function removeSwitch(layout: Layout, name: string): Promise<void> {
  const { length } = await switchedRunners(layout, name);
  for (let at = length - 1; at >= 0; at -= 1) await layout.removeLink(name, `switched-${at}`);
  await discard(layout.path(name, SWITCH_FILE));
}
