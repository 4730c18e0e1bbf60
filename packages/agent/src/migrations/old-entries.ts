/**
 * Applies log entries to a state that is below the floor: the oldest command format whose rules this build has. Each entry
 * needs the rules that the other hosts used for it, so this takes the frozen ones.
 */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import { CLUSTER_KEY } from '@n3x/core/machine/state/record';
import { decodeRecord } from '@n3x/core/machine/state/record-codec';
import type { StoredState } from '@n3x/core/ports/storage';
import type { ConfState, LogIndex } from '@n3x/core/raft/types';
import { liftToFloor } from '@n3x/core/recovery/lift';
import { configurationAfter, type Replayed, replayLog } from '@n3x/core/recovery/replay';

const [FLOOR] = COMMAND_FORMATS;

/** The command format of a state, if that is below the floor. A host that has no state yet has no format. */
export function oldFormatOf(records: StoredState['records']): number | undefined {
  const bytes = records.get(CLUSTER_KEY);
  const cluster = bytes === undefined ? undefined : decodeRecord(CLUSTER_KEY, bytes);
  return cluster?.kind === 'cluster' && cluster.commandFormat < FLOOR ? cluster.commandFormat : undefined;
}

/** A store after {@link applyOldEntries}. */
interface Advanced {
  readonly stored: StoredState;
  /** The configuration before each change that was applied. */
  readonly formerConfStates: readonly ConfState[];
}

/**
 * Applies the entries up to `last`, but none after the one that raises the format to the floor. Writes nothing. Throws
 * `N3X_CORRUPT` if an entry has a format that was not in force.
 */
export async function applyOldEntries(stored: StoredState, last: LogIndex): Promise<Advanced> {
  const formerConfStates: ConfState[] = [];
  if (oldFormatOf(stored.records) === undefined) return { stored, formerConfStates };
  const { openState } = await import('./frozen/rules.mjs');
  const state = openState(stored.applied.index, stored.records);
  let { applied } = stored;
  for (const entry of stored.entries) {
    const { index, term } = entry;
    if (index <= applied.index) continue;
    if (index > last || (state.commandFormat() ?? 0) >= FLOOR) break;
    let { confState } = applied;
    if (entry.type === 'confChange') {
      formerConfStates.push(confState);
      confState = configurationAfter(confState, entry.change);
      state.applyConfState(index, confState);
    } else if (!state.applyEntry(index, term, entry.data)) {
      throw new N3xError(ERROR_CODES.corrupt, `entry ${index} of the log has a command format that was not in force`);
    }
    applied = { index, term, confState };
  }
  return { stored: { ...stored, applied, records: new Map(state.records()) }, formerConfStates };
}

/** Like `replayLog`, for the store of any release. The state comes back at the floor or above it. */
export async function replayAnyLog(stored: StoredState, nowMs: number): Promise<Replayed> {
  const old = await applyOldEntries(stored, Number.POSITIVE_INFINITY);
  // Entries are left for today's rules only if the state has reached the floor.
  const replayed = replayLog(old.stored);
  liftToFloor(replayed.state, nowMs);
  return { ...replayed, confStates: [...old.formerConfStates, ...replayed.confStates] };
}
