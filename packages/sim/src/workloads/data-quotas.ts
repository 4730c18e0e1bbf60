/**
 * Simulates an admin who keeps the disk and snapshot quotas close to the current usage, so that many requests hit the
 * limits.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { DEFAULT_PROJECT } from '@n3x/core/model/vm/vm-name';
import type { PickRandom } from './asker.ts';

/** The possible headroom of a new quota, in MiB. Volumes start at 64 MiB and grow by 16. */
const HEADROOM_MIB = [0, 0, 0, 16, 64, 256] as const;

/** The admin's requests of one turn. */
export function tightQuotas(state: ClusterState, pick: PickRandom, random: Random): Command[] {
  const { used } = state.indexes.projectUse(DEFAULT_PROJECT);
  if (used.vms < 3 || random.below(10) > 0) return [];
  const quotaAbove = (mib: number) => ({ maximum: mib + (pick(HEADROOM_MIB) ?? 0) });
  const quotas = { diskMib: quotaAbove(used.diskMib), snapshotMib: quotaAbove(used.snapshotMib) };
  return [{ type: 'projectSet', name: DEFAULT_PROJECT, quotas }];
}
