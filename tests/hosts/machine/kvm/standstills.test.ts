/** KVM and a thin pool really stop a guest, and the code of n3xd finds that. */
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { START_ARGUMENTS } from '@n3x/core/model/move/live';
import { build } from 'esbuild';
import t from 'tap';
import { until } from '../../../e2e/until.ts';
import { PACKAGE } from '../../host-root.ts';
import { commonFile } from '../machine.ts';
import { BareMachine, machineOf, runnerOf } from './bare-machine.ts';
import { SLOW_MS } from './shell.ts';

const SECTORS_PER_MIB = 2_048;
const timeout = 2 * SLOW_MS;
t.setTimeout(2 * timeout);
const bare = await BareMachine.start();
t.teardown(() => bare.lab.destroy());

// One file loads much faster there than many sources.
const bundle = commonFile(bare.lab.place, 'examine.mjs');
const entryPoints = [join(import.meta.dirname, 'examine.ts')];
await build({ entryPoints, outfile: bundle.outside, bundle: true, platform: 'node', format: 'esm' });
// A module in it loads this script from its own folder.
const script = new URL('undo.sh', import.meta.resolve('@n3x/agent/drivers/guests/undo-guard'));
await copyFile(script, commonFile(bare.lab.place, 'undo.sh').outside);
const examine = (name: string) => bare.sh(`${PACKAGE}/lib/node ${bundle.inside} $(cat /srv/${name}/pid)`);
// `until` would repeat a program that cannot even start.
await bare.sh(`${PACKAGE}/lib/node ${bundle.inside} 1`);
const problemOf = (name: string) => until(`${name} has a problem`, SLOW_MS, async () => (await examine(name)) || false);

await t.test('an internal error of KVM is a problem', { timeout }, async (t) => {
  // The reset vector jumps to 0xa000:0. That is the memory of the graphics card, where KVM cannot fetch instructions.
  const firmware = String.raw`truncate -s 65520 jump.bin; printf '\352\0\0\0\240' >>jump.bin; truncate -s 64K jump.bin`;
  const runner = { ...runnerOf(machineOf('broken')), [START_ARGUMENTS]: '-bios jump.bin' };
  const guest = await bare.launch('broken', runner, firmware);
  await guest.prints(/KVM internal error/);
  t.match(await problemOf('broken'), /KVM could not execute the guest.*internal-error/);
  await bare.remove('broken');
});

await t.test('a full thin pool pauses the guest, and loses no write', { timeout }, async (t) => {
  const pool = (mib: number) => `0 ${mib * SECTORS_PER_MIB} thin-pool /dev/ram0 /dev/ram1 128 0 1 error_if_no_space`;
  await bare.sh(`modprobe brd rd_nr=2 rd_size=16384; modprobe dm-thin-pool
    dmsetup create pool --table '${pool(2)}'; dmsetup message pool 0 'create_thin 0'
    dmsetup create thin --table '0 ${64 * SECTORS_PER_MIB} thin /dev/mapper/pool 0'`);
  // udev would take the device back from the guest's user, so that gets a node of its own.
  const node = 'cp -a $(readlink -e /dev/mapper/thin) data.img';
  const guest = await bare.boot('thin', runnerOf(machineOf('thin', { disks: ['data'] })), node);
  const sum = await guest.ask('dd if=/dev/urandom of=/tmp/data bs=1M count=6 status=none; md5sum </tmp/data');
  const written = guest.ask('dd if=/tmp/data of=/dev/vdb bs=1M conv=fsync');
  t.match(await Promise.race([written, problemOf('thin')]), /paused, because the disk with its volumes is full/);
  t.match(await bare.sh('dmsetup status pool'), /out_of_data_space/);

  await bare.sh(`dmsetup reload pool --table '${pool(16)}'; dmsetup resume pool`);
  t.equal(await examine('thin'), '');
  t.match(await written, /6\+0 records out/);
  const read = (device: string) => `dd if=${device} bs=1M count=6 iflag=direct status=none | md5sum`;
  t.equal(await guest.ask(read('/dev/vdb')), sum);
  t.equal(await bare.sh(read('/dev/mapper/thin')), sum);
  t.notMatch(await guest.ask('dmesg | grep vdb'), /error/i);
});
