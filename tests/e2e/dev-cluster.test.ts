/** A daemon as `npm start` runs it. As root, it lacks the capability for networks. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { DevCluster } from '../../scripts/dev-cluster/cluster.ts';
import { takePlace } from '../../scripts/dev-cluster/place.ts';
import { launch } from '../web/browser.ts';
import { person } from '../web/person.ts';
import { outputOf, run } from './cluster.ts';

const timeout = 300_000;
t.setTimeout(timeout);
const browser = await launch();
t.teardown(() => browser.close());
const directory = await mkdtemp(join(tmpdir(), 'n3x-dev-'));
const cluster = new DevCluster(await takePlace(directory), new AbortController().signal);
t.teardown(async () => {
  await cluster.end(true);
  await rm(directory, { recursive: true, force: true });
});

await t.test('a qcow2 image can be uploaded', { timeout }, async (t) => {
  await cluster.start(['n1']);
  const { socket } = cluster.first;
  await cluster.control.must(socket, ['cluster', 'init']);
  await cluster.formed();
  const raw = join(directory, 'cloud.raw');
  await writeFile(raw, Buffer.alloc(2 ** 20, 1));
  await outputOf('qemu-img', run('qemu-img', ['convert', '-O', 'qcow2', raw, join(directory, 'cloud.qcow2')]));
  const me = await person(t, browser, socket, directory);
  await me.follow('Images');
  await me.press('Add image');
  await me.pick('cloud.qcow2');
  t.equal(await me.attempt(), '');
  await me.sees('tr', /cloud-qcow2.*ready/);
});
