/** Planted bugs around the table of activities. */
import type { ActivityKind, Request } from '@n3x/core/machine/activity/table';
import { bug, type Mutation } from './mutation.ts';
import type { Rewrite } from './rewrite.ts';

/** Makes one cell of the table wrong: the request goes on during the activity. */
export function goingOn(request: Request, kind: ActivityKind): Rewrite {
  const find = 'export type ActivityKind =';
  return { find, replace: `TABLE.${request}[ACTIVITY_KINDS.indexOf('${kind}')] = _;\n${find}` };
}

export const ACTIVITY_MUTATIONS: readonly Mutation[] = [
  bug(
    'pool-move-asks-wrong-row',
    'a move between pools asks the table of activities for another request',
    { budget: 20, workload: 'pool-moves', profile: 'calm', hosts: 3, durationMs: 30_000 },
    { find: "busyProblem(state, vm, 'poolMove',", replace: "busyProblem(state, vm, 'start'," },
  ),
];
