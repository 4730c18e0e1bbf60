import t from 'tap';
import type { LeaseGrantMessage } from '../wire/peer-message.ts';
import { HostLease } from './host-lease.ts';

function grant(sequence: number, changes: Partial<LeaseGrantMessage> = {}): LeaseGrantMessage {
  return { type: 'leaseGrant', bootId: 'b1', sequence, index: 10, durationMs: 5_000, renewMs: 1_500, ...changes };
}

t.test('a lease lasts from the sending of the renewal, not from its answer', (t) => {
  const lease = new HostLease('b1');
  t.match(lease.renew(1_000), { type: 'leaseRenew', bootId: 'b1', sequence: 1 });
  lease.granted(grant(1));
  t.equal(lease.deadlineToArm(10, 3_000), 6_000);
  t.equal(lease.untilMs, Number.NEGATIVE_INFINITY, 'not before the watchdog is armed');
  t.equal(lease.deadlineToArm(10, 3_000), undefined, 'one order at a time');
  lease.armed(6_000, null);
  t.equal(lease.untilMs, 6_000);
  t.end();
});

t.test('a lease counts once the state is as new as the leader was', (t) => {
  const lease = new HostLease('b1');
  lease.renew(1_000);
  lease.granted(grant(1, { index: 11 }));
  t.equal(lease.deadlineToArm(10, 1_100), undefined);
  t.equal(lease.deadlineToArm(11, 1_200), 6_000);
  t.end();
});

t.test('a watchdog is broken after three failures in a row, from the end of the lease until it arms again', (t) => {
  const lease = new HostLease('b1');
  lease.armed(6_000, null);
  for (const deadlineMs of [7_500, 9_000]) lease.armed(deadlineMs, 'no space left');
  t.notOk(lease.isBroken(6_000));
  lease.armed(9_500, 'no space left');
  t.same([lease.isBroken(5_999), lease.isBroken(6_000)], [false, true]);
  lease.armed(20_000, null);
  t.notOk(lease.isBroken(20_000));
  t.end();
});

t.test('an answer to an earlier run of the daemon, to an older request or twice counts for nothing', (t) => {
  const lease = new HostLease('b1');
  lease.renew(1_000);
  lease.granted(grant(1, { bootId: 'b0' }));
  t.equal(lease.deadlineToArm(10, 1_100), undefined);
  lease.renew(2_500);
  lease.granted(grant(2));
  lease.granted(grant(1));
  t.equal(lease.deadlineToArm(10, 2_600), 7_500);
  lease.armed(7_500, null);
  lease.granted(grant(2, { durationMs: 50_000 }));
  t.equal(lease.deadlineToArm(10, 2_700), undefined);
  t.end();
});

t.test('it asks each renewal interval, more often without a lease, at once when there is another leader', (t) => {
  const lease = new HostLease('b1');
  t.ok(lease.renew(0));
  t.notOk(lease.renew(499));
  t.ok(lease.renew(500));
  lease.granted(grant(2));
  lease.deadlineToArm(10, 600);
  lease.armed(5_500, null);
  t.notOk(lease.renew(1_999));
  t.ok(lease.renew(2_000));
  lease.renewNow();
  t.ok(lease.renew(2_001));
  t.end();
});

t.test('it asks no more often for a grant that nothing here needs to be armed for', (t) => {
  const lease = new HostLease('b1');
  lease.renew(0);
  lease.granted(grant(1));
  t.notOk(lease.renew(1_499));
  t.ok(lease.renew(1_500));
  t.notOk(lease.renew(2_999));
  t.ok(lease.renew(5_000), 'the grant is over');
  t.ok(lease.renew(5_500), 'and is asked for again soon');
  t.end();
});

t.test('a watchdog that does not arm leaves the lease as it was, and says why', (t) => {
  const lease = new HostLease('b1');
  lease.renew(0);
  lease.granted(grant(1));
  lease.deadlineToArm(10, 10);
  lease.armed(5_000, null);
  lease.renew(1_500);
  lease.granted(grant(2));
  t.equal(lease.deadlineToArm(10, 1_510), 6_500);
  lease.armed(6_500, 'no timer');
  t.equal(lease.untilMs, 5_000);
  t.equal(lease.problem, 'no timer');
  t.equal(lease.deadlineToArm(10, 1_600), undefined, 'the next grant tries again');
  lease.renew(3_000);
  lease.granted(grant(3));
  t.equal(lease.deadlineToArm(10, 3_010), 8_000);
  lease.armed(8_000, null);
  t.equal(lease.problem, null);
  t.end();
});

/** A run that finds the watchdog armed until 60,000, with its first lease sent at 1,000. */
function afterRestart(): HostLease {
  const lease = new HostLease('b1', 60_000);
  lease.renew(1_000);
  lease.granted(grant(1));
  return lease;
}

t.test(
  'the longer lease of a restart stays in force until renewals have come in time for as long as a lease lasts',
  (t) => {
    const lease = afterRestart();
    t.equal(lease.deadlineToArm(10, 1_100, true), 60_000);
    t.ok(lease.isInherited);
    lease.armed(60_000, null);
    t.equal(lease.untilMs, 60_000);
    // The host stands still, and the lease of this run runs out.
    t.equal(lease.deadlineToArm(10, 9_000, true), undefined);
    let sequence = 1;
    for (let nowMs = 9_000; nowMs < 14_000; nowMs += 1_000) {
      lease.renewNow();
      lease.renew(nowMs);
      lease.granted(grant(++sequence));
      t.equal(lease.deadlineToArm(10, nowMs, true), undefined, `${nowMs}`);
    }
    lease.renewNow();
    lease.renew(14_000);
    lease.granted(grant(++sequence));
    t.equal(lease.deadlineToArm(10, 14_000, true), 19_000);
    t.ok(lease.isInherited, 'until the watchdog has answered');
    lease.armed(19_000, null);
    t.notOk(lease.isInherited);
    t.equal(lease.untilMs, 19_000);
    t.end();
  },
);

t.test(
  'without a restart that the cluster knows of, or once that is over, the watchdog is armed for the ordinary lease',
  (t) => {
    t.equal(afterRestart().deadlineToArm(10, 1_100, false), 6_000);
    const over = afterRestart();
    over.dropInherited();
    t.equal(over.deadlineToArm(10, 1_100, true), 6_000);
    const ended = afterRestart();
    ended.deadlineToArm(10, 1_100, true);
    ended.armed(60_000, null);
    t.equal(ended.deadlineToArm(10, 1_200, false), 6_000, 'also when it was armed for the longer one');
    t.end();
  },
);

t.test('a lease that outlasts the longer one takes its place, steady or not', (t) => {
  const lease = afterRestart();
  lease.deadlineToArm(10, 1_100, true);
  lease.armed(60_000, null);
  lease.renew(56_000);
  lease.granted(grant(2));
  t.equal(lease.deadlineToArm(10, 56_100, true), 61_000);
  t.end();
});

t.test('a grant that comes too late is not armed for', (t) => {
  const lease = new HostLease('b1');
  lease.renew(0);
  lease.granted(grant(1));
  t.equal(lease.deadlineToArm(10, 5_000), undefined);
  t.end();
});
