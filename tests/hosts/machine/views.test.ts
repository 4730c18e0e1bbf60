/** Views begin and end while Linux writes without a rest, through an I/O thread. The bitmaps must miss no write. */
import { copyFile, readFile, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { scratch } from '@n3x/agent/base/test-scratch';
import * as bitmaps from '@n3x/agent/drivers/guests/disk-bitmaps';
import * as views from '@n3x/agent/drivers/guests/disk-views';
import { findRawDisk } from '@n3x/agent/drivers/guests/guest-disks';
import { whilePaused, withControl } from '@n3x/agent/drivers/guests/guest-pause';
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { SmallMachine } from './small-machine.ts';

const timeout = 20 * 60_000;
t.setTimeout(timeout);
const BYTES = 16 * 1_048_576;
const ROUNDS = 100;
const WRITER = `while :; do
  /tools/dd if=/dev/urandom of=/dev/vda bs=4k count=$((RANDOM % 9 + 1)) seek=$((RANDOM % 4000)) oflag=direct status=none
  /tools/dd if=/dev/urandom of=/dev/vda bs=128k count=1 seek=$((RANDOM % 128)) conv=fsync status=none
done`;

const directory = await scratch(t);
async function emptyFile(name: string): Promise<string> {
  const path = join(directory, name);
  await writeFile(path, '');
  await truncate(path, BYTES);
  return path;
}
const image = await emptyFile('disk');
const machine = await SmallMachine.start(t, timeout, {
  programs: 'dd',
  modules: 'virtio_pci virtio_blk',
  hardware: `-m 256M -qmp unix:${directory}/control,server=on,wait=off -object iothread,id=io -device virtio-blk-pci,drive=vda,iothread=io -drive id=vda,if=none,format=raw,file=${image},cache.direct=on,aio=io_uring,discard=unmap`,
});
const guest = { name: 'db', pid: machine.pid, hypervisor: 'qemu', note: () => Promise.resolve() };
await machine.must(`for writer in 1 2 3; do (set -e; ${WRITER}) >/dev/null 2>&1 & done`);

async function newDisk(): Promise<bitmaps.NamedDisk> {
  const node = await withControl(guest, (control) => findRawDisk(control, guest, image));
  return { name: views.newViewName(), node: node?.node ?? '', bytes: BYTES };
}

async function begin(): Promise<bitmaps.NamedDisk> {
  const view = await newDisk();
  await withControl(guest, async (control) => {
    await views.addFile(control, view, await emptyFile(view.name));
    await views.formatFile(control, view);
    await bitmaps.recordWrites(control, [{ ...view, name: `mark-${view.name}` }]);
    await views.startViews(control, [view]);
    await views.exportViews(control, [view]);
  });
  return view;
}

async function read(view: bitmaps.NamedDisk, into = Buffer.alloc(BYTES), ranges = [{ offset: 0, length: BYTES }]) {
  await using client = await bitmaps.connectToExport(guest, view.name);
  for (const range of ranges) await client.read([range], into.subarray(range.offset));
  return into;
}

await t.test('each patched clone is the disk at one moment', { timeout }, async (t) => {
  for (let round = 1; round <= ROUNDS / 4; round++) {
    const disk = await newDisk();
    const clone = join(directory, 'clone');
    await withControl(guest, (control) => bitmaps.recordWrites(control, [disk]));
    await copyFile(image, clone);
    await withControl(guest, (control) => views.addFile(control, disk, clone));
    let moment = Buffer.alloc(0);
    await whilePaused(guest, async (control) => {
      if (control !== undefined) await views.startPatches(control, [disk]);
      moment = await readFile(image);
    });
    await until('it is patched', timeout, () => withControl(guest, (control) => views.haveFinished(control, [disk])));
    await withControl(guest, (control) => views.endViews(control, disk.name));
    t.ok(moment.equals(await readFile(clone)));
  }
});

await t.test('each replica equals its view', { timeout }, async (t) => {
  const { qemu } = await withControl(guest, (control) => control.execute('query-version'));
  t.equal(await withControl(guest, bitmaps.supportsViews), qemu.major >= 9);
  if (qemu.major < 9) return;
  const first = await begin();
  const start = await read(first);
  const replica = Buffer.from(start);
  let base = first;
  let changedBytes = 0;
  for (let round = 1; round <= ROUNDS; round++) {
    const view = await begin();
    const changes = (await bitmaps.writtenSince(guest, { ...base, name: `mark-${base.name}` })) ?? [];
    changedBytes += changes.reduce((sum, { length }) => sum + length, 0);
    await read(view, replica, changes);
    if (!replica.equals(await read(view))) t.fail(`the replica of round ${round} differs`);
    await withControl(guest, async (control) => {
      await views.endViews(control, view.name);
      await bitmaps.endRecords(control, `mark-${base.name}`);
    });
    base = view;
  }
  t.ok(changedBytes > BYTES, `the guest has changed ${changedBytes} bytes`);
  t.ok(start.equals(await read(first)), 'the first view has kept its moment below all others');
  await withControl(guest, (control) => views.endViews(control));
  t.equal(await machine.must('dmesg | grep -c "I/O error" || :'), '0\n');
});
