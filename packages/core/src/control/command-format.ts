/** Raises the command format (the version of the commands in the log) once all relevant hosts can read a higher one. */
import { nextFormat } from '../machine/cluster/formats.ts';
import { supportsFormat } from '../machine/format-range.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Decision, LeaderView } from './decision.ts';

/** Key of the only decision made here. */
export const COMMAND_FORMAT_KEY = 'commandFormat';

/**
 * Returns `commandFormatRaise` when it is time. Does nothing while the group is changing: all future voters must be
 * known here, and a voter that is no longer a host does not report which formats it reads.
 */
export function planCommandFormat(state: ClusterState, view: LeaderView): Decision[] {
  const { voters, votersOutgoing } = view.confState;
  if (view.confChangePending || votersOutgoing.length > 0) return [];
  const format = nextFormat(state);
  if (format === undefined) return [];
  const allVotersSupport = voters.every((id) => {
    const facts = state.host(id)?.facts;
    return facts !== undefined && supportsFormat(facts.commandFormats, format);
  });
  if (!allVotersSupport) return [];
  return [{ type: 'command', key: COMMAND_FORMAT_KEY, command: { type: 'commandFormatRaise', format } }];
}
