/** The parts of the cluster that every page shows. */

import type { FollowView } from '@n3x/core/api/follow-routes';
import type { RolloutView } from '@n3x/core/api/rollout-routes';
import type { ClusterStatus } from '@n3x/core/api/schemas';
import type { Situation } from '@n3x/core/api/situation-schemas';
import { call, LOCAL } from '../api/client.ts';
import { seesCluster } from './caller.ts';
import { Cell } from './cell.ts';
import { rightsGeneration } from './connection.ts';
import { type Reading, watch } from './reading.ts';

/** The cluster with its hosts. */
export const cluster = new Cell<Reading<ClusterStatus>>({});
/** The rollouts, oldest first. */
export const rollouts = new Cell<Reading<{ readonly items: readonly RolloutView[] }>>({});
/** The follows. Their messages may be out of date, because those also depend on other objects. */
export const follows = new Cell<Reading<{ readonly items: readonly FollowView[] }>>({});

/** What an outage means, as far as the user may see it. */
export const situations = new Cell<Reading<{ readonly items: readonly Situation[] }>>({});

/** Keeps all these current. Call it once. */
export function watchCluster(): void {
  watch(
    (signal) => call('listSituations', { query: LOCAL }, signal),
    ['host', 'vm', 'clock'],
    (reading) => situations.set(reading),
  );
  watchHosts();
}

function watchHosts(): void {
  if (!seesCluster()) {
    const stop = rightsGeneration.listen(() => {
      stop();
      watchHosts();
    });
    return;
  }
  // The loss of the quorum changes no object, so the clock is a trigger too.
  watch(
    (signal) => call('getCluster', { query: LOCAL }, signal),
    ['cluster', 'host', 'vm', 'clock'],
    (reading) => cluster.set(reading),
  );
  watch(
    (signal) => call('listRollouts', { query: LOCAL }, signal),
    ['rollout', 'rollouthost', 'host', 'lock'],
    (reading) => rollouts.set(reading),
  );
  watch(
    (signal) => call('listFollows', { query: LOCAL }, signal),
    ['follow'],
    (reading) => follows.set(reading),
  );
}
