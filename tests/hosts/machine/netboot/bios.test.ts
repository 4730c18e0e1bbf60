/** A machine with a BIOS, whose data disk comes first, loses its power at each step of an install. */
import t from 'tap';
import { until } from '../../../e2e/until.ts';
import { must, run } from '../../run-command.ts';
import { accept, DATA, LONG_MS, MAIN, Scene, WIPE } from './scene.ts';

t.setTimeout(6 * LONG_MS);
t.plan(14);

const scene = await Scene.start(t, 'bios', { loader: 'grub', grubDevice: '/dev/disk/by-n3x/main' });
const { machine } = scene;
const n1 = scene.lab.host('n1');
const attempt = (line: string) => n1.ctl(line.split(' '), { timeoutMs: LONG_MS });
scene.hardware.push('-set', 'device.main.addr=0x10');
await must(['sgdisk', '--clear', '--new=1:0:0', '--change-name=1:disk-main-root', scene.image(DATA)]);
const untouched = await scene.checksums(MAIN, DATA);

await machine.boot();
let found = await scene.discovered();
t.match(found, { firmware: 'bios', disks: [{ name: 'vda', serial: DATA }, { serial: MAIN }] }, 'the disks are swapped');
const twin = { code: 7, stderr: /n3\.spare-1.* has a partition disk-main-root too/ };
t.match(await attempt(`${accept(found)} ${WIPE}`), twin, 'a disk with an equal label is refused');
t.match(await attempt(accept(found)), { code: 7, stderr: /nothing to mount/ }, 'an empty disk needs --wipe');
t.equal(await scene.checksums(MAIN, DATA), untouched, 'both disks are unchanged');

await machine.must(['sgdisk', '--change-name=1:photos', '/dev/vda']);
await until('the installer reports the new label', LONG_MS, async () =>
  (await scene.discovery()).machines[0]?.disks[0]?.labels.includes('photos'),
);
const data = await scene.checksums(DATA);

/** Accepts the machine, and waits until its installer begins a step. */
async function installUntil(step: string, ...flags: string[]): Promise<void> {
  const from = (await machine.console()).length;
  await scene.ctl([accept(found), ...flags].join(' '));
  await scene.says(`n3 ${step}`, from);
}

/** Cuts the power. The next installer must write nothing for as long as the earlier accept counts. */
async function cut(when: string, disks: string): Promise<void> {
  await machine.crash();
  const before = await scene.checksums(MAIN, DATA);
  await machine.boot();
  found = await scene.discovered();
  const { message } = await until('the install fails', LONG_MS, async () =>
    (await scene.discovery()).installs.find(({ step }) => step === 'failed'),
  );
  t.match(message, `accept its new code. ${disks}`, `a power cut ${when} ends the install`);
  t.equal(await scene.checksums(MAIN, DATA), before, 'nothing is written after it');
}

await installUntil('fetches its layout', WIPE);
await cut('before the wipe', 'No disk was touched');

await installUntil('lays out its disks', WIPE);
await until('the disk has a partition', LONG_MS, async () =>
  (await run(['sfdisk', '--dump', scene.image(MAIN)])).stdout.includes('disk-main-'),
);
await cut('during the layout', 'Its named disks may be changed');

await installUntil('writes its system', WIPE);
await machine.must(['sh', '-c', 'echo kept >/mnt/letter && sync']);
await machine.must(['sh', '-c', 'until ls -d /mnt/nix/store/*-linux-*; do sleep 0.5; done'], { timeoutMs: LONG_MS });
await cut('during the copy of the system', 'Its named disks may be changed');

await installUntil('is installed, and reboots');
await machine.crash();
await machine.boot();
await scene.isMember();
const root = await machine.must(['findmnt', '-no', 'SOURCE', '/']);
t.equal(root, '/dev/vdb3\n', 'after a power cut at the end, it boots from its disk and joins');
t.equal(await machine.read('letter'), 'kept\n', 'an accept without --wipe keeps data');
t.equal(await scene.runVm(), 'n3', 'it runs a VM');
t.equal(await scene.checksums(DATA), data, 'the other disk is unchanged');
