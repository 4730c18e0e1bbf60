/** The forms in Chromium, against the real API and state machine of two hosts in memory. */
import { execFileSync } from 'node:child_process';
import { guarded, PLAIN } from '@n3x/agent/access/test-access';
import { withData } from '@n3x/agent/access/test-data';
import { NIXOS } from '@n3x/core/model/host/host';
import t, { type Test } from 'tap';
import { launch, show, visit } from '../web/browser.ts';
import { person, SSH_KEY } from '../web/person.ts';

const ODD = `<marquee>it's "$HOME" $(echo x) \`echo y\` ü</marquee>`;
const timeout = 600_000;

t.setTimeout(timeout);
const browser = await launch();
t.teardown(() => browser.close());
const lab = await guarded(t);
const data = withData(lab, 100_000);
for (const { id: hostId, addresses, settings, facts } of [...data.state.hosts()]) {
  if (facts)
    lab.must({
      type: 'hostReport',
      hostId,
      addresses,
      settings,
      facts: { ...facts, features: [...facts.features, NIXOS] },
    });
}
data.vm('shop.db');
data.snapshot('shop.db', 'first');
lab.vm('web', { ...PLAIN, labels: { tier: 'edge' } }, 1);
lab.must({ type: 'backupTargetAdd', name: 'vault', settings: { repository: `/none/${ODD}`, keyFile: '/none/key' } });
const open = (t: Test, manner = {}) => person(t, browser, lab.one.socket, lab.one.directory, manner);

await t.test('VMs are created and changed', { timeout }, async (t) => {
  const me = await open(t);
  const { index } = data.state;
  await me.press('Create VM');
  t.match(await me.dryRun(), 'Fill in: Name, Disk image');
  await me.look('create-empty');
  const password = "a long pass phrase's $& ".repeat(3);
  await me.fill({ 'Root password': password, 'Repeat it': password });
  await me.dryRun();
  const [hash, salt = ''] = /\$6\$(.{16})\$.{86}/.exec(String(await me.page.locator('dialog').textContent())) ?? [];
  t.equal(`${hash}\n`, String(execFileSync('busybox', ['mkpasswd', '-m', 'sha512', password, salt])));
  await me.tick('NixOS');
  for (const [texts, says] of [
    [{ Name: '-q' }, /would failName: /],
    [{ Name: 'web' }, /would fail.*web: choose another name/],
    [{ Name: 'app', Memory: ODD }, /would failMemory: /],
    [{ Memory: '60T' }, /with warnings.*memory/],
  ] as const) {
    await me.fill(texts);
    t.match(await me.dryRun(), says);
    t.equal(await me.page.locator('marquee').count(), 0);
  }
  t.equal(data.state.index, index, 'dry runs change nothing');
  await me.choose('Project', 'blog');
  await me.unfold('More settings');
  await me.unfold('Priority and high availability');
  await me.fill({
    Memory: '512M',
    'Public ssh keys': `${SSH_KEY} ${ODD}`,
    'Forwarded ports': '8080:80\n53/udp',
    Priority: '-5',
  });
  t.match((await me.submit('create-nixos', /Placement/)).sent, JSON.stringify(ODD).slice(1));
  await me.sees('h1', 'blog.app');
  t.equal(await me.page.locator('marquee').count(), 0);

  await me.follow('VMs');
  await me.press('Create VM');
  await me.tick('Flake');
  await me.fill({ Name: 'site', 'Flake reference': './vms' });
  t.match(await me.dryRun(), 'path:/srv/vms');
  await me.fill({ 'Flake reference': 'github:me/vms?ref=a&dir=b#www' });
  await me.submit('create-flake', /Placement/);

  await show(me.page, '/vms/web');
  await me.press('Migrate');
  await me.choose('Host', 'n2');
  await me.submit('migrate', /accept.*n2/);
  await me.press('Cancel migration');
  await me.press('Edit');
  t.match(await me.dryRun(), 'Nothing would change');
  await me.fill({ Labels: '' });
  t.notMatch(await me.dryRun(), 'restarts');
  t.same((await me.submit('edit', /Labels: removes tier=edge/)).lines, ['n3xctl vm update web --label none']);
  await me.follow('Hardware', '.tabs');
  await me.press('Edit Memory');
  await me.fill({ Memory: '3G' });
  await me.tick('Now, with a restart');
  t.same((await me.submit('memory', /restarts.*Memory: 512M → 3G/)).lines, ['n3xctl vm update web --memory 3G']);
  t.same(me.errors, []);
});

await t.test('a member changes the own project, on a phone', { timeout }, async (t) => {
  const me = await open(t, { width: 400, key: lab.user('dev', { role: 'member', project: 'shop' }).text });
  t.notMatch(await me.page.locator('.menu').textContent(), /Users|Audit/);
  await me.press('Create VM');
  await me.tick('NixOS');
  await me.fill({ Name: 'till' });
  await me.choose('Network', 'None');
  t.match((await me.submit('create-member', /Placement/)).lines, ['vm create shop.till']);
  await show(me.page, '/vms/shop.db?tab=snapshots');
  await me.press('Restore');
  t.match(await me.dryRun(), /shuts down for the restore, and then starts again/);
  await me.page.keyboard.press('Escape');
  t.equal(await me.page.locator(':focus').textContent(), 'Restore');
  data.stop('shop.db');
  await me.follow('Hardware', '.tabs');
  await me.press('Grow disk data');
  await me.fill({ 'New size': '+64' });
  await me.sees('dialog [role=status]', /would fail.*64 needs a unit/);
  await me.fill({ 'New size': '+64M' });
  await me.submit('grow', /accept/);
  data.vm('shop.old');
  data.snapshot('shop.old', 'first');
  data.stop('shop.old');
  await show(me.page, '/vms/shop.old?tab=snapshots');
  await me.press('Restore');
  await me.submit('restore-snapshot', /accept/);
  await me.follow('Backups');
  await me.press('Add schedule');
  await me.submit('schedule', /It covers shop\.db/);
  await me.sees('tr', /shop\.nightly.*7d,4w,12m/);
  await me.press('Edit schedule shop.nightly');
  await me.fill({ 'Test every': '30d' });
  await me.submit('schedule-checks', /It covers shop\.db/);
  await me.sees('tr', /each VM every 30d, not passed yet/);
  t.equal(await me.page.getByRole('button', { name: 'Add target' }).count(), 0);
  t.same(me.errors, []);
});

await t.test('images, hosts and users', { timeout }, async (t) => {
  const me = await open(t);
  await me.follow('Images');
  await me.press('Add image');
  await me.tick('A URL');
  await me.fill({ URL: 'http://127.0.0.1:1/My Disk.qcow2?a=1&b=2' });
  await me.submit('image-url', /A host downloads/);
  await me.follow('Rollouts');
  await me.press('Start rollout');
  await me.unfold('More settings');
  await me.fill({
    'Flake reference': 'github:me/infra',
    'Only these hosts': 'n1, n2',
    'Health checks': 'command:test -e /run',
  });
  await me.submit('rollout', /Hosts: n\d, n\d.*Nothing switches/);
  await show(me.page, '/hosts/n2');
  await me.press('Drain');
  await me.fill({ Deadline: '30m' });
  await me.submit('drain', /Forecast/);
  await me.follow('Users');
  await me.press('Create user');
  await me.fill({ Name: 'ann' });
  await me.submit('user', /accept/);
  await me.press('Change roles', 'tr:has-text("ann")');
  await me.choose('Role', 'admin');
  await me.choose('Project', 'The whole cluster');
  await me.submit('grant', /root on every host/);
  await me.sees('tr', /ann.*admin in the whole cluster/);
  await me.look('users');
  await me.follow('Backups');
  await me.sees('tr', ODD);
  t.same(me.errors, []);
});

await t.test('a viewer and a read-only page get no button that changes something', { timeout }, async (t) => {
  for (const how of [{ key: lab.user('eve', { role: 'viewer' }).text }, { flags: ['--read-only'] }]) {
    const { page, close } = await visit(browser, lab.one.socket, how);
    t.teardown(close);
    const asking = new Set<unknown>();
    page
      .on('request', (one) => one.url().includes('/v1/can') && asking.add(one))
      .on('requestfinished', (one) => asking.delete(one));
    for (const path of [
      '/vms/shop.db',
      '/vms/shop.db?tab=hardware',
      '/vms/shop.db?tab=backups',
      '/images',
      '/backups',
      '/rollouts',
      '/users',
      '/',
    ]) {
      await show(page, path);
      do await page.evaluate('new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))');
      while (asking.size > 0);
      t.same(await page.locator('main button:not(.command *, th *, .choice *)').allTextContents(), [], path);
    }
  }
});
