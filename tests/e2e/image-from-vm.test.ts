/** Images from the disks of VMs, on two real daemons. `tests/hosts/debian-guest.test.ts` boots one. */
import { randomBytes } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { namesIn } from '@n3x/agent/base/files';
import type { ImageView } from '@n3x/core/api/image-routes';
import { bootOf } from '@n3x/core/model/vm/vm';
import t from 'tap';
import { ctl, items, ok, SLOW_MS } from './backup-tools.ts';
import { Cluster, type Host, until } from './cluster.ts';

const MIB = 1_048_576;
const DISK = Buffer.concat([Buffer.alloc(MIB), randomBytes(MIB), Buffer.alloc(5 * MIB), randomBytes(MIB)]);
const SMALL = '--memory 64M --no-ssh --stop-timeout 1s --wait';

t.setTimeout(2 * SLOW_MS);
const cluster = await Cluster.formed(2);
t.teardown(() => cluster.destroy());
const one = cluster.host(0);
const two = cluster.host(1);
await cluster.takesVms();
const pool = (host: Host, ...path: string[]) => join(host.stateDirectory, '.volumes', ...path);
const show = (name: string) => one.json<ImageView>(['image', 'show', name]);
const dataOf = async (name: string) => readFile(pool(two, 'images', (await show(name)).id, 'volume.img'));
const noSnapshotIsLeft = () =>
  until('the snapshot is gone', SLOW_MS, async () => (await namesIn(pool(two, 'snapshots'))).length === 0);

await writeFile(join(one.directory, 'disk.raw'), DISK);
await ok(one, `image create first ${join(one.directory, 'disk.raw')} --raw`);
await ok(
  one,
  `vm create web --image first --volume root:8M --volume data:4M --firmware bios --disk-bus sata --host ${two.name} ${SMALL}`,
);

await t.test('a running VM on another host gives an image, and a VM from it gets the same machine', async (t) => {
  t.match(await ctl(one, 'image create base --from-vm web'), {
    code: 0,
    stdout: /^image base: ready, disk of 8.*, as after a power cut$/m,
    stderr: /every file of the disk.*it lacks the volume data/s,
  });
  t.ok(DISK.equals(await dataOf('base')));
  t.match(await ok(one, 'image show base'), /Source: +VM web.*Taken: +while the VM ran.*Machine: +--firmware bios/s);
  await noSnapshotIsLeft();
  await ok(one, `vm create app --image base --volume root:8M --nic e1000 --host ${one.name} ${SMALL}`);
  t.has(bootOf((await one.vm('app')).spec.source), { firmware: 'bios', diskBus: 'sata', nic: 'e1000' });
  const other = await ctl(one, 'vm create other --image base --disk-bus virtio --no-ssh --no-start');
  t.match(other.stderr, 'the system in image base ran with --disk-bus sata');
  t.match((await ctl(one, 'image create base --from-vm web')).stderr, 'image base exists');
});

await t.test('an image waits for a daemon that is killed, and outlives its VM', async (t) => {
  await ok(one, 'vm stop web --wait');
  await ok(one, 'image create again --from-vm web --no-wait');
  await two.kill('SIGKILL');
  await two.start();
  await until('it is ready', SLOW_MS, async () => {
    const { code, stdout } = await ctl(one, 'image show again');
    return code === 0 && /State: +ready/.test(stdout);
  });
  await ok(one, 'vm snapshot web clean --wait');
  await ok(one, 'image create data --from-vm web --snapshot clean --volume data');
  await ok(one, 'vm delete web --yes');
  t.ok(DISK.equals(await dataOf('again')));
  t.equal((await show('again')).moment?.consistency, 'stopped');
  t.has(await show('data'), { content: { bytes: 4 * MIB, usedMib: 0 }, source: 'VM web, volume data' });
  await noSnapshotIsLeft();
});

await t.test('wrong input gets one line, and leaves nothing', async (t) => {
  const refusals = {
    '--from-vm nobody': /nobody/,
    'disk.raw --from-vm app': /leave the URL or file out/,
    'disk.raw --quiesce': /give --from-vm too/,
    '--from-vm app --snapshot never': /never/,
    '--from-vm app --pool fast': /has no pool fast/,
    '--from-vm other': /does not exist yet/,
  };
  for (const [words, text] of Object.entries(refusals)) {
    const { code, stderr } = await ctl(one, `image create wrong ${words}`);
    t.not(code, 0, words);
    t.match(stderr, text);
  }
  t.same(
    (await items<ImageView>(one, 'image list')).map(({ name }) => name),
    ['again', 'base', 'data', 'first'],
  );
});
