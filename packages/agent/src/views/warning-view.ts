/** Copies of data, warnings and channels in the form for clients. */
import type { ChannelView } from '@n3x/core/api/notify-routes';
import type { CopiesView } from '@n3x/core/api/replica-schemas';
import type { VmView } from '@n3x/core/api/schemas';
import { backupGapProblem, hasPartialBackup } from '@n3x/core/machine/backup/gaps';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { copiesOf } from '@n3x/core/machine/warning/copies';
import { channelProblem, degradedMirror, foldWarnings, warningsOf } from '@n3x/core/machine/warning/warnings';
import type { Channel } from '@n3x/core/model/channel/channel';
import type { Vm } from '@n3x/core/model/vm/vm';
import { COPY_KINDS } from '@n3x/core/model/volume/copies';
import type { Warning } from '@n3x/core/model/warning/warning';

/** The fields about the safety of a VM's data. `copies` is absent when the VM has none, and should have none. */
export function copiesFields(state: ClusterState, vm: Vm, nowMs: number): Pick<VmView, 'copies' | 'mirrorProblem'> {
  const all = copiesOf(state, vm, nowMs);
  const copies: CopiesView = {};
  for (const kind of COPY_KINDS) {
    const copy = all[kind];
    if (copy === undefined) continue;
    // `asked` compares the copy with its schedule, and is absent if no regular copies are configured.
    const { asked, problem = null, ...newest } = copy;
    const state = problem === null ? (asked === undefined ? 'unplanned' : 'ok') : asked?.isLate ? 'late' : 'failing';
    copies[kind] = { state, ...newest, problem };
  }
  if (copies.backup !== undefined) {
    const message = backupGapProblem(state, vm);
    if (message !== undefined) copies.backup.problem ??= { code: 'BackupPartial', message };
    if (hasPartialBackup(vm)) copies.backup.isPartial = true;
  }
  const mirrorProblem = degradedMirror(state, vm);
  return { ...(Object.keys(copies).length > 0 && { copies }), ...(mirrorProblem && { mirrorProblem }) };
}

/** The present warnings that `matches` accepts, with only the first few of each code. */
export function warningViews(state: ClusterState, matches: (warning: Warning) => boolean): Warning[] {
  return foldWarnings(state, warningsOf(state, Date.now()).filter(matches));
}

/** A channel with the numbers of its open and queued notices, instead of the notices themselves. */
export function channelView(channel: Channel): ChannelView {
  const { open, queue, sending: _, ...shown } = channel;
  return { ...shown, open: open.length, waiting: queue.length, problem: channelProblem(channel) ?? null };
}
