/** n3xd asks a real systemd nothing about VMs that do not change, and still notices each change. */
import t from 'tap';
import { until } from '../e2e/until.ts';
import { Lab } from './lab.ts';
import { createVm } from './vm.ts';

const WAIT_MS = 120_000;
/** First on the PATH of n3xd. */
const SYSTEMCTL = '/run/current-system/sw/bin/systemctl';

const lab = await Lab.start({ hosts: 1 });
t.teardown(() => lab.destroy());
await lab.form();
const n1 = lab.host('n1');
for (const name of ['web-1', 'web-2', 'off']) await createVm(lab, name);
await n1.must(['n3xctl', 'vm', 'stop', 'off', '--wait']);

await t.test('work on one VM asks about no other, and a new unit needs no reload', async (t) => {
  await n1.write({
    'var/logging': '#!/bin/sh\necho "$*" >>/var/calls\nexec /usr/bin/systemctl "$@"\n',
    'var/calls': '',
  });
  await n1.must(['install', '-D', '/var/logging', SYSTEMCTL]);
  await createVm(lab, 'new');
  const calls = await n1.read('var/calls');
  t.same([...new Set(calls.match(/(?<=@)\S+/g))], ['new.service']);
  t.notMatch(calls, /daemon-reload/);
  t.has(await n1.unit('microvm@new.service', ['Restart']), { Restart: 'no' });
});

await t.test('a drop-in that is removed comes back', async (t) => {
  const dropIn = '/run/systemd/system/microvm@web-2.service.d/50-n3x.conf';
  await n1.must(['rm', dropIn]);
  await t.resolves(until('n3xd writes it', WAIT_MS, async () => (await n1.run(['test', '-e', dropIn])).code === 0));
});

await t.test('a stopped VM whose unit is started by hand is stopped again', async (t) => {
  await n1.must(['/usr/bin/systemctl', 'start', 'microvm@off.service']);
  const isStopped = async () => (await n1.read('var/calls')).includes('stop --no-block microvm@off.service');
  await t.resolves(until('n3xd stops it', WAIT_MS, isStopped));
});

await t.test('a VM whose process is killed starts again, and the other one stays', async (t) => {
  const [killed] = lab.watch.running('web-1');
  const other = lab.watch.running('web-2');
  await n1.must(['/usr/bin/systemctl', 'kill', '--signal=SIGKILL', 'microvm@web-1.service']);
  await until('it runs again', WAIT_MS, async () => lab.watch.running('web-1').some(({ pid }) => pid !== killed?.pid));
  t.same(lab.watch.running('web-2'), other);
});
