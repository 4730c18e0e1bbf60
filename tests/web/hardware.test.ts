/** A stranger changes the hardware of VMs: Chromium, two real daemons and real guests. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { Cluster, until } from '../e2e/cluster.ts';
import { launch, PATIENCE_MS, show } from './browser.ts';
import { person } from './person.ts';

const timeout = 900_000;
const SLOW_MS = 3 * PATIENCE_MS;

t.setTimeout(3 * timeout);
const browser = await launch();
t.teardown(() => browser.close());
const cluster = await Cluster.formed(2, 'linux');
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const ctl = (line: string) => n1.ok(line.split(' '), { timeoutMs: SLOW_MS });
const open = (t: Test, width: number) => person(t, browser, n1.socket, cluster.directory, { width });
const reaches = (name: string, phase: string) =>
  until(`${name} is ${phase}`, SLOW_MS, async () => {
    const vm = await n1.vm(name);
    return vm.phase === phase && vm.status.observedGeneration === vm.generation && vm;
  });
await ctl('network create lan --ipv4 10.20.0.0/24');

/** Adds a disk, a port and a second network. `between` runs before the network. */
async function extend(t: Test, me: Awaited<ReturnType<typeof open>>, name: string, between?: () => Promise<void>) {
  const before = await n1.vm(name);
  await me.follow('VMs');
  await me.follow(name, 'main');
  await me.follow('Hardware', '.tabs');
  await me.sees('tr', `${before.ports[0]?.hostPort} → 80`);
  await me.look('hardware');

  await me.press('Add disk');
  await me.fill({ Size: '32M', 'Mount point': '/srv' });
  if (name === 'own') await me.answer(/hides any files that the guest has in \/srv/, 'Accept');
  else await me.submit('add-disk', /gets the empty disk data of 32M/);
  await me.press('Add port');
  await me.fill({ 'Guest port': '80' });
  if (before.power === 'running') await me.tick('Now, with a restart');
  await me.submit('add-port', /adds \d+ → 80.*keeps \d+ → 80/);
  await between?.();
  await me.press('Add network');
  await me.choose('Network', 'lan');
  await me.submit('add-network', /adds lan \(10\.20\.0\.\d+, .*keeps User networking/);
  await me.sees('tr', /Card 2.*lan.*10\.20\.0\./);
  await me.look('hardware-after');

  const after = await n1.vm(name);
  t.same(after.ports.slice(0, -1), before.ports, 'the first port stays');
  t.same(after.allocation.macs.slice(0, -1), before.allocation.macs, 'the first card keeps its MAC');
  const uids = ({ volumes = [] }: typeof after) => volumes.map(({ uid }) => uid);
  t.same(uids(after).slice(0, -1), uids(before), 'the first disk stays');
  return after;
}

await t.test('a running NixOS guest, at 1280 pixels', { timeout }, async (t) => {
  await ctl('vm create web --memory 160M --host n1 --volume logs:16M:/logs --forward 80 --label tier=edge --no-ssh');
  await reaches('web', 'running');
  const me = await open(t, 1280);
  const printed = () => readFile(join(n1.stateDirectory, 'web/console.log'), 'latin1');
  const prints = (text: string) =>
    until(`the guest prints ${text}`, SLOW_MS, async () => (await printed()).includes(text));
  const shutdowns = async () => (await printed()).split('power button pressed').length;
  await extend(t, me, 'web', async () => {
    await prints('mounted /srv');
    const { ports, status } = await reaches('web', 'running');
    for (const { hostPort } of ports) t.equal((await fetch(`http://127.0.0.1:${hostPort}/`)).status, 200);

    await me.press('Detach disk data');
    t.match(await me.dryRun(), /would fail.*stop it/);
    await me.press('Cancel', 'dialog');
    await me.follow('VMs');
    await me.sees('tr', /web.*running.*\d+% of 1.*M of 160M.*→80.*tier=edge.*never/);
    await me.look('list');
    await me.follow('Cluster');
    await me.sees('[aria-label=Pools] tr', /n1 default.* of .*48M/);
    await me.sees('dt:text-is("Never backed up") + dd', 'web');
    await me.look('cluster');

    await show(me.page, '/vms/web?tab=hardware');
    const asked = await shutdowns();
    await me.press('Reset');
    await me.press('Reset', 'dialog');
    await prints('mounted /srv from /dev/vdb, boot 2');
    t.not((await reaches('web', 'running')).status.pid, status.pid);
    await me.press('Stop');
    await me.tick('Hard stop: kill it now, as in a power cut');
    await me.look('hard-stop');
    await me.press('Stop', 'dialog');
    await reaches('web', 'stopped');
    t.equal(await shutdowns(), asked, 'neither the reset nor the hard stop has asked the guest');
  });

  await me.press('Detach disk data');
  await me.submit('detach', /Its data stays on n1/);
  await me.press('Attach disk data');
  await me.fill({ 'Mount point': '/var/srv' });
  await me.submit('attach', /gets the disk data, at \/var\/srv/);
  await me.press('Edit disk logs');
  await me.fill({ 'Mount point': '/var/log' });
  await me.submit('mount', /next start/);
  await me.press('Remove card 2');
  await me.submit('remove-network', /removes lan.*keeps User networking/);
  await me.press('Start');
  await prints('mounted /var/srv from /dev/vdb, boot 3');
  await prints('mounted /var/log');
  await ctl('vm stop web --force --wait');

  await me.press('Detach disk data');
  await me.submit('detach', /Its data stays/);
  await me.sees('h2', 'Detached disks');
  await me.look('detached');
  await me.press('Delete', '[aria-label="Detached disks"]');
  await me.sees('dialog', 'deletes all data');
  await me.press('Delete', 'dialog');
  await until('its data is gone', SLOW_MS, async () => (await n1.items(['volume', 'list'])).length === 1);
  t.same(me.errors, []);
});

await t.test('a stopped image-based VM, at 400 pixels', { timeout }, async (t) => {
  await ctl('vm create own --boot disk --disk 256M --firmware bios --cloud-init on --forward 80 --no-ssh --no-start');
  const me = await open(t, 400);
  await extend(t, me, 'own');
  await me.press('Edit Firmware');
  await me.choose('Firmware', 'UEFI');
  t.match(await me.dryRun(), 'n3x-efi');
  await me.look('firmware');
  t.equal(await me.attempt(), '');
  await me.press('Edit Boot order');
  await me.choose('Boot order', 'Network, then Disk');
  await me.submit('boot-order', /Boot order: disk → net,disk/);
  await me.press('Edit disk data');
  await me.choose('Bus', 'sata');
  await me.submit('bus', /bus=sata/);
  for (const text of [/Firmware.*UEFI/, /Network, then Disk/, /data.*sata/]) await me.sees('tr', text);

  await me.press('Start');
  await reaches('own', 'running');
  await me.press('Make a template');
  await me.fill({ 'Name of the image': 'base' });
  const { lines } = await me.submit('template', /base gets a copy of the disk root/);
  t.same(lines, ['n3xctl image create base --from-vm own']);
  await me.sees('tr', /base.*ready/);
  await ctl('vm stop own --force --wait');

  await me.follow('VMs');
  await me.press('Create VM');
  await me.fill({ Name: 'copy' });
  await me.choose('Disk image', 'base');
  t.match(await me.dryRun(), 'Placement');
  const button = await me.page.locator('dialog [type=submit]').boundingBox();
  t.ok(button && button.y + button.height <= 800, 'the button of a long form is on the screen');
  await me.look('create');
  t.same(me.errors, []);
});

await t.test('a VM says for whom it waits, and without whom it has started', { timeout }, async (t) => {
  await ctl('vm create dns --memory 160M --net none --no-ssh --ready console:NEVER --ready-timeout 1h');
  await ctl('vm create app --memory 160M --net none --no-ssh --no-start');
  const me = await open(t, 1280);
  await show(me.page, '/vms/app');
  await me.press('Edit');
  await me.fill({ 'Start after': 'dns', 'Time limit of the start order': '1h' });
  await me.submit('start-order', /Start after: adds dns.*not set → 1h/);
  await me.press('Start');
  await me.sees('.notice', /waits for dns to get ready/);
  await me.sees('dt:text-is("Starts after") + dd', 'dns (waits at most 60m)');
  await me.look('waiting');
  await ctl('vm stop dns --force');
  await me.sees('dt:text-is("Last start") + dd', 'started without dns, which was stopped');
  await me.press('Edit');
  await me.fill({ 'Start after': '', 'Time limit of the start order': '' });
  await me.submit('no-order', /Start after: removes dns/);
  await ctl('vm stop app --force --wait');
  t.same(me.errors, []);
});

await t.test('a live migration shows how far it is', { timeout }, async (t) => {
  await ctl('vm create db --memory 160M --net none --no-ssh');
  await reaches('db', 'running');
  const me = await open(t, 1280);
  await show(me.page, '/vms/db');
  await ctl('vm migrate db --live --bandwidth 1M');
  await me.sees('.notice:has(.meter)', /It is migrating to n\d.*copies its memory.*M of \d+M/);
  await me.sees('.strip', /moving db.*copies its memory/);
  await me.look('migration');
  await me.press('Cancel migration');
  await me.page.locator('.notice:has(.meter)').waitFor({ state: 'detached' });
  t.same(me.errors, []);
});
