/** Summaries and forecasts count all data, and tell namesakes apart: Chromium, three real daemons, QEMU and restic. */
import { mkdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import type { VolumeView } from '@n3x/core/api/volume-routes';
import t from 'tap';
import { Cluster, outputOf, until } from '../e2e/cluster.ts';
import { launch, PATIENCE_MS, show } from './browser.ts';
import { person } from './person.ts';

const timeout = 900_000;
const SLOW_MS = 3 * PATIENCE_MS;
const GUEST = '--memory 96M --net none --no-ssh';
const PASSWORD = 'open sesame 42';

t.setTimeout(3 * timeout);
const browser = await launch();
t.teardown(() => browser.close());
const cluster = await Cluster.create(3);
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
await mkdir(join(n1.directory, 'fast'), { recursive: true });
await n1.configure(`[[pools]]\nname = "fast"\npath = "${join(n1.directory, 'fast')}"\nreserve = "64M"`);
await cluster.form();
await cluster.takesVms();

const call = (line: string) => n1.call([...line.split(' '), '--timeout', '4m'], { timeoutMs: SLOW_MS });
const ctl = (line: string) => outputOf(line, call(line));
const volumes = () => n1.items<VolumeView>(['volume', 'list']);
const shownAs = (name: string) => `dt:text-is("${name}") + dd`;
const me = await person(t, browser, n1.socket, cluster.directory);
const { page } = me;
const mainText = () => page.locator('main').innerText();

async function createStopped(name: string, flags: string): Promise<void> {
  await ctl(`vm create ${name} ${GUEST} ${flags} --wait`);
  await ctl(`vm stop ${name} --force --wait`);
}

async function addTarget(name: string, repository: string): Promise<void> {
  await show(page, '/backups');
  await me.press('Add target');
  await me.fill({
    Name: name,
    Repository: join(cluster.directory, repository),
    Password: PASSWORD,
    'Repeat it': PASSWORD,
  });
  await me.dryRun();
  const failure = await me.attempt();
  if (failure !== '') throw new Error(failure);
  await me.sees('[aria-label=Targets] tr', name);
}

await t.test('the dry run of a restore says what happens to each disk', { timeout }, async (t) => {
  await createStopped('db', '--host n1 --volume data:16M:/data --volume logs:16M:/logs');
  await ctl('snapshot create db old');
  await ctl('volume detach db/logs');
  await ctl('vm update db --memory 112M');
  await show(page, '/vms/db?tab=snapshots');
  await me.press('Restore');
  t.match(await me.dryRun(), /volume logs was detached after snapshot old, and does not come back/);
  t.notMatch(await page.locator('dialog').innerText(), /keeps its present volumes|present volumes are kept/);
  t.equal(await me.attempt(), '');
  await until('db is restored', SLOW_MS, async () => (await volumes()).every(({ restoring }) => !restoring));
  await show(page, '/vms/db');
  await me.sees('.notice', 'has replaced 1 volume');
});

await t.test('a target that is added again has its backups', { timeout }, async (t) => {
  await addTarget('vault', 'vault');
  await ctl('backup create db');
  await until('its jobs have ended', SLOW_MS, async () => (await call('backup target delete vault --yes')).code === 0);
  await show(page, '/');
  await me.sees(shownAs('Last backup not known'), 'db');
  t.notMatch(await mainText(), 'Never backed up');
  t.match(await ctl('vm show db'), 'backup unknown');

  await addTarget('vault', 'vault');
  await show(page, '/vms/db');
  await me.sees(shownAs('Last backup'), /ago.*in vault/);

  await ctl('backup restore db --as copy --no-start');
  await show(page, '/vms/copy');
  await me.sees(shownAs('Last backup'), /ago.*in vault/);
  await show(page, '/vms/copy?tab=backups');
  await me.sees('[aria-label=Backups] tr', /db.*vault/);
  await show(page, '/');
  await me.sees(shownAs('VMs with a backup'), '2 of 2');
  t.notMatch(await mainText(), /Never backed up|not known/);
});

await t.test('a target that cannot be read does not look empty', { timeout }, async (t) => {
  await addTarget('spare', 'spare');
  await rename(join(cluster.directory, 'vault'), join(cluster.directory, 'away'));
  await show(page, '/vms/db?tab=backups');
  await me.sees('main', 'Backups not known');
  t.notMatch(await mainText(), 'No backups yet');
  await ctl('backup target delete spare --yes');
  await show(page, '/backups');
  await me.sees('main', /Not available.*vault/);
  t.notMatch(await mainText(), 'No backups yet');
  await rename(join(cluster.directory, 'away'), join(cluster.directory, 'vault'));
});

await t.test('a new VM has nothing of a deleted VM of its name', { timeout }, async (t) => {
  await ctl('vm delete db --keep-volumes --yes --wait');
  t.match(await ctl('snapshot list'), /old +\(db\)/);
  t.match(await ctl('volume prune db --dry-run'), 'of data', 'the name still means the deleted VM');
  await createStopped('db', '--host n1 --volume other:16M:/other');
  await ctl('vm protect db');
  await show(page, '/vms/db');
  await me.sees(shownAs('Snapshots'), 'none');
  await me.sees(shownAs('Last backup'), 'never');
  await me.sees('[aria-label=Events] tr', 'Stopped');
  t.notMatch(await mainText(), /replaced|Deleted|Restored|BackedUp/);
  await show(page, '/vms/db?tab=hardware');
  await me.sees('[aria-label=Disks] tr', 'other');
  t.notMatch(await mainText(), 'Detached disks');
  await show(page, '/vms/db?tab=backups');
  await me.sees('main', /No backups yet.*An earlier VM of this name has backups/);
  t.notMatch(await mainText(), 'Last jobs');

  t.notMatch(await ctl('snapshot list db'), 'old');
  t.match(await ctl('backup list db'), 'db (earlier VM)');
  t.equal(await ctl('volume prune db --dry-run'), 'no replaced volumes to delete\n');
});

await t.test('a kept disk is attached or deleted in the list of volumes', { timeout }, async (t) => {
  const kept = (await volumes()).filter(({ vmDeleted }) => vmDeleted);
  const data = kept.find(({ name, replaced }) => name === 'data' && replaced === undefined)?.uid;
  const replaced = kept.find((one) => one.replaced)?.uid;
  await show(page, '/volumes');
  await me.sees('[aria-label=Snapshots] tr', /old.*db \(deleted\).*attach its disk/);
  t.equal(await page.getByRole('button', { name: 'Restore' }).count(), 0);
  await me.look('kept-disks');
  await me.press('Delete', `tr:has-text("${replaced}")`);
  await me.press('Delete', 'dialog');
  await until('the protection of the new db does not keep it', SLOW_MS, async () =>
    (await volumes()).every(({ uid }) => uid !== replaced),
  );
  await createStopped('heir', '--host n1');
  await me.press('Attach disk data', `tr:has-text("${data}")`);
  await me.choose('VM', 'heir');
  await me.fill({ 'Mount point': '/data' });
  await me.submit('attach-kept', /heir gets the disk data, at \/data/);
  await show(page, '/vms/heir?tab=snapshots');
  await me.sees('[aria-label=Snapshots] tr', /old.*ready.*Restore/);
});

await t.test('the firmware moves with its disk, and a lone pool allows no failover', { timeout }, async (t) => {
  await ctl(`vm create own ${GUEST} --boot disk --disk 256M --firmware uefi --host n1 --ready process --wait`);
  await show(page, '/vms/own?tab=hardware');
  await me.press('Move disk root');
  await me.submit('move', /n3x-efi moves too/);
  for (const part of [/root.*pool fast on n1/, /UEFI variables.*pool fast on n1.*Move/]) await me.sees('tr', part);
  await ctl('volume move own/root --pool default --wait');
  const pools = async () => (await n1.vm('own')).volumes?.map(({ pool }) => pool);
  t.same(await pools(), ['default', 'default']);
  await ctl('vm stop own --force --wait');
  await ctl('volume move own/root --pool fast --wait');
  t.same(await pools(), ['fast', 'fast']);

  await show(page, '/vms/own');
  await page.getByRole('switch', { name: 'High availability' }).click();
  await me.submit('ha', /with warnings.*own cannot fail over.*n2 has no pool fast/);
  await me.sees(shownAs('High availability'), /cannot fail over.*pool fast/);
  t.match((await call('vm update own --max-loss 10m')).stderr, 'own cannot fail over');
});

await t.test('forecasts count a stopped VM, before and after its host dies', { timeout }, async (t) => {
  await createStopped('cold', '--host n3 --volume data:16M:/data');
  await ctl('vm update cold --host any');
  await ctl('snapshot create cold last');
  await show(page, '/whatif?host=n3');
  await me.sees('[aria-label="Affected VMs"] tr', /cold.*cannot start.*is stopped, and has volumes on n3/);
  await show(page, '/whatif?host=n3&event=drains');
  await me.sees('[aria-label="Affected VMs"] tr', /cold.*moves.*n[12]/);
  await show(page, '/whatif?host=n1');
  await me.sees('.card', /Kept volumes that stay.*logs of db/);
  await me.look('whatif');
  for (const how of ['--quick', '--runs 1 --time 1m']) {
    const { code, stdout } = await call(`whatif host n3 dies --check ${how}`);
    t.equal(code, 12, how);
    t.match(stdout, /0 of 1 stopped VM could still start.*cold is stopped, and has volumes on n3\n/s);
  }

  await cluster.host(2).kill('SIGKILL');
  await until('n3 is lost', SLOW_MS, async () => (await n1.vm('cold')).phase === 'lost');
  await show(page, '/vms/cold');
  await me.sees(shownAs('Snapshots'), '1 unreachable');
  await show(page, '/hosts/n3');
  await me.press('Drain');
  t.match(await me.dryRun(), /with warnings.*gets stuck until n3 is back.*these VMs stay.*cold/);
  await me.press('Cancel', 'dialog');
});

await t.test('without a quorum, the forecast says so', { timeout }, async (t) => {
  await cluster.host(1).kill('SIGKILL');
  const said = 'he cluster has no quorum now, with 1 of 3 voters reachable';
  await until('n1 has noticed', SLOW_MS, async () =>
    (await call('whatif host n1 dies --quick --stale')).stdout.includes(said),
  );
  for (const path of ['/whatif', '/whatif?host=n1']) {
    await show(page, path);
    await me.sees('main', said);
    t.notMatch(await mainText(), /cluster stops/i);
  }
  t.same(me.errors, []);
});
