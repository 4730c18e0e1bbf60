import t from 'tap';
import type { Killed } from '../../model/vm/killed.ts';
import { Host } from './model-host.test-data.ts';

/** A host with a running VM. From now on its driver kills the VM at each stop. */
function killing(cause: Killed['cause']): Host {
  const host = new Host();
  host.run();
  host.settle();
  let killed: Killed | undefined;
  const observe = host.driver.observe.bind(host.driver);
  const perform = host.driver.perform.bind(host.driver);
  host.driver.observe = () => observe().map((vm) => (killed === undefined ? vm : { ...vm, killed }));
  host.driver.perform = (action, nowMs) => {
    const pid = observe()[0]?.process?.pid;
    if (action.type === 'stop' && pid !== undefined) killed = { cause, seconds: 60, pid };
    return perform(action, nowMs);
  };
  return host;
}

function warnings({ cluster }: Host): string[] {
  const events = [...cluster.state.events()].filter(({ reason }) => reason === 'StoppedHard');
  return events.map(({ severity, message }) => `${severity}: ${message}`);
}

t.test('each stop that had to kill is one warning, and stays in the status', async (t) => {
  const host = killing('timeout');
  host.cluster.apply({ type: 'vmRestart', name: 'web' });
  host.settle();
  t.match(host.vm().status, { killed: { cause: 'timeout' }, pid: Number });
  t.equal(warnings(host).length, 1);
  t.match(
    warnings(host)[0],
    /^warning: killed because it did not shut down within 60 s.*update web --stop-timeout 120s`$/,
  );
  host.cluster.apply({ type: 'vmSetPower', name: 'web', power: 'stopped' });
  host.settle();
  t.equal(warnings(host).length, 2);
});

t.test('a killed VM is removed only when the cluster knows of the kill', async (t) => {
  const host = killing('unasked');
  host.cluster.apply({ type: 'vmDelete', name: 'web' });
  host.round();
  t.same(host.look().actions, [], 'its report may still be lost');
  host.settle();
  t.equal(host.cluster.state.vm('web'), undefined);
  t.match(warnings(host), [/hypervisor cannot ask a guest to shut down/]);
});
