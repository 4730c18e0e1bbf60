/** Rollouts of systems that need a reboot, and rollouts with a power cut, on hosts with the double of NixOS (tests/nixos). */
import t from 'tap';
import { until } from '../e2e/until.ts';
import { Lab } from './lab.ts';
import { at, madeOn, ROLLOUT_MS, Rollouts, SHORT, stateOf } from './rollout.ts';

const lab = await Lab.start({ nixos: true });
t.teardown(() => lab.destroy());
await lab.form();
const rollouts = new Rollouts(lab);
const n2 = lab.host('n2');
const n3 = lab.host('n3');

await t.test('a host returns from a kernel that panics', async (t) => {
  await rollouts.mustReturn(t, n2, 'dead', { kernel: '6.18.2', faults: ['no-boot'] });
});

await t.test('a host returns from a system that boots and that nobody confirms', async (t) => {
  await rollouts.mustReturn(t, n2, 'silent', { kernel: '6.18.3', faults: ['no-daemon'] }, SHORT);
});

await t.test('a host that hangs at boot returns when somebody turns it off and on', async (t) => {
  await rollouts.mustReturn(t, n2, 'frozen', { kernel: '6.18.4', faults: ['hangs-at-boot'] }, [], async () => {
    await until('the boot hangs', ROLLOUT_MS, async () => (await n2.must(['cat', '/proc/1/comm'])).trim() === 'sleep');
    await n2.crash();
    await n2.boot();
  });
});

await t.test('a host that loses its power during a switch boots its previous system', async (t) => {
  await rollouts.mustReturn(
    t,
    n2,
    'cut',
    { kernel: '6.18.1', activation: 'touch /run/began', faults: ['hangs-before'] },
    [],
    async () => {
      await madeOn(n2, '/run/began');
      await n2.crash();
      await n2.boot();
    },
  );
});

await t.test('GRUB tries a kernel for one boot too', async (t) => {
  const loader = 'grub';
  await rollouts.start('grub', { loader }, [n3]);
  t.same(await rollouts.ended(t, 'grub'), { n3: 'updated' });
  await rollouts.mustReturn(t, n3, 'grub-dead', { loader, kernel: '6.18.4', faults: ['no-boot'] });
  await rollouts.start('grub-kernel', { loader, kernel: '6.18.5' }, [n3]);
  t.same(await rollouts.ended(t, 'grub-kernel'), { n3: 'updated' });
  t.same(await stateOf(n3), at('grub-kernel'));
});

t.same(lab.watch.violations, []);
