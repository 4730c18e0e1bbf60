/** The forms of a VM with two users at once, sets, flakes and odd lists: Chromium, and the real API of hosts in memory. */
import { guarded } from '@n3x/agent/access/test-access';
import { settle, withData } from '@n3x/agent/access/test-data';
import { runCli } from '@n3x/cli/testing/run-cli';
import { activeJobs } from '@n3x/core/machine/backup/queue';
import t, { type Test } from 'tap';
import { launch, show } from './browser.ts';
import { person } from './person.ts';

const timeout = 600_000;
t.setTimeout(timeout);
const browser = await launch();
t.teardown(() => browser.close());
const lab = await guarded(t);
const data = withData(lab, 100_000);
const { socket, directory } = lab.one;
const open = (t: Test, manner = {}) => person(t, browser, socket, directory, manner);

async function ctl(line: string): Promise<void> {
  const { code, stderr } = await runCli(line.split(' '), { env: { N3X_SOCKET: socket }, cwd: directory });
  if (code !== 0) throw new Error(`${line}: ${stderr}`);
  settle(lab.cluster);
}

function vm(name: string) {
  const found = data.state.vm(name);
  if (found?.spec.source.kind !== 'inline') throw new Error(`${name} is no generated VM`);
  return { ...found, source: found.spec.source };
}

await ctl('network create lan --ipv4 10.20.0.0/24');
await ctl('network create dmz --ipv4 10.30.0.0/24');

await t.test('the changes of somebody else stay', { timeout }, async (t) => {
  await ctl('vm create web --no-ssh --disk 1G --forward 8080:80 --label tier=edge --ready tcp:80 --priority 5');
  const me = await open(t);
  await show(me.page, '/vms/web?tab=hardware');
  await me.press('Add port');
  await me.fill({ 'Guest port': 'https' });
  t.match(await me.dryRun(), /would failGuest port: "https" is not/);
  await me.fill({ 'Guest port': '443', 'Host port': '8443' });
  await me.tick('Now, with a restart');
  t.match(await me.dryRun(), 'restarts');
  await ctl('vm update web --forward 8080:80 --forward 5353:53/udp');
  t.equal(await me.attempt(), '');
  t.same(vm('web').allocation.hostPorts, [8080, 5353, 8443]);

  await me.press('Remove port 5353 → 53/udp');
  await me.dryRun();
  await ctl('vm update web --forward 8080:80 --forward 5454:53/udp');
  t.match(await me.attempt(), 'somebody has changed this port');
  await me.press('Cancel', 'dialog');

  await me.press('Edit Memory');
  t.equal(await me.page.getByLabel('Memory', { exact: true }).inputValue(), '1G');
  await me.fill({ Memory: '2G' });
  await me.dryRun();
  await ctl('vm update web --memory 3G');
  t.match(await me.attempt(), 'somebody has changed "Memory"');
  await me.press('Cancel', 'dialog');

  await me.press('Edit');
  t.match(await me.dryRun(), 'Nothing would change');
  for (const part of await me.page.locator('dialog summary').all()) await part.click();
  t.notMatch((await me.page.locator('dialog .field').allTextContents()).join(), '--', 'no field names a flag');
  t.equal(await me.page.getByLabel('Boot check').inputValue(), 'tcp:80');
  await me.fill({ Priority: '', Labels: 'tier=edge\nenv=test' });
  await ctl('vm update web --vcpu 2');
  const { lines } = await me.submit('edit', /Labels: adds env=test.*Priority: 5 → not set/);
  t.match(lines, [/--label .*env=test --priority default$/]);
  t.match(vm('web').spec, { vcpu: 2, memoryMib: 3072 });

  await me.follow('Overview', '.tabs');
  await me.press('Edit notes');
  await me.fill({ Notes: 'mine' });
  await me.dryRun();
  await ctl('vm annotate web notes=theirs');
  t.match(await me.attempt(), 'somebody has changed the notes');
  await me.press('Cancel', 'dialog');
  await me.sees('.notes', 'theirs');
  await me.press('Edit notes');
  const notes = "<marquee>it's</marquee>\n\n  `two` $HOME";
  await me.fill({ Notes: notes });
  await me.dryRun();
  await me.look('notes');
  t.equal(await me.attempt(), '');
  await me.sees('.notes', 'two');
  t.same([vm('web').annotations, await me.page.locator('.notes').textContent()], [{ notes }, notes]);
  await me.look('overview');
  t.same(me.errors, []);
});

await t.test('a restart is not asked for before its warning was shown', { timeout }, async (t) => {
  const me = await open(t, { width: 400 });
  await ctl('vm stop web');
  await show(me.page, '/vms/web?tab=hardware');
  await me.press('Edit Processors');
  await me.fill({ vCPUs: '1' });
  t.match(await me.dryRun(), /accept.*next start/);
  await ctl('vm start web');
  t.match(await me.attempt(), 'Nothing has changed yet');
  await me.sees('.gist', 'restarts');
  await me.look('held');
  t.equal(vm('web').spec.vcpu, 2);
  await me.press('Save', 'dialog');
  await me.sees('tr', /Processors1 vCPU/);
});

await t.test('cards that stay keep their MAC and their address', { timeout }, async (t) => {
  await ctl('vm create gw --no-ssh --net dmz,mac=52:54:00:00:00:01 --net user --net lan --net lan --no-start');
  const me = await open(t);
  const { allocation } = vm('gw');
  await show(me.page, '/vms/gw?tab=hardware');
  await me.press('Remove card 3');
  t.match(await me.dryRun(), /would fail.*remove the last of them/);
  await me.press('Cancel', 'dialog');
  await me.press('Remove card 4');
  await me.submit('remove-twin', /removes lan/);
  await me.press('Remove card 1');
  await me.submit('remove-first', /removes dmz/);
  t.same(vm('gw').allocation.macs, allocation.macs.slice(1, 3));
  t.same(vm('gw').allocation.addresses?.[0]?.ipv4, allocation.addresses?.[1]?.ipv4);
  // The page follows a moment later. Until then, card 2 is another one.
  await me.page.getByRole('button', { name: 'Edit card 3' }).waitFor({ state: 'detached' });
  await me.press('Edit card 2');
  await me.choose('Network', 'dmz');
  await me.fill({ 'Fixed address': '10.30.0.77' });
  await me.submit('change-card', /adds dmz \(10\.30\.0\.77/);

  await me.press('Clone');
  await me.fill({ Name: 'twin' });
  await me.choose('Network 1', 'None');
  await me.choose('Network 3', 'lan');
  const { lines } = await me.submit('clone', /twin is created/);
  t.same(lines, ['n3xctl vm clone gw twin --net network=dmz --net network=lan']);
  t.same(me.errors, []);
});

await t.test('a list that no flag can repeat stays whole', { timeout }, async (t) => {
  const forwards = [{ guestPort: 80, hostPort: 9080, clusterPort: 80 }];
  lab.vm('odd', { source: { kind: 'inline', interfaces: [{ type: 'user' }], forwards } });
  const me = await open(t);
  await show(me.page, '/vms/odd?tab=hardware');
  await me.press('Add port');
  await me.fill({ 'Guest port': '443' });
  t.match(await me.attempt(), 'n3xctl vm edit odd');
  t.equal(vm('odd').source.forwards.length, 1);
});

await t.test('a member changes a whole set', { timeout }, async (t) => {
  await ctl('vm create shop.api --replicas 2 --no-ssh --forward 80 --volume data:64M:/data');
  const me = await open(t, { key: lab.user('dev', { role: 'member', project: 'shop' }).text });
  await show(me.page, '/vms/shop.api-1?tab=hardware');
  await me.press('Add port');
  await me.fill({ 'Guest port': '443' });
  const { lines } = await me.submit('set-port', /restarts its VMs/);
  t.same(lines, ['n3xctl vm update shop.api --add-forward 443']);
  settle(lab.cluster);
  await me.sees('tr', '→ 443');
  t.equal(await me.page.getByRole('button', { name: /Add disk|Detach/ }).count(), 0);
  await me.look('set');
  t.same(me.errors, []);
});

await t.test('the flake of a VM decides about its hardware', { timeout }, async (t) => {
  await ctl('vm create site --flake github:me/vms --no-start');
  const me = await open(t);
  await show(me.page, '/vms/site?tab=hardware');
  t.same(await me.page.locator('.hardware button').allTextContents(), ['Reserve address']);
  await me.press('Reserve address');
  await me.fill({ Network: 'lan' });
  await me.submit('reserve', /adds lan/);
  await me.sees('tr', /lan.*10\.20\.0\./);
  await me.look('flake');
});

await t.test('the list and the first page follow backups', { timeout }, async (t) => {
  lab.must({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/none', keyFile: '/none/key' } });
  const backUp = (ok: boolean) => {
    lab.must({ type: 'backupNow', name: 'web', target: 'vault' });
    settle(lab.cluster);
    const job = activeJobs(data.state)[0]?.name ?? '';
    lab.cluster.apply({ type: 'backupStart', hostId: 1, job });
    settle(lab.cluster);
    const made = ok ? { made: { id: 'a'.repeat(64), atMs: Date.now() - 3 * 3_600_000, isBase: false } } : {};
    lab.must({ type: 'backupEnd', hostId: 1, job, ok, message: '', bytes: 0, ...made });
  };
  const me = await open(t);
  await me.follow('VMs');
  await me.sees('tr', /web.*8080→80.*env=test.*never/);
  backUp(true);
  await me.sees('tr', /web.*3h ago/);
  backUp(false);
  await me.sees('tr', /web.*failed/);
  await me.look('list-backups');
  await me.follow('Cluster');
  await me.sees('dt:text-is("Last one failed") + dd', 'web');
  await me.sees('dt:text-is("Newest backup") + dd', '3h ago of web');
});
