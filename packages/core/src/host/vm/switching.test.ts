import t from 'tap';
import { sampleSpec } from '../../machine/sample.ts';
import type { VmSpecInput } from '../../model/vm/vm.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import type { ObservedSwitch } from '../../ports/switch.ts';
import { Host } from './model-host.test-data.ts';

const WELL = { failed: ['old.service'], failedBefore: ['old.service'] };
const BROKEN = { failed: ['app.service', 'old.service'], failedBefore: ['old.service'] };

/** A host whose guest switches. The model driver ignores both actions, so the test shows their effects. */
class Switching extends Host {
  last: ObservedSwitch | undefined;

  constructor(changes: Partial<VmSpecInput> = {}) {
    super();
    this.run('web', { switch: true, ...changes });
    this.settle();
    this.driver.boot();
    this.settle();
  }

  /** Asks for a new build. Returns the actions that follow. */
  update(changes: Partial<VmSpecInput> = {}): string[] {
    const spec = sampleSpec({ ...this.vm().spec, ...changes });
    const result = this.cluster.apply({ type: 'vmUpdate', name: 'web', spec, rebuild: true });
    if (!result.ok) throw new Error(result.error.message);
    return this.settle();
  }

  show(signs: Partial<ObservedVm>): string[] {
    Object.assign(this.driver.vms.get('web') ?? {}, signs);
    return this.settle();
  }

  /** The driver has begun a switch to the installed build. */
  begins(attempt = 1): void {
    const { revision, status } = this.vm();
    const about = { runner: status.currentRunner ?? '', generation: revision?.generation ?? 1, attempt };
    this.last = { ...about, phase: 'activating', sinceMs: this.nowMs };
    this.show({ lastSwitch: this.last });
  }

  reaches(news: Partial<ObservedSwitch>): string[] {
    this.last = this.last && { ...this.last, ...news };
    return this.show(this.last ? { lastSwitch: this.last } : {});
  }
}

function inSwitch(changes: Partial<VmSpecInput> = {}): Switching {
  const host = new Switching(changes);
  host.update();
  host.begins();
  return host;
}

t.test('a guest keeps its new system after the verdict, and the history has that runner', async (t) => {
  const host = new Switching();
  t.same(host.update(), ['build web', 'switch web']);
  host.begins();
  t.match(host.vm().status, { phase: /^running$/, reason: /^Switching$/, switching: true });
  t.same(host.reaches({ phase: 'trial', units: WELL }), ['keep web']);
  host.reaches({ phase: 'kept' });
  const { status, revision } = host.vm();
  t.same(
    [revision?.state, revision?.runner, status.switchedRunner],
    ['ready', status.currentRunner, status.currentRunner],
  );
  t.not(status.bootedRunner, status.currentRunner);
  t.same([status.reason, status.switching], ['', undefined]);
});

t.test('without a verdict in the log, no timer is cancelled', async (t) => {
  const host = inSwitch();
  Object.assign(host.driver.vms.get('web') ?? {}, { lastSwitch: { ...host.last, phase: 'trial', units: WELL } });
  t.same(host.look(true).actions, []);
  host.reaches({ phase: 'reverted' });
  t.match(host.vm().revisions?.at(-1)?.message, /^the guest rolled back by itself/);
});

t.test('a bad system goes back by a switch, and by a reboot if that fails too', async (t) => {
  const host = inSwitch();
  t.same(host.reaches({ phase: 'trial', units: BROKEN, problem: 'code 4' }), ['build web', 'switch web']);
  t.equal(host.vm().revisions?.at(-1)?.message, 'app.service failed in the guest');
  host.begins();
  t.same(host.reaches({ phase: 'trial', units: BROKEN }).slice(0, 1), ['stop web']);
  t.equal(host.vm().status.rebootCause?.message, 'its switch has failed: app.service failed in the guest');
});

t.test('probes and an activation have the time of a boot, and all of it again after a freeze', async (t) => {
  const host = inSwitch({ readyTimeoutSeconds: 100 });
  host.reaches({ phase: 'trial', units: WELL, probeSaid: 'connection refused' });
  host.nowMs += 99_000;
  host.show({ thawedAtMs: host.nowMs });
  host.nowMs += 99_000;
  host.settle();
  t.equal(host.vm().revision?.restores, undefined);
  host.nowMs += 1000;
  host.settle();
  t.equal(host.vm().revisions?.at(-1)?.message, 'not ready 100 s after its switch: connection refused');
});

t.test('a new daemon asks the guest before it judges', async (t) => {
  const host = inSwitch();
  host.nowMs += 3_600_000;
  t.same(host.reaches({ phase: 'unknown' }), []);
  t.same(host.reaches({ phase: 'trial', units: WELL }), ['keep web'], 'it may have stood still meanwhile');
  t.same(host.reaches({ isApproved: true, sinceMs: host.nowMs }), []);
  host.nowMs += 3_600_000;
  t.same(host.settle().slice(0, 1), ['stop web'], 'a guest that never confirms must reboot');
  const interrupted = inSwitch();
  t.same(interrupted.reaches({ phase: 'interrupted' }), ['switch web']);
});

t.test('a good system is confirmed before the next build begins', async (t) => {
  const host = inSwitch();
  host.reaches({ phase: 'trial', units: WELL });
  host.nowMs += 5000;
  t.same(host.update(), ['keep web']);
  t.same(host.reaches({ phase: 'kept' }), ['build web', 'switch web']);
});

t.test('a timer that beats a good verdict leads to another switch, but not for ever', async (t) => {
  const host = inSwitch();
  host.reaches({ phase: 'trial', units: WELL });
  t.same(host.reaches({ phase: 'reverted' }), ['switch web']);
  host.begins(3);
  t.same(host.reaches({ phase: 'reverted' }).slice(0, 1), ['stop web']);
  t.match(host.vm().status.rebootCause?.message, /^its guest rolled back each time/);
});

t.test('a health probe that fails before the switch is not asked', async (t) => {
  const probes = (unhealthy: Partial<ObservedVm>) => {
    const host = new Switching({
      readiness: { type: 'agent' },
      health: { probe: { type: 'command', argv: ['true'] } },
    });
    host.show(unhealthy);
    host.update();
    host.nowMs += 60_000;
    return host
      .look()
      .actions.flatMap((action) => (action.type === 'switch' ? action.probes.map(({ type }) => type) : []));
  };
  t.same(probes({}), ['agent', 'command']);
  t.same(probes({ unhealthy: true }), ['agent']);
});

t.test('a new build must keep the ports that answer, and the way back need not', async (t) => {
  const host = new Switching();
  const asked: boolean[] = [];
  const perform = host.driver.perform.bind(host.driver);
  host.driver.perform = (action, nowMs) => {
    if (action.type === 'switch') asked.push(action.keepsPorts);
    return perform(action, nowMs);
  };
  host.update();
  host.begins();
  host.reaches({ phase: 'trial', probeSaid: 'tcp port 443: no answer' });
  host.nowMs += host.vm().spec.readyTimeoutSeconds * 1000;
  host.settle();
  t.same([asked, host.vm().revision?.restores], [[true, false], 1]);
});

t.test('a guest that cannot switch reboots, and its VM says why', async (t) => {
  const causeAfter = (act: (host: Switching) => string[]) => {
    const host = new Switching({ source: { kind: 'inline' } });
    t.ok(act(host).includes('stop web'));
    return host.vm().status.rebootCause?.message;
  };
  const refuse = (host: Switching) => {
    host.update();
    host.begins();
    return host.reaches({ phase: 'refused', problem: 'its kernel has changed' });
  };
  const after = (signs: Partial<ObservedVm>) => (host: Switching) => [...host.show(signs), ...host.update()];
  t.equal(causeAfter(refuse), 'its kernel has changed');
  t.equal(
    causeAfter((host) => host.update({ memoryMib: 777 })),
    'the update changes its memory',
  );
  t.equal(
    causeAfter((host) => host.update({ source: { kind: 'inline', diskIops: 100 } })),
    'the update changes its disk-iops',
  );
  t.equal(causeAfter(after({ ready: false })), 'its guest was not ready');
  t.equal(causeAfter(after({ runState: 'paused' })), 'its guest was paused (paused)');
});

t.test('an activation gets more time than the probes', async (t) => {
  const host = inSwitch({ readyTimeoutSeconds: 100 });
  host.nowMs += 499_000;
  t.same(host.settle(), []);
  t.equal(host.vm().revision?.restores, undefined);
  host.nowMs += 1000;
  host.settle();
  t.match(
    host.vm().revisions?.at(-1)?.message,
    /^the activation has not ended within 500 s: .* raise --ready-timeout$/,
  );
});

t.test('the history names the changed units that NixOS has not restarted', async (t) => {
  const host = inSwitch();
  host.reaches({ phase: 'trial', units: WELL, skipped: ['vault.service'] });
  const { state, message } = host.vm().revision ?? {};
  t.same([state, message], ['ready', 'NixOS leaves vault.service on the previous version until a restart']);
});

t.test('without the setting an update reboots, and the setting alone changes nothing', async (t) => {
  const host = new Switching({ switch: undefined });
  t.same(host.update(), ['build web', 'stop web', 'start web']);
  t.equal(host.vm().status.rebootCause, undefined);
  host.cluster.apply({ type: 'vmUpdate', name: 'web', spec: { ...host.vm().spec, switch: true }, rebuild: false });
  t.same(host.settle(), []);
});

t.test('old failures stay known while the guest makes its list anew', async (t) => {
  const host = new Switching();
  host.show({ units: { failed: ['old.service'], isComplete: true } });
  host.show({ units: { failed: [], isComplete: false } });
  host.update();
  t.same(host.vm().revision?.failedUnitsBefore, ['old.service']);
});

t.test('old failures stay known through a restart', async (t) => {
  const host = new Switching();
  host.show({ units: { failed: ['old.service'], isComplete: true } });
  host.cluster.apply({ type: 'vmSetPower', name: 'web', power: 'stopped' });
  host.settle();
  // As on a real host, these end with the process.
  Object.assign(host.driver.vms.get('web') ?? {}, { units: undefined, bootedRunner: undefined });
  host.settle();
  host.cluster.apply({ type: 'vmSetPower', name: 'web', power: 'running' });
  t.same(host.settle(), ['start web']);
  host.driver.boot();
  host.show({ units: { failed: [], isComplete: false } });
  host.update();
  t.same(host.vm().revision?.failedUnitsBefore, ['old.service']);
});
