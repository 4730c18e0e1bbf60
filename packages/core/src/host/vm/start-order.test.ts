import t from 'tap';
import { Host } from './model-host.test-data.ts';

const LIMIT = { afterTimeoutSeconds: 30 };

/** app after db after dns, all on this host. dns has started, and is not ready. */
function chain(): Host {
  const host = new Host();
  host.run('dns', { readyTimeoutSeconds: 3_600 });
  host.run('db', { after: ['dns'], ...LIMIT });
  host.run('app', { after: ['db'], ...LIMIT });
  host.settle();
  return host;
}

/** Lets time pass in steps of a second. Returns the actions. */
function pass(host: Host, seconds: number): string[] {
  return Array.from({ length: seconds }, () => {
    host.nowMs += 1_000;
    return host.settle();
  }).flat();
}

function events(host: Host) {
  return [...host.cluster.state.events()].filter(({ reason }) => reason === 'StartedOutOfOrder');
}

t.test('each VM starts once its predecessor is ready, and says for whom it waits', async (t) => {
  const host = chain();
  t.match(host.vm('db').status, { reason: 'WaitsForVm', message: 'waits for dns to get ready, for at most 30 s' });
  host.driver.boot();
  t.same(host.settle(), ['start db']);
  host.driver.boot();
  t.same(host.settle(), ['start app']);
  t.same(events(host), []);
});

t.test('the time limit of a VM begins when its predecessor has had its turn', async (t) => {
  const host = chain();
  t.same(pass(host, 28), []);
  t.same(pass(host, 2), ['start db']);
  t.same(pass(host, 27), []);
  t.same(pass(host, 3), ['start app']);
  t.same(
    events(host).map(({ message, severity }) => `${severity}: ${message}`),
    ['dns', 'db'].map((name) => `warning: started without ${name}, which was not ready within --after-timeout`),
  );
});

t.test('a new daemon still says that the VM started out of order, and a start in order ends that', async (t) => {
  const host = chain();
  pass(host, 30);
  host.order.startWaits.clear();
  host.driver.boot();
  host.settle();
  t.same(host.vm('db').status.skipped, [{ name: 'dns', why: 'late' }]);
  host.cluster.apply({ type: 'vmRestart', name: 'db' });
  t.same(host.settle(), ['stop db', 'start db']);
  t.same([host.vm('db').status.skipped, events(host).length], [undefined, 1]);
});

t.test('nobody waits for a VM that is stopped or deleted, or once the order is removed', async (t) => {
  const stopped = chain();
  stopped.cluster.apply({ type: 'vmSetPower', name: 'dns', power: 'stopped' });
  t.ok(stopped.settle().includes('start db'));
  t.match(events(stopped), { length: 1, 0: { severity: 'info', message: /dns, which was stopped/ } });
  const deleted = chain();
  deleted.cluster.apply({ type: 'vmDelete', name: 'db' });
  t.ok(deleted.settle().includes('start app'));
  const freed = chain();
  const { after: _, ...spec } = freed.vm('db').spec;
  freed.cluster.apply({ type: 'vmUpdate', name: 'db', spec, rebuild: false });
  t.same(freed.settle(), ['start db']);
});

t.test('a VM that runs is left alone when its predecessor stops', async (t) => {
  const host = chain();
  for (const _ of [1, 2, 3]) {
    host.driver.boot();
    host.settle();
  }
  host.cluster.apply({ type: 'vmSetPower', name: 'db', power: 'stopped' });
  t.same(pass(host, 5), ['stop db']);
  for (const name of ['dns', 'app']) t.equal(host.vm(name).status.phase, 'running');
});

t.test('VMs on a cycle, as a restore can make it, start after their limit', async (t) => {
  const host = chain();
  const db = host.vm('db');
  host.cluster.state.put({ ...db, spec: { ...db.spec, after: ['app'] } });
  t.same(pass(host, 31).sort(), ['start app', 'start db']);
});

t.test('a predecessor that crashes and waits again and again has only one turn', async (t) => {
  const host = chain();
  const actions = Array.from({ length: 90 }, () => {
    const { process } = host.driver.vms.get('db') ?? {};
    if (process !== undefined && host.nowMs - process.startedAtMs >= 10_000) host.driver.crash('db', host.nowMs);
    return pass(host, 1);
  });
  t.same(actions.flat().slice(0, 2), ['start db', 'start app']);
});

t.test('a restart or an update waits for a predecessor that boots, but not for one that is failing', async (t) => {
  const host = chain();
  for (const _ of [1, 2, 3]) {
    host.driver.boot();
    host.settle();
  }
  host.driver.probe('db', 'slow');
  host.settle();
  host.cluster.apply({
    type: 'vmUpdate',
    name: 'app',
    spec: { ...host.vm('app').spec, memoryMib: 1024 },
    rebuild: false,
  });
  t.same(host.settle(), ['build app', 'stop app', 'start app']);
  t.match(events(host), [{ severity: 'warning', message: 'started without db, which was already failing' }]);
  host.driver.boot();
  host.settle();
  for (const name of ['db', 'app']) host.cluster.apply({ type: 'vmRestart', name });
  t.same(host.settle().sort(), ['start db', 'stop app', 'stop db']);
  host.driver.boot();
  t.same(host.settle(), ['start app']);
});
