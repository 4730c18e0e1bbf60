/** For tests of clients: the real API in front of a cluster that follows a branch in memory. */
import { FollowCluster } from '@n3x/core/host/follow/test-cluster';
import { WEEKDAYS, type Window } from '@n3x/core/model/follow/window';
import { serve, type Teardown, TestCluster } from './test-cluster.ts';

/** A window that opens in about three days. */
export function closedWindow(): Window {
  const day = new Date(Date.now() + 4 * 86_400_000).toUTCString();
  return { days: WEEKDAYS.filter((name) => day.startsWith(name)), from: '03:00', until: '05:00', timeZone: 'UTC' };
}

/** Serves a {@link FollowCluster} until the test ends. Its time passes only when the test says so. */
export async function servedFollow(t: Teardown, ...settings: ConstructorParameters<typeof FollowCluster>) {
  const lab = new FollowCluster(...settings);
  const cluster = new TestCluster();
  // Its clock runs fast, so it begins an hour early.
  lab.wallMs = Date.now() - 3_600_000;
  cluster.state = lab.state;
  cluster.nowMs = () => lab.wallMs;
  lab.onChanges = (changes) => {
    cluster.history.push(...changes);
    for (const listener of [...cluster.listeners]) listener.changed(changes);
  };
  return { lab, ...(await serve(t, { cluster })) };
}
