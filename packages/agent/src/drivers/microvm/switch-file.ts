/**
 * `guest-switch.json`, in a VM's state directory: the last switch of its running guest to a new NixOS system. The links
 * `switched-N` beside it protect the runners of its switches from garbage collection.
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
  runner: z.string(),
  generation: z.int(),
  attempt: z.int(),
  /** During `activating`, only the guest knows the outcome. */
  phase: z.enum(['sending', 'activating', 'refused', 'kept', 'reverted']),
  /** On the clock of markers. */
  sinceMs: z.number(),
  keptRunner: z.string().optional(),
  isApproved: z.boolean().optional(),
  problem: z.string().optional(),
  units: z.object({ failed: failedUnitsSchema.readonly(), failedBefore: failedUnitsSchema.readonly() }).optional(),
  probes: z.array(probeSchema).readonly(),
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
export function lastKept(record: SwitchRecord | undefined): string | undefined {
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
  const free = runners.findIndex((other) => !isNeeded(other));
  if (free < 0 && runners.length >= SWITCHED_MAX) return false;
  await layout.setLink(name, `switched-${free < 0 ? runners.length : free}`, runner);
  return true;
}

/** Removes the record and the links, once their process has ended. */
export async function removeSwitch(layout: Layout, name: string): Promise<void> {
  const { length } = await switchedRunners(layout, name);
  for (let at = length - 1; at >= 0; at -= 1) await layout.removeLink(name, `switched-${at}`);
  await discard(layout.path(name, SWITCH_FILE));
}
