/** A running guest changes its networks, and keeps its disk. `../debian-guest.test.ts` does that with an image. */
import type { VmView } from '@n3x/core/api/schemas';
import t from 'tap';
import { Lab } from '../lab.ts';
import { nicsIn } from './nics.ts';

const timeoutMs = 900_000;
const timeout = timeoutMs;
t.setTimeout(3 * timeoutMs);
const lab = await Lab.start({ hosts: 2 });
t.teardown(() => lab.destroy());
await lab.form();
const n1 = lab.host('n1');
const sh = (script: string) => n1.must(['sh', '-ec', script], { timeoutMs });
const ctl = (line: string) => sh(`n3xctl --timeout 15m ${line}`);
const inside = (vm: string, script: string) => ctl(`vm ssh ${vm} -i /srv/key -- '${script}'`);
const vmOf = (name: string) => n1.ask<VmView>(`/v1/vms/${name}`);
await sh("ssh-keygen -q -t ed25519 -N '' -f /srv/key");
await ctl('network create backend --ipv4 10.7.0.0/24 --vxlan auto --hold 0 --wait');
await ctl('network create dmz --ipv4 10.8.0.0/24 --vxlan auto --hold 0 --wait');

const nicsOf = async (vm: string) => nicsIn(await inside(vm, 'ip address'));

await t.test('a generated guest joins, leaves and rolls back', { timeout }, async (t) => {
  await ctl('vm create app --memory 160M --volume data:16M:/data --ssh-key /srv/key.pub --wait');
  await inside('app', 'echo kept >/data/note; sync');
  await ctl('vm update app --net backend --net dmz --wait');
  const [backend, dmz] = await nicsOf('app');
  t.match(`${backend}, ${dmz}`, / 10\.7\.0\.\d+, \S+ 10\.8\.0\.\d+$/);

  await ctl('vm update app --net dmz --wait');
  t.same(await nicsOf('app'), [dmz], 'the NIC that stays has its MAC and its address');
  const [, earlier] = backend?.split(' ') ?? [];
  await ctl(`vm create heir --memory 160M --net backend,address=${earlier} --no-ssh --wait`);
  await ctl('vm rollback app --wait');
  t.same(await nicsOf('app'), [dmz], 'a rollback brings no network back');
  await ctl('vm update app --net backend --net dmz --wait');
  const [again, same] = await nicsOf('app');
  t.equal(same, dmz);
  t.equal(again?.split(' ')[1], (await vmOf('app')).allocation.addresses?.[0]?.ipv4?.address);
  t.not(again, backend, 'another VM has its earlier address');
  t.equal(await inside('app', `ping -c 1 -W 30 ${earlier} >/dev/null && cat /data/note`), 'kept\n');
  await ctl('vm delete app heir --yes --wait');
  t.same(lab.watch.violations, []);
});
