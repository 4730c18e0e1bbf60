import t from 'tap';
import { NO_LEASE } from '../../ports/driver.ts';
import { Host } from './model-host.test-data.ts';

const HELD = { nowMs: 0, untilMs: 1, problem: null };
const LAPSED = { nowMs: 1, untilMs: 1, problem: null };

/** A host whose VM runs under a lease. */
function running(changes: Parameters<Host['run']>[1] = {}): Host {
  const host = new Host();
  host.run('web', changes);
  host.settle();
  host.driver.boot();
  host.settle();
  host.nowMs += 2_000;
  return host;
}

function reasons(host: Host): string[] {
  return [...host.cluster.state.events()].filter(({ about }) => about.name === 'web').map(({ reason }) => reason);
}

t.test('a lease starts nothing that is fenced while the log has the host as shut down', async (t) => {
  const host = new Host();
  host.run('web');
  host.lease = { ...HELD, isShutDown: true };
  host.settle();
  t.same([host.vm().status.reason, host.vm().status.pid], ['HostShutDown', undefined]);
  host.lease = HELD;
  host.settle();
  t.type(host.vm().status.pid, 'number');
});

t.test('without a lease nothing is started that is fenced; with one it is, whatever the restart policy', async (t) => {
  const host = new Host();
  host.run('web', { restart: { policy: 'never' } });
  host.lease = LAPSED;
  host.settle();
  t.match(host.vm().status, {
    phase: 'starting',
    reason: 'WaitsForLease',
    message: 'its host asks the leader for a lease',
  });
  host.lease = { ...LAPSED, problem: 'systemd-run failed' };
  host.settle();
  t.match(host.vm().status, { phase: 'failed', reason: 'FenceFailed', message: /systemd-run failed$/ });
  host.lease = HELD;
  t.ok(host.settle().includes('start web'));
});

t.test('a VM that stays needs no lease', async (t) => {
  const host = new Host();
  host.run('web', { failover: 'stay' });
  host.lease = LAPSED;
  t.ok(host.settle().includes('start web'));
});

t.test('what the watchdog has ended starts again with the next lease, and no restart policy counts it', async (t) => {
  const host = running({ restart: { policy: 'never' } });
  host.driver.fence('web');
  host.lease = LAPSED;
  t.same(host.settle(), []);
  t.match(host.vm().status, { phase: 'starting', reason: 'LeaseLost', message: /^its host lost its lease/ });
  host.lease = HELD;
  t.same(host.settle(), ['start web']);
  t.equal(host.vm().status.startedAgain, undefined);
});

t.test('the cluster is told of it also when its host has a lease again at once', async (t) => {
  const host = running();
  host.driver.fence('web');
  t.same(host.settle(), ['start web']);
  host.driver.boot();
  host.settle();
  t.same(reasons(host).slice(-2), ['LeaseLost', 'Running']);
  const event = [...host.cluster.state.events()].find(({ reason }) => reason === 'LeaseLost');
  t.match(event, { severity: 'warning', message: /the fencing watchdog killed the VM/ });
});

t.test('it is told also of a VM that was starting', async (t) => {
  const host = new Host();
  host.run('web');
  host.settle();
  t.equal(host.vm().status.phase, 'starting');
  host.nowMs += 2_000;
  host.driver.fence('web');
  t.same(host.settle(), ['start web']);
  t.ok(reasons(host).includes('LeaseLost'));
});

t.test('a VM that is killed by anything else has ended by itself, lease or not', async (t) => {
  for (const failover of ['restart', 'stay'] as const) {
    const host = running({ failover, restart: { policy: 'never' } });
    host.driver.crash('web', host.nowMs, null);
    host.lease = LAPSED;
    host.settle();
    host.lease = HELD;
    t.same(host.settle(), [], failover);
    t.match(host.vm().status, { phase: 'failed', reason: 'Exited', message: /^the process ended by SIGKILL/ });
  }
});

t.test('a start that came too late for the lease is no failure, and is made with the next one', async (t) => {
  const host = running();
  host.driver.fence('web');
  host.driver.failing.set('start', { ok: false, reason: NO_LEASE, message: 'too late', retriable: true });
  for (let times = 0; times < 5; times++) {
    host.lease = HELD;
    host.settle();
    t.match(host.vm().status, { phase: 'starting', reason: '' });
    host.lease = LAPSED;
    host.settle();
    host.nowMs += 1_000;
  }
  host.driver.failing.clear();
  host.lease = HELD;
  t.same(host.settle(), ['start web']);
});
