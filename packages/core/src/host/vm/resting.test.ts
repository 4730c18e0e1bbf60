import t from 'tap';
import type { ObservedVm } from '../../ports/driver.ts';
import { FULL_PASS_MS } from '../worker.ts';
import { Host } from './model-host.test-data.ts';
import { reconcile } from './reconcile.ts';
import { RestingVms } from './resting.ts';

/** A host with two running VMs. `pass` returns the names of the VMs that got a step, and the actions. */
function restingHost() {
  const host = new Host();
  host.run('a');
  host.run('b');
  host.settle();
  host.driver.boot();
  host.settle();
  host.nowMs += FULL_PASS_MS;
  const resting = new RestingVms();
  const observed: ObservedVm[] = host.driver.observe();
  const pass = (): string[] => {
    const stepped = new Set<string>();
    const { cluster, backoff, inFlight, nowMs, lease } = host;
    // Each step asks this.
    backoff.stale = (name) => {
      stepped.add(name);
      return false;
    };
    const volumes = { observed: new Map(), copies: new Map(), failure: () => undefined };
    const clocks = { nowMs, bootMs: nowMs, wallMs: nowMs, lease };
    const own = { hostId: 1, configured: undefined, observed, inFlight, backoff, volumes, networks: new Map() };
    const { actions } = reconcile({ state: cluster.state, ...own, ...clocks }, resting);
    return [...stepped, ...actions.map(({ type }) => type)];
  };
  return { host, resting, observed, pass };
}

t.test('a VM that runs as it should is skipped until the next full pass', async (t) => {
  const { host, resting, pass } = restingHost();
  t.same(pass(), ['a', 'b']);
  t.same(pass(), []);
  t.ok(resting.areAllTimeless);
  host.nowMs += FULL_PASS_MS;
  t.same(pass(), ['a', 'b']);
  t.same(resting.missed, []);
});

t.test('a change of one VM, or of its observation, gives only that VM a step', async (t) => {
  const { host, resting, observed, pass } = restingHost();
  pass();
  observed.splice(0, 1, ...host.driver.observe().slice(0, 1));
  t.same(pass(), ['a']);
  host.cluster.apply({ type: 'vmRestart', name: 'b' });
  t.same(pass(), ['b', 'stop']);
  t.notOk(resting.areAllTimeless);
});

t.test('the full pass makes up for a change that was missed, and says so', async (t) => {
  const { host, resting, observed, pass } = restingHost();
  pass();
  Object.assign(observed[0] ?? {}, { unhealthy: true });
  t.same(pass(), []);
  host.nowMs += FULL_PASS_MS;
  pass();
  t.same(resting.missed, ['a']);
});
