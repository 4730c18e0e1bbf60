/**
 * Rollouts on hosts with a real systemd and the double of NixOS (tests/nixos). The hosts themselves show how each case
 * ends: the running system, the next one to boot, and n3xd's state.
 */
import t from 'tap';
import { until } from '../e2e/until.ts';
import type { Settings } from '../nixos/settings.ts';
import { Lab } from './lab.ts';
import { at, madeOn, ROLLOUT_MS, Rollouts, SHORT, stateOf, versionOf } from './rollout.ts';

const lab = await Lab.start({ nixos: true });
t.teardown(() => lab.destroy());
await lab.form();
const rollouts = new Rollouts(lab);
const n2 = lab.host('n2');
const n3 = lab.host('n3');

const WEB = '[Service]\nExecStart=/usr/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n';

await t.test('a good rollout takes every host to its new system, also after a power cut', async (t) => {
  await rollouts.start('good', { units: { 'web.service': WEB } }, [], ['--health', 'unit:web']);
  t.same(await rollouts.ended(t, 'good'), { n1: 'updated', n2: 'updated', n3: 'updated' });
  await n3.crash();
  await n3.boot();
  await n3.answers();
  for (const host of lab.hosts) {
    t.same(await stateOf(host), at('good'), host.name);
    t.match(await host.unit('web.service', ['ActiveState']), { ActiveState: /^active$/ });
  }
});

/** Systems that a host must return from, by name: their problem, their settings, and options of the rollout. */
const BAD: Readonly<Record<string, readonly [string, Settings, readonly string[]]>> = {
  unhealthy: ['its health check fails', {}, ['--health', 'unit:nginx', ...SHORT]],
  daemonless: ['it has no n3xd', { faults: ['no-daemon'] }, SHORT],
  offline: ['it takes the network down', { faults: ['no-network'] }, SHORT],
  stuck: ['its activation hangs', { faults: ['hangs-before'] }, SHORT],
  slow: ['one of its units never finishes starting', { faults: ['hangs-after'] }, SHORT],
  broken: ['one of its units fails', { faults: ['unit-fails'] }, []],
};
for (const [version, [problem, settings, options]] of Object.entries(BAD)) {
  await t.test(`a host returns from a new system: ${problem}`, async (t) => {
    await rollouts.mustReturn(t, n2, version, settings, options);
  });
}

await t.test('a system that somebody switches to by hand meanwhile stays', async (t) => {
  const flake = await lab.configuration('by-hand', { label: 'by-hand' });
  const neverWell = ['--health', 'command:/usr/bin/test -e /run/never'];
  await rollouts.start('interrupted', { activation: 'touch /run/switched' }, [n3], neverWell);
  await madeOn(n3, '/run/switched');
  await until('the lock is free', ROLLOUT_MS, async () => {
    const { code } = await n3.run(['flock', '--nonblock', '/run/nixos/switch-to-configuration.lock', 'true']);
    return code === 0;
  });
  await n3.must(['nixos-rebuild', 'switch', '--flake', flake], { timeoutMs: ROLLOUT_MS });
  t.same(await rollouts.ended(t, 'interrupted'), { n3: 'returned' });
  t.same(await stateOf(n3), at('by-hand'));
});

await t.test('a host reboots into a system with another kernel, and keeps it', async (t) => {
  await rollouts.start('kernel', { kernel: '6.18.1' }, [n2]);
  t.same(await rollouts.ended(t, 'kernel'), { n2: 'updated' });
  t.same(await stateOf(n2), at('kernel'));
  t.equal(versionOf(await n2.must(['readlink', '/run/booted-system'])), 'kernel');
});

await t.test('any member tells what happened on a host, and what it runs', async (t) => {
  const log = await lab.host('n1').must(['n3xctl', 'rollout', 'logs', 'kernel', 'n2']);
  // Its lines are from before and after the reboot.
  t.match(
    log,
    /^\$ nixos-rebuild build [\s\S]* a reboot tries it\n[\s\S]* the checks passed\n[\s\S]* keeping \/nix\/store\//,
  );
  const lost = await lab.host('n1').must(['n3xctl', 'rollout', 'logs', 'unhealthy', 'n2']);
  t.match(lost, /going back to .*: the new system has no nginx\n/);
  const drift = await lab.host('n1').run(['n3xctl', 'host', 'drift', 'n2', 'n3']);
  t.equal(drift.code, 1);
  t.match(drift.stdout, /\nn2 +no drift\nn3 .*\n/);
  t.match(drift.stdout, /somebody has switched it since rollout interrupted/);
  const generations = await lab.host('n1').must(['n3xctl', 'host', 'generations', 'n2']);
  t.match(generations, / kernel +6\.18\.1 +running, booted, boot default\n$/);
  t.match(
    await lab.host('n1').must(['n3xctl', 'host', 'diff', 'n2', '1']),
    /\nReboot: +needed: kernel 6\.12\.1 → 6\.18\.1/,
  );
});

t.same(lab.watch.violations, []);
