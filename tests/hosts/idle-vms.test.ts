/** n3xd asks a real systemd about all its VMs at once, and still notices each change. */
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

await t.test('VMs that do not change cost one call together', async (t) => {
  await n1.write({
    'var/logging': '#!/bin/sh\necho "$*" >>/var/calls\nexec /usr/bin/systemctl "$@"\n',
    'var/calls': '',
  });
  await n1.must(['install', '-D', '/var/logging', SYSTEMCTL]);
  const units = await until('n3xd has asked', WAIT_MS, async () => {
    const found = (await n1.read('var/calls')).match(/microvm@\S+/g) ?? [];
    return found.length >= 3 && found;
  });
  t.same([...new Set(units)], ['microvm@*.service']);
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
