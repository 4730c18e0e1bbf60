/** Guests that the previous release has started go through an upgrade, host by host. The guests say what they notice. */
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import t, { type Test } from 'tap';
import { PREVIOUS_RELEASE } from '../../e2e/released.ts';
import { until } from '../../e2e/until.ts';
import { OTHER_PACKAGE, PACKAGE } from '../host-root.ts';
import type { Login } from './login.ts';
import { PATIENCE_MS, startScene } from './scene.ts';

const BOOT_ID = 'cat /proc/sys/kernel/random/boot_id';
/** PCI and ACPI devices, virtio devices with their features, and MACs. The generated guest does not scan PCI. */
const HARDWARE = `cd /sys; echo $(grep -s . bus/pci/devices/*/modalias bus/acpi/devices/*/hid bus/virtio/devices/*/device \
  bus/virtio/devices/*/features class/net/eth*/address)`;
const VIRTIO_DISK = /\/device:0x0002\b/;
const VIRTIO_BALLOON = /\/device:0x0005\b/;

const scene = await startScene(t, false, PREVIOUS_RELEASE);
const { lab, ctl } = scene;
const first = lab.host('n1');
await first.must(['sh', `${PACKAGE}/lib/n3x/examples/tiny-image/make.sh`, '/srv/images'], { timeoutMs: PATIENCE_MS });
await ctl('image create tiny /srv/images/disk.raw --wait');
await scene.create('whole', '--image tiny --disk 256M --memory 256M --net home --ready console:n3x-guest-ready');

async function answer(login: Login, script: string): Promise<string> {
  const line = await login.ask(script);
  if (!line) throw new Error(`the guest does not answer ${script}`);
  return line;
}

async function visit(name: string) {
  const { status } = await scene.settled(name);
  const login = await scene.login(name);
  const hardware = (await answer(login, HARDWARE)).split(' ');
  return { name, login, pid: status.pid, bootId: await answer(login, BOOT_ID), hardware };
}

const guests = [await visit('db'), await visit('whole')];
const todaysCtl = (line: string) =>
  first.must([`${OTHER_PACKAGE}/bin/n3xctl`, '--timeout', '6m', ...line.split(' ')], { timeoutMs: PATIENCE_MS });
const hasRisen = async () => (await ctl('events --kind cluster -o json')).includes('CommandFormatRaised');

async function upgrade(t: Test, name: string): Promise<void> {
  const host = lab.host(name);
  await host.switchBuild();
  await host.daemon('restart');
  await host.answers();
  await lab.isWhole();
  const { commandFormats } = await host.ask<{ commandFormats: [number, number] }>('/v1/version');
  t.same(commandFormats, COMMAND_FORMATS, `${name} is new`);
  for (const { name, login, pid, bootId } of guests) {
    t.equal((await scene.settled(name)).status.pid, pid, `${name} has its process`);
    t.equal(await answer(login, BOOT_ID), bootId);
  }
}

async function moveAll(t: Test, to: string): Promise<void> {
  for (const guest of guests) {
    const { name, login } = guest;
    if ((await scene.settled(name)).hostName === to) continue;
    t.match(await ctl(`vm migrate ${name} --live --to ${to} --wait`), /moved live/, `${name} moves to ${to}`);
    t.strictSame([await login.goesOn(), await login.lost(), await answer(login, BOOT_ID)], [true, 0, guest.bootId]);
    guest.pid = (await scene.settled(name)).status.pid;
  }
}

/** Runs a command that boots a guest again, and returns the hardware that the guest then finds. */
async function hardwareAfter(t: Test, guest: (typeof guests)[number], line: string): Promise<string[]> {
  guest.login.close();
  await todaysCtl(`${line} --wait`);
  const { login, bootId, hardware } = await visit(guest.name);
  login.close();
  t.not(bootId, guest.bootId, `${line} boots it`);
  guest.bootId = bootId;
  return hardware;
}

const used = await Promise.all(guests.map(async ({ name }) => (await scene.vm(name)).hostName));
const names = lab.hosts.map(({ name }) => name);
const last = names.find((name) => !used.includes(name)) ?? '';
const early = names.filter((name) => name !== last);

await t.test('upgraded hosts adopt their guests', async (t) => {
  for (const name of early) await upgrade(t, name);
});

await t.test('the guests migrate live to the released build, and back', async (t) => {
  await moveAll(t, last);
  await moveAll(t, early[0] ?? '');
  t.notOk(await hasRisen());
});

await t.test('they migrate live after the last upgrade', async (t) => {
  await upgrade(t, last);
  await until('the format has risen', PATIENCE_MS, hasRisen);
  await moveAll(t, last);
});

for (const guest of guests) {
  const { name, hardware } = guest;
  await t.test(`${name} keeps its hardware`, async (t) => {
    t.match(hardware.join(' '), VIRTIO_DISK);
    t.match(hardware.join(' '), VIRTIO_BALLOON);
    t.strictSame(await hardwareAfter(t, guest, `vm restart ${name}`), hardware);
    t.strictSame(await hardwareAfter(t, guest, `vm update ${name} --memory 272M`), hardware, 'also with a new runner');
  });
}

await t.test('the lab sees no second boot beside a running guest', async (t) => {
  t.same(lab.watch.violations, []);
});
