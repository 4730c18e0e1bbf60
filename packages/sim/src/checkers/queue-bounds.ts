/**
 * Checks that no queue grows without bound. It looks at the queues of hosts, disks and the network once per virtual
 * second.
 */
import { DEFAULT_LOOP_OPTIONS } from '@n3x/core/loop/options';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { World } from '../world/world.ts';
import type { LogViews } from './log-views.ts';

export const QUEUE_BOUNDS = rule('queue-bounds', {
  summary: 'no queue grows without bound',
  promise: 'Every queue is bounded, and excess work is refused.',
  broken:
    'A queue grew beyond its bound. Look at which host should have drained it, and whether it was down or cut off.',
  shows: ['entries', 'snapshots', 'heartbeats'],
});

/** Maximum number of writes waiting for one disk. A host with a stalled disk still accepts messages. */
const WRITES_MAX = 50_000;
/** Maximum number of messages in flight from one host. */
const MESSAGES_MAX_PER_HOST = 20_000;

/** Checks every queue. `keepAtMost` is the number of entries that a log keeps for a lagging follower. */
export function checkQueues(world: World, views: LogViews, keepAtMost: number): void {
  const assertAtMost = (what: string, value: number, max: number): void => {
    if (value > max) throw new Violation(QUEUE_BOUNDS, `${what}: ${value}, more than ${max}`);
  };
  assertAtMost('messages under way', world.network.underWay, MESSAGES_MAX_PER_HOST * world.hosts.length);
  for (const host of world.hosts) {
    const { loop } = host;
    if (loop === undefined) continue;
    assertAtMost(
      `requests waiting on ${host.name}`,
      loop.status.pendingRequests,
      DEFAULT_LOOP_OPTIONS.maxPendingRequests,
    );
    assertAtMost(`writes waiting on ${host.name}`, host.disk.outstanding, WRITES_MAX);
    const { appliedIndex } = loop.status;
    const kept = appliedIndex - views.of(host).baseIndex;
    assertAtMost(`applied entries kept on ${host.name}`, kept, keepAtMost + 1_000);
  }
}
