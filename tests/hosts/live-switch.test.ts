/** A live switch may restart the network. The VMs of its host must not notice. */
import t from 'tap';
import { Lab } from './lab.ts';
import { Rollouts } from './rollout.ts';
import { createVm } from './vm.ts';

const lab = await Lab.start({ nixos: true });
t.teardown(() => lab.destroy());
await lab.form();
await createVm(lab, 'web');
const rollouts = new Rollouts(lab);

await t.test('a switch takes the network down for longer than a lease: the VM is not even frozen', async (t) => {
  const before = lab.watch.running('web');
  const host = lab.host(before[0]?.host ?? '');
  const seen = lab.watch.events.length;
  const activation = 'ip link set host0 down && sleep 12 && ip link set host0 up && touch /run/was-offline';
  await rollouts.start('blink', { activation }, [host]);
  t.same(await rollouts.ended(t, 'blink'), { [host.name]: 'updated' });
  t.match(await host.run(['test', '-e', '/run/was-offline']), { code: 0 });
  t.same(lab.watch.running('web'), before);
  t.same(
    lab.watch.events.slice(seen).filter(({ type }) => type === 'end'),
    [],
  );
});
