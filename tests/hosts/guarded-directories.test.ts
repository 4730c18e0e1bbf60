/** The units of microvm.nix run scripts below `current` and `booted` as root. The VMs' user must not choose them. */
import type { VmView } from '@n3x/core/api/schemas';
import t from 'tap';
import { until } from '../e2e/until.ts';
import { Lab } from './lab.ts';
import { STATE_DIRECTORY } from './microvm-units.ts';
import { createVm } from './vm.ts';

const timeoutMs = 300_000;
const WEB = `${STATE_DIRECTORY}/web`;

const lab = await Lab.start({ hosts: 1 });
t.teardown(() => lab.destroy());
await lab.form();
const host = lab.host('n1');
const sh = (script: string) => host.must(['sh', '-ec', script], { timeoutMs });
const asUser = (script: string) =>
  host.must(['setpriv', '--reuid=microvm', '--regid=kvm', '--clear-groups', 'sh', '-ec', `cd ${WEB}; ${script}`]);
const movable = () =>
  asUser('for one in current booted n3x.json ../web ../.volumes; do if mv $one $one-moved; then echo $one; fi; done');
const mainPid = () => sh('systemctl show --value -p MainPID microvm@web');
await createVm(lab, 'web', { args: ['--failover', 'stay'] });

await t.test('the user moves none of them, also after a restart of the unit by hand', async (t) => {
  t.equal(await movable(), '');
  await sh('systemctl restart microvm@web');
  t.equal(await movable(), '');
});

await t.test('n3xd takes the directories back from under a running VM', async (t) => {
  await sh('n3xctl vm restart web --wait');
  const before = await mainPid();
  await host.daemon('stop');
  await sh(`chown -R microvm:kvm ${WEB}; chmod 0755 ${WEB}; systemd-tmpfiles --create microvm.conf
    rm -r /run/systemd/system/microvm-set-booted@web.service.d; systemctl daemon-reload`);
  await host.daemon('start');
  await until('the drop-in is back', timeoutMs, async () =>
    (await sh('systemctl show -p User microvm-set-booted@web')).includes('root'),
  );
  t.equal(await movable(), '');
  t.equal(await mainPid(), before);
});

await t.test('a refused log keeps the VM neither from shutting down nor from starting', async (t) => {
  await sh(
    'install -m 600 /dev/null /srv/private; echo secret >/srv/private; n3xctl vm update web --stop-timeout 60s --wait',
  );
  // The restart above has left root's record under this name.
  await sh(`rm -f ${WEB}/killed.json`);
  await asUser('ln -sf /srv/private console.log; touch toplevel; mkfifo switch; mkdir killed.json');
  t.match(await host.ctl(['vm', 'logs', 'web']), { stdout: /^$/, stderr: /console.log is not a regular file/ });
  await sh('n3xctl vm stop web --wait');
  t.equal((await host.ask<VmView>('/v1/vms/web')).status.killed, undefined);
  await asUser('ln -s /srv booted');
  await sh('n3xctl vm start web --wait');
  t.equal(await sh(`readlink ${WEB}/booted`), await sh(`readlink ${WEB}/current`));
  t.equal(await sh('cat /srv/private'), 'secret\n');
});

await t.test("a released VM restarts with microvm.nix's own units, and is adopted again", async (t) => {
  await sh('n3xctl vm release web; systemctl restart microvm@web');
  const before = await mainPid();
  t.not(before, '0\n');
  await sh('n3xctl vm adopt web --host n1');
  t.equal(await movable(), '');
  t.equal(await mainPid(), before);
  await sh('n3xctl vm delete web --yes --wait');
  t.equal(await sh(`find ${STATE_DIRECTORY} /run/systemd/system -name '*web*'`), '');
});
