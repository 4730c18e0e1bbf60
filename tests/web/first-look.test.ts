/** A new user finds the everyday things without searching: Chromium, and the real API of hosts in memory. */
import { guarded } from '@n3x/agent/access/test-access';
import { settle, withData } from '@n3x/agent/access/test-data';
import { runCli } from '@n3x/cli/testing/run-cli';
import type { Page } from 'playwright-core';
import t, { type Test } from 'tap';
import { launch, show } from './browser.ts';
import { person } from './person.ts';

const timeout = 600_000;
const MIB = 2 ** 20;
t.setTimeout(3 * timeout);
const browser = await launch();
t.teardown(() => browser.close());
const lab = await guarded(t);
const data = withData(lab, 100_000);
const { socket, directory, host } = lab.one;
const open = (t: Test, width = 1280) => person(t, browser, socket, directory, { width });
host.askGuest = async () => ({ memory: { totalBytes: 155 * MIB, freeBytes: 122 * MIB } });
host.guestMemory = async () => 33 * MIB;

async function ctl(line: string): Promise<void> {
  const { code, stderr } = await runCli(line.split(' '), { env: { N3X_SOCKET: socket }, cwd: directory });
  if (code !== 0) throw new Error(`${line}: ${stderr}`);
  settle(lab.cluster);
}

/** Whether all of an element is in the window, and above the strip at its bottom. */
async function isInSight(page: Page, selector: string): Promise<boolean> {
  const own = await page.locator(selector).first().boundingBox();
  const strip = await page.locator('.strip').boundingBox();
  if (own === null || strip === null) return false;
  return own.y >= 0 && own.y + own.height <= strip.y && own.x >= 0 && own.x + own.width <= strip.x + strip.width;
}

const shownAs = (name: string) => `dt:text-is("${name}") + dd`;

await ctl('network create lan --ipv4 10.20.0.0/24');
lab.must({ type: 'backupTargetAdd', name: 'nas', settings: { repository: '/none/nas', keyFile: '/none/key' } });

for (const width of [1280, 400]) {
  await t.test(`the address, a snapshot and high availability at ${width} pixels`, { timeout }, async (t) => {
    const name = `db${width}`;
    const vm = () => data.state.vm(name);
    await ctl(`vm create ${name} --no-ssh --memory 192M --disk 1G --net lan --forward 5432`);
    await ctl(`vm annotate ${name} notes=Ask-Kim-before-a-restart.`);
    const me = await open(t, width);
    const { page } = me;
    await me.follow('VMs');
    if (width === 1280) await me.sees('tr', /33M of 192M/);
    await me.follow(name, 'main');
    await me.sees(shownAs('Addresses'), /10\.20\.0\.\d+.*→\s5432/);
    await me.sees(shownAs('Memory'), /33M of 192M.*122M free/);
    await me.sees(shownAs('Last backup'), 'never');
    await me.sees(shownAs('Snapshots'), 'none');
    await me.sees('.usage .card', /Memory33M of 192M.*on its host/);
    await me.look('overview');
    for (const part of ['.summary', '.notes']) t.ok(await isInSight(page, part), `${part} needs no scrolling`);
    const { y = 0, height = 800 } = (await page.locator('.bar').boundingBox()) ?? {};
    t.ok(y + height < 800 * 0.3, `menu, buttons and tabs end at ${y + height} pixels`);

    await me.press('Take snapshot');
    await me.fill({ Name: 'before' });
    await me.submit('snapshot', /Volumes: root/);
    settle(lab.cluster);
    await me.follow('1, the newest', '.summary');
    await me.sees('[aria-label=Snapshots] tr', /before.*ready/);
    await me.look('snapshots');
    t.ok(await isInSight(page, '.tabs [aria-current=page]'), 'its tab is in sight');
    const old = vm()?.volumes?.[0]?.uid;
    await me.press('Restore');
    t.same((await me.submit('roll-back', /shuts down/)).warnings, [], 'the dry run has said it all');
    settle(lab.cluster);
    const { uid, hostId } = data.placed(name);
    lab.must({ type: 'vmStoppedForRestore', hostId, name, uid });
    settle(lab.cluster);
    t.not(vm()?.volumes?.[0]?.uid, old, 'the VM has the data of the snapshot');
    t.equal(vm()?.status.phase, 'running');

    await me.follow('Overview', '.tabs');
    const toggle = (checked: boolean) => page.getByRole('switch', { name: 'High availability', checked });
    await toggle(false).click();
    const on = await me.submit('ha-on', /Maximum data loss in a failover: not set → 5m/);
    t.same(on.lines, [`n3xctl vm update ${name} --failover restart --max-loss 5m`]);
    await me.sees(shownAs('High availability'), /turning on.*its host has not confirmed/);
    for (let step = vm()?.fenceChange; step !== undefined; step = vm()?.fenceChange)
      lab.must({ type: 'vmFenceConfirmed', hostId, name, uid, index: step.index });
    t.has(vm()?.spec, { failover: 'restart', maxLossSeconds: 300 });
    await me.sees(shownAs('High availability'), /on.*it has no replica yet/);
    data.replica(name);
    await me.sees(shownAs('High availability'), /on.*may lose 5m/);
    await me.look('ha');
    await toggle(true).click();
    await me.submit('ha-off', /restart → off/);
    await toggle(false).waitFor();
    t.same([vm()?.spec.failover, vm()?.spec.maxLossSeconds], ['off', undefined]);

    await me.follow('Hardware', '.tabs');
    await me.press('Backups of disk root');
    await me.choose('In the backups of its VM', 'Excluded');
    await me.submit('exclude', /no backup brings that data back.*New backups exclude root/);
    await me.sees('[aria-label=Disks] tr', 'excluded from backups');
    const disks = await page.locator('[aria-label=Disks]').first().boundingBox();
    const detach = await page.getByRole('button', { name: 'Detach disk root' }).boundingBox();
    t.ok(disks && detach && detach.x + detach.width < disks.x + disks.width - 8, 'the buttons stay within their card');

    // At one width from the page of the VM, and at the other from the list.
    if (width === 400) await me.follow('Volumes');
    await me.press('Delete replaced volumes');
    await me.sees(
      'dialog',
      new RegExp(`replaced volumes of ${name}.*volume prune${width === 400 ? '' : ` ${name}`}Copy`),
    );
    await me.look('prune');
    await me.press('Delete', 'dialog');
    await page.getByRole('button', { name: 'Delete replaced volumes' }).waitFor({ state: 'detached' });
    await show(page, `/vms/${name}`);
    t.equal(vm()?.volumes?.length, 1, 'its present disk stays');

    await ctl(`vm update ${name} --memory 256M --at-next-start`);
    await me.sees('[aria-label="Pending changes"] tr', /Memory.*192M → 256M/);
    await me.press('Restart');
    await me.sees('dialog', 'Its pending changes take effect');
    await me.press('Restart', 'dialog');
    await me.sees('.toast .good', `Restart ${name}: accepted`);
    t.equal(vm()?.spec.memoryMib, 256);

    await me.press('Rename');
    await me.press('Cancel', 'dialog');
    await me.look('all-buttons');
    t.same(me.errors, []);
  });
}

await t.test('the switch asks only for what the VM needs', { timeout }, async (t) => {
  await ctl('vm create pinned --no-ssh --host n1 --no-start');
  await ctl('vm create half --no-ssh --disk 1G --failover restart --no-start');
  const me = await open(t);
  await show(me.page, '/vms/pinned');
  await me.sees(shownAs('Addresses'), 'behind NAT');
  await me.page.getByRole('switch', { checked: false }).click();
  t.same((await me.submit('ha-pinned', /restart/)).lines, ['n3xctl vm update pinned --failover restart --host any']);
  await ctl('vm start half');
  await show(me.page, '/vms/half');
  // Its disk has no replica, so the setting alone moves nothing.
  await me.sees(shownAs('High availability'), 'off');
});

await t.test('a schedule is edited, and its buttons are in sight', { timeout }, async (t) => {
  await ctl('backup schedule create nightly --at 02:30 --time-zone America/Argentina/Buenos_Aires --keep 7d,4w,12m');
  const me = await open(t);
  await me.follow('Backups');
  await me.press('Edit schedule nightly');
  t.match(await me.dryRun(), 'Nothing would change');
  await ctl('backup schedule set nightly --verify 7d');
  await me.fill({ 'Every day at': '3:15', Keep: '3d' });
  const { lines } = await me.submit('schedule', /with warnings.*deletes its existing backups sooner/, '', /sooner/);
  t.same(lines, ['n3xctl backup schedule set nightly --at 3:15 --keep 3d --yes']);
  await me.sees('[aria-label=Schedules] tr', /03:15.*3d.*verify nas every 7d/);
  await me.look('schedules');
  for (const width of [1280, 900, 400]) {
    await me.page.setViewportSize({ width, height: 800 });
    t.ok(await isInSight(me.page, '[aria-label=Schedules] button.danger'), `Delete at ${width} pixels`);
  }
  await me.press('Edit schedule nightly');
  await me.fill({ 'Only VMs with these labels': 'tier=prod' });
  await me.submit('schedule-select', /no longer backs up/, '', /no longer backs up/);
  await me.sees('[aria-label=Schedules] tr', 'none');
  await me.press('Edit schedule nightly');
  await me.fill({ 'Only VMs with these labels': '' });
  await me.submit('schedule-all', /It covers db/);
  t.same(me.errors, []);
});

await t.test('a new VM gets the home network, once there is one', { timeout }, async (t) => {
  const me = await open(t);
  const chosen = async () => {
    await me.press('Create VM');
    const value = await me.page.getByLabel('Network', { exact: true }).inputValue();
    await me.press('Cancel', 'dialog');
    return value;
  };
  for (const { id: hostId, addresses, settings, facts } of [...data.state.hosts()])
    if (facts)
      lab.must({ type: 'hostReport', hostId, addresses, settings, facts: { ...facts, bridges: ['br0', 'br1'] } });
  await ctl('network create dmz --bridge br1 --vlan 20');
  t.equal(await chosen(), 'user');
  await ctl('network create home --bridge br0');
  t.equal(await chosen(), 'network=home');
});

await t.test('the menu has a rare page while it is in use, and the search always', { timeout }, async (t) => {
  const me = await open(t);
  const { page } = me;
  t.notMatch(await page.locator('.menu').textContent(), /Locks|Follows|Sets|Tokens/);
  await page.keyboard.press(':');
  await page.getByRole('combobox').fill('locks');
  await page.keyboard.press('Enter');
  await me.sees('.menu [aria-current=page]', 'Locks');
  await me.follow('Cluster');
  const token = { type: 'tokenCreate', id: 'ab'.repeat(8), secretHash: 'c'.repeat(64), expiresAtMs: 1e15 } as const;
  for (const [entry, use] of Object.entries({
    Sets: () => ctl('vm create pool --count 2 --no-ssh'),
    Tokens: () => lab.must(token),
    Locks: () => ctl('lock acquire deploy'),
  })) {
    t.notMatch(await page.locator('.menu').textContent(), entry);
    await use();
    await me.sees('.menu a', entry);
  }
  t.same(me.errors, []);
});
