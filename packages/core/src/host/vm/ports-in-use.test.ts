import t from 'tap';
import { sampleSpec } from '../../machine/sample.ts';
import type { DriverOutcome } from '../../ports/driver.ts';
import { Host } from './model-host.test-data.ts';
import { driverVm } from './want.ts';

type Failure = Extract<DriverOutcome, { ok: false }>;

function inUse(...ports: number[]): Failure {
  const message = `host port ${ports[0]} is in use by nginx (pid 7)`;
  return { ok: false, reason: 'PortInUse', message, retriable: true, ports };
}

/** A VM whose only start so far found its port in use. */
function failed(changes: Parameters<Host['run']>[1] = {}, port = 20_001): Host {
  const host = new Host();
  host.run('web', changes);
  host.driver.failing.set('start', inUse(port));
  host.settle();
  return host;
}

t.test('a VM whose port is in use gets another one, is built with it, and starts', (t) => {
  const host = failed();
  t.match(host.vm().status, { phase: 'starting', reason: 'PortInUse', message: /^host port 20001 is in use by nginx/ });
  const { ports } = host.look();
  t.match(ports, [{ type: 'vmPortsInUse', hostId: 1, name: 'web', ports: [20_001] }]);
  for (const command of ports) t.match(host.cluster.apply(command), { ok: true, changed: true });
  host.driver.failing.clear();
  t.same(host.look().ports, [], 'said once');
  t.same(host.settle(), ['build web', 'start web'], 'at once');
  host.driver.boot();
  host.settle();
  t.match(host.vm(), { status: { phase: 'running', reason: '' }, allocation: { hostPorts: [20_002] } });
  t.end();
});

t.test('a port that the user chose is for the user to free', (t) => {
  const forwards = [{ guestPort: 80, hostPort: 8080 }];
  const host = failed({ source: { kind: 'inline', interfaces: [{ type: 'user' }], forwards } }, 8080);
  t.match(host.vm().status, { phase: 'failed', reason: 'PortInUse' });
  t.same(host.look().ports, []);
  host.driver.failing.clear();
  host.nowMs += 60_000;
  t.same(host.settle(), ['start web'], 'tried again by itself');
  t.end();
});

t.test('a build that forwards the port before is not brought back with a rollback', (t) => {
  const host = new Host();
  host.run();
  host.settle();
  host.driver.boot();
  host.settle();
  const first = host.vm().status.currentRunner;
  host.cluster.apply({ type: 'vmUpdate', name: 'web', spec: sampleSpec({ memoryMib: 300 }), rebuild: false });
  host.driver.failing.set('start', inUse(20_001));
  host.settle();
  for (const command of host.look().ports) host.cluster.apply(command);
  host.driver.failing.clear();
  host.settle();
  host.driver.boot();
  host.settle();
  t.match(host.vm(), { revision: { generation: 2, state: 'ready' }, allocation: { hostPorts: [20_002] } });

  t.match(host.cluster.apply({ type: 'vmRollback', name: 'web' }), { ok: true });
  t.match(host.vm().revision, { restores: 1, runner: first });
  t.equal(driverVm(host.vm(), 1).restore, undefined);
  host.settle();
  host.driver.boot();
  host.settle();
  t.match(host.vm(), { revision: { restores: 1, state: 'ready' }, status: { phase: 'running' } });
  t.not(host.vm().status.bootedRunner, first);
  t.end();
});
