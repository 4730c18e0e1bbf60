import t from 'tap';
import { sampleSpec } from '../../machine/sample.ts';
import type { DriverAction } from '../../ports/driver.ts';
import { Host } from './model-host.test-data.ts';

/** A host that builds `web`, and has for a long time. */
function building(): Host {
  const host = new Host();
  host.run();
  const [build] = host.look().actions;
  if (build === undefined) throw new Error('a build');
  host.inFlight.set('web', build);
  return host;
}

t.test('a build goes on as long as its VM is to run it', (t) => {
  const host = building();
  t.same(host.look().unwanted, []);
  host.cluster.apply({ type: 'vmSetPower', name: 'web', power: 'running' });
  host.cluster.apply({ type: 'vmRestart', name: 'web' });
  t.same(host.look().unwanted, []);
  t.end();
});

t.test('a build ends once its VM is deleted, stopped, or is to run another one', (t) => {
  const deleted = building();
  deleted.cluster.apply({ type: 'vmDelete', name: 'web' });
  t.same(deleted.look().unwanted, ['web']);

  const stopped = building();
  stopped.cluster.apply({ type: 'vmSetPower', name: 'web', power: 'stopped' });
  t.same(stopped.look().unwanted, ['web']);

  const updated = building();
  const spec = sampleSpec({ memoryMib: 300 });
  const result = updated.cluster.apply({ type: 'vmUpdate', name: 'web', spec, rebuild: false });
  t.equal(result.ok, true);
  t.same(updated.look().unwanted, ['web']);
  t.end();
});

t.test('a build ends once its VM is another host’s', (t) => {
  const host = building();
  t.same(host.look().unwanted, []);
  host.cluster.apply({ type: 'vmDelete', name: 'web' });
  const epoch = host.vm().assignment?.epoch ?? 0;
  host.cluster.apply({ type: 'vmRemoved', hostId: 1, name: 'web', uid: host.vm().uid, epoch });
  t.equal(host.cluster.state.vm('web'), undefined);
  t.same(host.look().unwanted, ['web'], 'gone');
  host.cluster.create('web', {});
  t.same(host.look().unwanted, ['web'], 'a later one of its name');
  t.end();
});

t.test('only builds are ended', (t) => {
  const host = building();
  const stop: DriverAction = { type: 'stop', name: 'web', uid: host.vm().uid, timeoutSeconds: 60 };
  host.inFlight.set('web', stop);
  host.cluster.apply({ type: 'vmDelete', name: 'web' });
  t.same(host.look().unwanted, []);
  t.end();
});
