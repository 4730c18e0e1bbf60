/** Planted bugs in the stops that guests ignore. */
import { bug, type Mutation } from './mutation.ts';

const WHERE = { budget: 10, workload: 'ignored-stops', profile: 'calm', hosts: 3, durationMs: 60_000 } as const;

export const IGNORED_STOP_MUTATIONS: readonly Mutation[] = [
  bug('move-cuts-the-power', 'a cold migration kills a guest with data that does not shut down', WHERE, {
    find: 'withSparing(input, vm, found, due)',
    replace: 'due',
  }),
  bug('second-stop-kills', 'a guest that has ignored a stop is killed by the next attempt', WHERE, {
    find: 'if (failure === undefined) return { action: { ...action, spares: request } };',
    replace: 'return { action: failure === undefined ? { ...action, spares: request } : action };',
  }),
  bug('ignored-move-waits', 'a move keeps waiting for a guest that has ignored its stop', WHERE, {
    find: 'settleIgnoredStop(tx, report.name);',
    replace: '',
  }),
];
