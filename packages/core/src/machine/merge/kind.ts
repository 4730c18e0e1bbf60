/** Registers the commands of a merge with the state machine. */
import { kind } from '../kind.ts';
import { MERGE_COMMANDS } from './commands.ts';
import { applyHostMerge } from './merge.ts';
import { applyMergeReserve } from './ticket.ts';

/** Hosts that join with the objects of their own cluster. */
export const MERGE = kind({
  commands: MERGE_COMMANDS,
  rules: {
    mergeReserve: { since: 9, needs: 'server', apply: applyMergeReserve },
    hostMerge: { since: 9, needs: 'server', apply: applyHostMerge },
  },
});
