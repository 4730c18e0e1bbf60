/**
 * Registers the commands about the cluster, and those that work on several kinds of objects, with the state machine.
 */

import { applyAnnotate } from '../annotate.ts';
import { kind } from '../kind.ts';
import { done } from '../verdict.ts';
import { applyClusterResumed, applyClusterSet } from './cluster.ts';
import { applyCommandFormatRaise } from './command-format.ts';
import { CLUSTER_COMMANDS } from './commands.ts';
import { applyVmSourcesAsk, applyVmSourcesFound } from './lookups.ts';
import { applyClusterSourcesSet } from './sources.ts';

/** The cluster, and commands that work on several kinds of objects. */
export const CLUSTER = kind({
  commands: CLUSTER_COMMANDS,
  rules: {
    clusterSet: { needs: 'govern', apply: applyClusterSet },
    clusterResumed: { needs: 'server', apply: applyClusterResumed },
    clusterSourcesSet: { needs: 'govern', apply: applyClusterSourcesSet },
    vmSourcesAsk: { needs: 'host', apply: applyVmSourcesAsk },
    vmSourcesFound: { needs: 'server', apply: applyVmSourcesFound },
    commandFormatRaise: { needs: 'server', apply: applyCommandFormatRaise },
    annotate: { needs: 'write', apply: applyAnnotate },
    eventRecord: {
      needs: 'server',
      apply: (tx, { about, reason, message, severity }) => {
        tx.event(about, reason, message, severity);
        return done();
      },
    },
  },
});
