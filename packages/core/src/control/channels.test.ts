import t from 'tap';
import { NotifyCluster } from '../machine/channel/test-cluster.ts';
import { warningsOf } from '../machine/warning/warnings.ts';
import { CHANNELS_MAX, NOTICES_MAX } from '../model/channel/channel.ts';

const BEGAN = 'began host/n3/state';
const ENDED = 'ended host/n3/state';

function reach(lab: NotifyCluster, reachable: boolean, seconds: number): void {
  lab.apply({ type: 'hostReachable', hostId: 3, reachable });
  lab.run(seconds);
}

t.test('a lasting warning and its end are sent once, and a short one is not', async (t) => {
  const lab = new NotifyCluster();
  reach(lab, false, 30);
  reach(lab, true, 300);
  t.same(lab.told(), []);
  reach(lab, false, 600);
  lab.lead(2);
  lab.run(600);
  t.same(lab.told(), [BEGAN]);
  reach(lab, true, 30);
  lab.lead(1);
  lab.run(120);
  t.same(lab.told(), [BEGAN, ENDED]);
  const { index } = lab.state;
  lab.run(3600);
  t.equal(lab.state.index, index, 'the log is at rest');
});

t.test('a brief event with lasting harm is sent at once, also right after another message', async (t) => {
  const lab = new NotifyCluster();
  for (const count of [1, 2]) {
    const about = { kind: 'host', name: 'n3' } as const;
    lab.apply({ type: 'eventRecord', about, severity: 'error', reason: 'LeaseOutlived', message: 'late' });
    lab.run(8);
    t.equal(lab.told().length, count);
  }
  t.match(lab.told()[1], /^began host\/n3\/event/);
});

t.test('a warning that flaps is one warning', async (t) => {
  const fast = new NotifyCluster();
  for (let round = 0; round < 100; round++) for (const reachable of [false, true]) reach(fast, reachable, 20);
  t.same(fast.told(), [BEGAN]);
  const slow = new NotifyCluster();
  for (let round = 0; round < 50; round++) for (const reachable of [false, true]) reach(slow, reachable, 200);
  t.same(slow.told(), [BEGAN, ENDED, BEGAN, ENDED, BEGAN], 'each return makes its end wait longer');
  slow.run(300);
  t.equal(slow.told().at(-1), ENDED);
});

t.test('many VMs that fail at once make one message, and hide no other warning', async (t) => {
  const lab = new NotifyCluster();
  const names = Array.from({ length: 510 }, (_, number) => `web-${number}`);
  for (const name of names) lab.create(name);
  lab.run(150);
  t.match(lab.sent, { length: 1, 0: { notices: { length: 11, 10: { warning: { count: 500 } } } } });
  reach(lab, false, 70);
  t.same(lab.told().slice(1), [BEGAN]);
  for (const name of names) lab.apply({ type: 'vmDelete', name });
  lab.run(300);
  t.match(lab.told(), { length: 3, 2: /^(ended vm\/web-\d+\/state, ){10}ended more\/VmPending$/ });
});

t.test('a failed message is repeated more and more rarely, by each server, and also by a new leader', async (t) => {
  const lab = new NotifyCluster();
  lab.add('other');
  lab.answer = ({ channel }) => (channel === 'ops' ? 'no answer' : undefined);
  lab.create('web');
  for (let minute = 0; minute < 120; minute += 5) {
    lab.run(300);
    lab.lead(1);
  }
  const tries = lab.sent.filter(({ channel }) => channel === 'ops');
  const pauses = tries.slice(1).map(({ second }, at) => second - (tries[at]?.second ?? 0));
  t.same(
    pauses.map((seconds) => Math.floor(seconds / 5) * 5),
    [5, 10, 20, 40, 80, 160, 320, 640, 900, 900, 900, 900, 900, 900],
  );
  t.same(
    tries.slice(0, 4).map(({ hostId }) => hostId),
    [1, 2, 3, 1],
  );
  t.same(lab.told('other'), ['began vm/web/state', 'began channel/ops/state'], 'the other channel tells of it');
  t.equal([...lab.state.events()].filter(({ reason }) => reason === 'NotDelivered').length, 1);
  lab.apply({ type: 'vmDelete', name: 'web' });
  lab.run(70);
  lab.answer = () => undefined;
  lab.run(1000);
  t.equal(lab.told().at(-1), 'began vm/web/state, ended vm/web/state', 'nothing is lost meanwhile');
  t.same(warningsOf(lab.state, 0), []);
});

t.test('a new leader waits for the message that is under way, but not for ever', async (t) => {
  for (const isLost of [false, true]) {
    const lab = new NotifyCluster();
    lab.answer = ({ hostId }) => (hostId === 1 ? null : undefined);
    reach(lab, false, 65);
    lab.lead(2);
    lab.run(10);
    if (!isLost) lab.finish();
    lab.run(120);
    t.same(lab.told(), isLost ? [BEGAN, BEGAN] : [BEGAN]);
    lab.finish();
    lab.run(2);
    t.match(lab.ops, { queue: { length: 0 }, last: { host: isLost ? 'n2' : 'n1' } });
  }
});

t.test('a test is sent at once, and only once', async (t) => {
  const lab = new NotifyCluster();
  lab.answer = () => 'x'.repeat(1000);
  for (const _ of [1, 2]) {
    lab.apply({ type: 'channelTest', name: 'ops' });
    lab.run(3);
  }
  t.same(lab.told(), ['test', 'test']);
  lab.run(600);
  t.match(lab, { sent: { length: 2 }, ops: { last: { host: 'n1', failures: 0, failure: /^x{297}\.\.\.$/ } } });
});

t.test('channels and their queues have limits', async (t) => {
  const lab = new NotifyCluster();
  t.match(lab.add('ops'), { ok: true, changed: false });
  t.match(lab.add('ops', 5), { error: { code: 'N3X_CONFLICT' } });
  for (let count = 1; count < CHANNELS_MAX; count++) lab.add(`more-${count}`);
  t.match(lab.add('last'), { error: { code: 'N3X_REFUSED' } });
  for (let count = 0; count < NOTICES_MAX + 3; count++) lab.apply({ type: 'channelTest', name: 'ops' });
  lab.run(3);
  t.match(lab.sent, { length: 1, 0: { notices: { length: NOTICES_MAX }, dropped: 3 } });
  t.equal(lab.ops?.dropped, 0);
});

t.test('a paused cluster sends only tests, and its warnings once it goes on', async (t) => {
  const lab = new NotifyCluster();
  lab.apply({ type: 'clusterSet', settings: { paused: true } });
  reach(lab, false, 600);
  t.same(lab.told(), []);
  lab.apply({ type: 'channelTest', name: 'ops' });
  lab.run(5);
  t.equal(lab.told().length, 1);
  lab.apply({ type: 'clusterSet', settings: { paused: false } });
  lab.run(600);
  t.same(lab.told().slice(1), [BEGAN]);
});

/** The codes and messages that a channel gets when n3 goes away with its VM `web`. */
function toldOfLoss(before: (lab: NotifyCluster) => void): string[] {
  const lab = new NotifyCluster();
  lab.create('web');
  lab.assign('web', 3);
  before(lab);
  reach(lab, false, 70);
  return lab.sent.flatMap(({ notices }) => notices.map(({ warning }) => `${warning?.code}: ${warning?.message}`));
}

t.test('a host that goes as it has announced loses no VM', async (t) => {
  const codes = (before: (lab: NotifyCluster) => void) => toldOfLoss(before).map((line) => line.split(':')[0]);
  const restart = { type: 'hostRestarting', hostId: 3, bootId: 'b' } as const;
  t.same(
    codes(() => undefined),
    ['HostUnreachable', 'VmLost'],
  );
  t.same(
    codes((lab) => lab.apply({ ...restart, cause: 'shutdown' })),
    ['HostOff'],
  );
  t.same(
    codes((lab) => lab.apply(restart)),
    [],
  );
  const overdue = (lab: NotifyCluster) =>
    lab.apply({ type: 'hostRestartOver', hostId: 3, index: lab.apply(restart).index, cause: 'overdue' });
  t.same(codes(overdue), ['HostUnreachable', 'VmLost']);
});

t.test('the message about a lost host says where and when its VMs start', async (t) => {
  const [host, vm] = toldOfLoss(() => undefined);
  t.match(host, /^HostUnreachable: n3 is unreachable\. web starts on n[12] at \d\d:\d\d:\d\d UTC$/);
  t.match(vm, /^VmLost: host n3 is unreachable; .*\. web starts on n[12] at /);
  const [many] = toldOfLoss((lab) => {
    for (const name of ['a', 'b', 'c', 'd']) {
      lab.create(name, { failover: 'stay' });
      lab.assign(name, 3);
    }
  });
  t.match(many, /UTC\. a waits for n3\. b waits for n3\. `n3xctl cluster status` has its other VMs$/);
});
