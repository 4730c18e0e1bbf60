/** A failover never builds: other hosts hold the runner in advance. */
import t from 'tap';
import { until } from '../e2e/until.ts';
import { Lab } from './lab.ts';
import { createSlowVm, ctl, evaluated, failOver, SLOW_VM, slowVm } from './standby.ts';

t.setTimeout(30 * 60_000);

const ROOT = `/nix/var/nix/gcroots/microvm/.standby/${SLOW_VM}`;

const lab = await Lab.start({ hosts: 3 });
t.teardown(() => lab.destroy());
await lab.form();
const n2 = lab.host('n2');
const n3 = lab.host('n3');
// A busy machine must not end a lease.
await ctl(n2, ['cluster', 'set', 'lease-ttl=30s']);
const before = await createSlowVm(lab, 2);
const runner = before.status.built?.runner ?? '';

await t.test('the other hosts hold the runner, and say so', async (t) => {
  for (const host of [n2, n3]) {
    await host.must(['nix-collect-garbage'], { timeoutMs: 300_000 });
    t.equal((await host.run(['test', '-x', `${runner}/bin/microvm-run`])).code, 0, `${host.name} keeps it`);
  }
  t.not((await evaluated(lab.host('n1'))).length, 0, 'an evaluation leaves traces');
  t.match(await ctl(n2, ['vm', 'show', SLOW_VM]), /Standby: +ready on n2, n3\n/);
  t.match(await n2.ask('/v1/hosts/n1/forecast'), { vms: [{ name: SLOW_VM, runner: 'ready' }] });
});

await t.test('the VM starts elsewhere without an evaluation, and is released when it is deleted', async (t) => {
  const { vm } = await failOver(lab, before);
  t.equal(vm.status.bootedRunner, runner);
  for (const host of [n2, n3]) t.same(await evaluated(host), [], `${host.name} has evaluated nothing`);
  const [own, other] = vm.hostName === 'n2' ? [n2, n3] : [n3, n2];
  await slowVm(own, 'the third host stays ready', ({ standby }) => standby?.ready.join() === other.name);
  await ctl(own, ['vm', 'delete', SLOW_VM, '--yes']);
  for (const host of [own, other]) {
    await until(`${host.name} releases it`, 300_000, async () => (await host.run(['test', '-L', ROOT])).code === 1);
  }
  await other.must(['nix-collect-garbage'], { timeoutMs: 300_000 });
  t.equal((await other.run(['test', '-e', runner])).code, 1, 'Nix has collected it');
});
