import t from 'tap';
import { warningsOf } from '../../machine/warning/warnings.ts';
import { vmSpecSchema } from '../../model/vm/vm.ts';
import { Backoff } from './backoff.ts';
import { Host } from './model-host.test-data.ts';

type Changes = NonNullable<Parameters<Host['run']>[1]>;

/** A host with a guest that ignores its power button. The guest has data, unless `changes` say otherwise. */
function withDeafGuest(changes: Changes = {}) {
  const host = new Host();
  host.run('web', { disposable: false, ...changes });
  host.settle();
  const guest = () => host.driver.vms.get('web');
  Object.assign(guest() ?? {}, { ready: true });
  host.settle();
  const perform = host.driver.perform.bind(host.driver);
  host.driver.perform = (action, nowMs) =>
    action.type === 'stop' && action.spares !== undefined
      ? { ok: false, reason: 'StopIgnored', message: 'it did not shut down within 60 s', retriable: false }
      : perform(action, nowMs);
  const { pid } = host.vm().status;
  return { host, guest, survives: () => guest()?.process?.pid === pid };
}

const warnings = ({ cluster }: Host) => warningsOf(cluster.state, 0).filter(({ kind }) => kind === 'vm');
const STOP = { type: 'vmSetPower', name: 'web', power: 'stopped' } as const;

t.test('an ignored stop leaves the guest running, says so, and asks once for each request', async (t) => {
  const { host, survives } = withDeafGuest();
  host.cluster.apply(STOP);
  t.same(host.settle(), ['stop web']);
  t.match(host.vm().status, { phase: /^running$/, reason: /^StopIgnored$/, message: /within 60 s.*stop web --force/ });
  t.same(
    warnings(host).map(({ code }) => code),
    ['StopIgnored'],
  );
  host.nowMs += 3_600_000;
  t.same(host.settle(), []);
  host.cluster.apply(STOP);
  t.same(host.settle(), ['stop web'], 'a second request asks again');
  host.backoff = new Backoff();
  t.same(host.settle(), ['stop web'], 'so does a new n3xd');
  t.ok(survives());
  host.cluster.apply({ ...STOP, power: 'running' });
  t.same(host.settle(), []);
  t.same([host.vm().status.reason, warnings(host)], ['', []]);
});

t.test('a guest that powers off later stays stopped, or restarts if that was asked', async (t) => {
  for (const [command, phase] of [
    [STOP, 'stopped'],
    [{ type: 'vmRestart', name: 'web' }, 'starting'],
  ] as const) {
    const { host, guest } = withDeafGuest();
    host.cluster.apply(command);
    host.settle();
    t.equal(host.vm().status.reason, 'StopIgnored');
    Object.assign(guest() ?? {}, { process: undefined, ready: false });
    host.settle();
    t.same([host.vm().status.phase, warnings(host)], [phase, []]);
  }
});

t.test('force, a reset and a deletion kill at once after an ignored stop', async (t) => {
  for (const command of [
    { ...STOP, force: true },
    { type: 'vmRestart', name: 'web', force: true },
    { type: 'vmDelete', name: 'web' },
  ] as const) {
    const { host, survives } = withDeafGuest();
    host.cluster.apply({ type: 'vmRestart', name: 'web' });
    host.settle();
    t.ok(survives());
    host.cluster.apply(command);
    host.settle();
    t.notOk(survives(), command.type);
  }
});

t.test('a guest without data, one with its own limit and a crashed one are killed', async (t) => {
  const cases: readonly [Changes, string?][] = [[{ disposable: true }], [{ stopTimeoutSeconds: 90 }], [{}, 'watchdog']];
  for (const [changes, runState] of cases) {
    const { host, guest } = withDeafGuest(changes);
    Object.assign(guest() ?? {}, { runState });
    host.cluster.apply(STOP);
    host.settle();
    t.equal(host.vm().status.phase, 'stopped');
  }
});

t.test('the limit that `k3s create` gives to its nodes kills none', async (t) => {
  const { host } = withDeafGuest({ stopTimeoutSeconds: 120, labels: { 'n3x/k3s-server': 'lab' } });
  host.cluster.apply(STOP);
  host.settle();
  t.match(host.vm().status, { phase: /^running$/, reason: /^StopIgnored$/ });
});

t.test('a paused guest is spared', async (t) => {
  const { host, guest, survives } = withDeafGuest();
  Object.assign(guest() ?? {}, { runState: 'paused' });
  host.cluster.apply(STOP);
  host.settle();
  t.ok(survives());
  t.match(host.vm().status.message, /^the guest is paused/);
});

t.test('a rename spares the guest', async (t) => {
  const { host, survives } = withDeafGuest();
  host.cluster.apply({ type: 'vmRename', name: 'web', to: 'www' });
  t.same(host.settle(), ['stop web']);
  t.ok(survives());
  t.match(host.vm('www').status.message, /vm reset www/);
  host.cluster.apply({ type: 'vmRestart', name: 'www', force: true });
  host.settle();
  t.notOk(survives());
});

t.test('an update waits for the guest, but the rollback of a build that does not boot kills', async (t) => {
  const { host, guest, survives } = withDeafGuest();
  const spec = vmSpecSchema.parse({ ...host.vm().spec, memoryMib: 256 });
  host.cluster.apply({ type: 'vmUpdate', name: 'web', spec, rebuild: false });
  host.settle();
  t.ok(survives());
  t.same([host.vm().status.reason, host.vm().revision?.state], ['StopIgnored', 'pending']);
  host.cluster.apply({ type: 'vmRestart', name: 'web', force: true });
  host.settle();
  const hanging = guest()?.process?.pid;
  host.nowMs += spec.readyTimeoutSeconds * 1000;
  host.settle();
  t.equal(host.vm().revision?.restores, 1);
  t.not(guest()?.process?.pid ?? hanging, hanging);
});

t.test('the policy for unhealthy guests kills one that has ignored a restart', async (t) => {
  const { restart } = vmSpecSchema.parse({ source: { kind: 'inline' }, restart: { unhealthySeconds: 30 } });
  const { host, guest, survives } = withDeafGuest({ restart });
  host.cluster.apply({ type: 'vmRestart', name: 'web' });
  host.settle();
  Object.assign(guest() ?? {}, { unhealthy: true });
  host.settle();
  t.ok(survives());
  host.nowMs += 30_000;
  host.settle();
  t.notOk(survives());
});
