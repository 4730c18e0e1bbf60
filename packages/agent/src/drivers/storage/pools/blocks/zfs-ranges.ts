/**
 * Finds the ranges with data, and the changed ranges, of snapshots on ZFS. Only the stream of `zfs send` lists them,
 * and making that stream reads all their data. A lineage is a snapshot and its ancestors, newest first.
 */
import type { Exec } from '../../../../base/exec.ts';
import type { ByteRange } from '../pool-driver.ts';
import { runTool } from '../tool.ts';
import type { DeviceChanges } from './device-store.ts';
import { type Effect, subtract, unite } from './range-list.ts';
import type { Dataset } from './zfs-datasets.ts';
import { SendStream } from './zfs-stream.ts';

const SEND_TIMEOUT_MS = 24 * 3_600_000;

/**
 * Returns the allocated ranges of the first snapshot of a lineage, which reads all its data. Undefined when the stream
 * is not understood.
 */
export async function dataOf(
  exec: Exec,
  [snapshot]: readonly Dataset[],
  signal?: AbortSignal,
): Promise<readonly ByteRange[] | undefined> {
  return snapshot && (await send(exec, [snapshot.path], signal))?.written;
}

/**
 * Returns how two snapshots differ, given their lineages. Reads only what has changed in either since their last common
 * ancestor. Undefined when they have none.
 */
export async function changesOf(
  exec: Exec,
  baseLineage: readonly Dataset[],
  targetLineage: readonly Dataset[],
  signal?: AbortSignal,
): Promise<DeviceChanges | undefined> {
  // Only the names of n3x are unique. `zfs snapshot -r` gives one name to a snapshot of every volume.
  const names = new Set(targetLineage.map(({ name }) => name).filter((name) => name.startsWith('n3x_')));
  const ancestor = baseLineage.find(({ name }) => names.has(name));
  if (ancestor === undefined) return undefined;
  const changesSinceAncestor = async ([snapshot = ancestor]: readonly Dataset[]): Promise<Effect | undefined> =>
    snapshot.name === ancestor.name
      ? { written: [], freed: [] }
      : await send(exec, ['-i', ancestor.path, snapshot.path], signal);
  const baseChanges = await changesSinceAncestor(baseLineage);
  const targetChanges = baseChanges && (await changesSinceAncestor(targetLineage));
  if (baseChanges === undefined || targetChanges === undefined) return undefined;
  return {
    written: unite(baseChanges.written, targetChanges.written),
    holes: targetChanges.freed,
    baseHoles: subtract(baseChanges.freed, targetChanges.freed),
  };
}

async function send(exec: Exec, args: readonly string[], signal?: AbortSignal): Promise<Effect | undefined> {
  const output = new SendStream();
  const options = { output, timeoutMs: SEND_TIMEOUT_MS, ...(signal && { signal }) };
  await runTool(exec, ['zfs', 'send', '-c', '-L', ...args], options);
  return output.effect();
}
