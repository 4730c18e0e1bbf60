/** The kernel grows the volume of a mounted share. Containers may lack the right to that, so this needs a machine. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { CHECKOUT, unitFiles } from '../host-root.ts';
import { Lab } from '../lab.ts';

const script = await readFile(join(CHECKOUT, 'packages/agent/src/drivers/storage/volumes/share.sh'), 'utf8');
// systemd takes an empty unit as masked.
const files = { ...unitFiles({ 'n3xd.service': '' }), 'srv/share.sh': script };
const lab = await Lab.start({ hosts: 1, kind: 'machine', files: { n1: files } });
t.teardown(() => lab.destroy());

async function sh(commands: string): Promise<string> {
  const prelude = 'cd /srv; image=/srv/pool/volume.img; share() { sh share.sh "$@" >/dev/null; }';
  return (await lab.host('n1').must(['sh', '-ec', `${prelude}; ${commands}`], { timeoutMs: 600_000 })).trim();
}

const sizeMib = async () => Number(await sh('df --output=size -m persist | tail -n 1'));

await sh(`modprobe loop; mkdir pool persist; truncate -s 64M $image; mkfs.ext4 -q -T default -m 0 $image
  share mount $image /srv/persist; echo precious >persist/file`);

await t.test('while its guest runs', async (t) => {
  await sh('truncate -s 300M $image; share grow $image /srv/persist');
  t.ok((await sizeMib()) > 250);
});

await t.test('at a start', async (t) => {
  await sh('share unmount /srv/persist; truncate -s 600M $image');
  t.match(await sh('share grow-and-mount $image /srv/persist 2>&1'), /on-line resizing/);
  t.ok((await sizeMib()) > 500);
  t.equal(await sh('cat persist/file'), 'precious');
});
