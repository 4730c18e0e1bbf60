/** A stranger's first VM, without a terminal: Chromium, a real daemon, QEMU and restic. */
import { readFile, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { launch, PATIENCE_MS } from '../web/browser.ts';
import { person } from '../web/person.ts';
import { Cluster, until } from './cluster.ts';
import { tinyImage } from './tiny-image.ts';

const PASSWORD = 'open sesame 42';
const timeout = 900_000;

t.setTimeout(3 * timeout);
const browser = await launch();
t.teardown(() => browser.close());

async function newcomer(t: Test, manner = {}) {
  const cluster = await Cluster.formed(1, 'linux');
  t.teardown(() => cluster.destroy());
  const n1 = cluster.host(0);
  const { directory } = cluster;
  return { n1, directory, me: await person(t, browser, n1.socket, directory, manner) };
}

async function firstVm(t: Test, manner: { width: number; keyboard: boolean }): Promise<void> {
  const { n1, directory, me } = await newcomer(t, manner);
  const { keyboard } = me.page;
  const prints = (text: string, withinMs = 3 * PATIENCE_MS) =>
    until(`the guest prints ${text}`, withinMs, async () =>
      (await readFile(join(n1.stateDirectory, 'web/console.log'), 'latin1')).includes(text),
    );
  await tinyImage(directory);

  await me.press('Create VM');
  await me.fill({ Name: 'web' });
  await me.choose('Disk image', 'Upload a file…');
  await me.pick('disk.raw');
  await me.fill({ Memory: '256M', Disk: '256M', 'Root password': PASSWORD, 'Repeat it': PASSWORD });
  const { lines, sent } = await me.submit('create', /Upload.*disk-raw.*n1/);
  t.notMatch(lines.join() + sent, 'sesame', 'the password stays in the browser');

  await me.follow('Backups', '.tabs');
  await me.press('Add target');
  await me.fill({ Name: 'vault', Repository: join(directory, 'my vault'), Password: PASSWORD, 'Repeat it': PASSWORD });
  t.notMatch((await me.submit('target', /Write the password down/, PASSWORD)).lines.join(), 'sesame');

  await prints('n3x-guest-ready');
  await me.follow('VNC console', '.tabs');
  await me.sees('.display .badge', 'connected');
  // Only `login` sets LOGNAME. It drops what is typed before its prompt, which this test cannot read.
  await until('root is logged in', 2 * PATIENCE_MS, async () => {
    for (const line of ['root', PASSWORD, 'echo hello-$LOGNAME >/dev/ttyS0']) {
      await me.page.waitForTimeout(1000);
      for (const key of line) await keyboard.press(/[A-Z$>]/.test(key) ? `Shift+${key}` : key, { delay: 40 });
      await keyboard.press('Enter');
    }
    return prints('hello-root', 10_000).catch(() => keyboard.press('Control+d').then(() => false));
  });
  await me.look('screen');
  await keyboard.press('Control+]');

  await me.follow('Overview', '.tabs');
  await me.press('Take snapshot');
  await me.fill({ Name: 'first' });
  await me.submit('snapshot', /Volumes: root/);
  await me.follow('Snapshots', '.tabs');
  await me.sees('[aria-label=Snapshots] tr', /first.*ready/);
  await me.look('vm');

  await me.follow('Backups', '.tabs');
  await me.press('Back up now');
  await me.submit('back-up', /n1 writes it to vault/);
  await me.sees('[aria-label=Backups] tr', /web.*vault/);
  await me.press('Delete', '.bar');
  await me.press('Delete', 'dialog');
  await me.sees('main', 'No VMs yet');

  await me.follow('Backups');
  await me.sees('[aria-label=Backups] tr', /web.*vault/);
  await me.look('backups');
  await me.press('Restore');
  await me.submit('restore', /web comes back on n1/);
  await prints('boot 2 of this disk');

  await me.follow('Backups', '.tabs');
  await me.sees('[aria-label=Backups] tr', /web.*vault/);
  await me.press('Restore');
  await me.tick('Replace the data of web');
  await me.submit('restore-in-place', /web is stopped, gets the data/);
  await until('its old disk is kept', 3 * PATIENCE_MS, async () => (await n1.vm('web')).replaced !== undefined);
  t.notMatch(await n1.log(), 'sesame');
  t.same(me.errors, []);
}

await t.test('with only a keyboard, at 400 pixels', { timeout }, (t) => firstVm(t, { width: 400, keyboard: true }));

await t.test('a failure leaves nothing behind, and the form can be sent again', { timeout }, async (t) => {
  const { n1, directory, me } = await newcomer(t);
  const hasNo = (noun: string) =>
    until(`no ${noun} is left`, PATIENCE_MS, async () => (await n1.items([noun, 'list', '-A'])).length === 0);
  const iso = Buffer.alloc(65_536);
  iso.write('\x01CD001\x01', 32_768);
  for (const name of ["it's <b>.iso", 'large.iso']) await writeFile(join(directory, name), iso);
  await truncate(join(directory, 'large.iso'), 2 ** 32);

  await me.follow('Images');
  await me.press('Add image');
  await me.pick('large.iso');
  await me.dryRun();
  await me.press('Add', 'dialog');
  await me.sees('dialog', /Uploading: [\d.]+M of 4G/);
  await me.page.keyboard.press('Escape');
  await me.look('upload');
  await me.press('Cancel', 'dialog');
  await hasNo('image');

  await me.press('Add image');
  await me.pick("it's <b>.iso");
  await me.fill({ Name: 'tools', 'SHA-256': 'a'.repeat(64) });
  t.match(await me.attempt(), /image tools: .*aaaa/);
  await hasNo('image');
  await me.fill({ 'SHA-256': '' });
  await me.submit('image', /Upload: 64K/);
  await me.sees('tr', /tools.*ready.*iso/);
  await me.press('Add image');
  await me.pick('large.iso');
  await me.fill({ Name: 'tools' });
  t.match(await me.attempt(), /tools .*exists/);
  await me.press('Cancel', 'dialog');

  await me.follow('VMs');
  await me.press('Create VM');
  await me.tick('ISO');
  await me.choose('Installer', 'tools');
  await me.fill({ Name: 'own', Disk: '256M', Memory: '256M' });
  await me.tick('Start it now');
  await me.submit('create-iso', /Placement/);
  await me.follow('Hardware', '.tabs');
  await me.press('Edit CD-ROM');
  await me.choose('Drive 1', 'Empty');
  await me.submit('eject', /CD-ROM: removes tools/);

  await me.follow('Backups');
  await me.press('Add target');
  await me.fill({
    Name: 'vault',
    Repository: join(directory, 'large.iso/vault'),
    Password: PASSWORD,
    'Repeat it': PASSWORD,
  });
  t.match(await me.attempt(), 'backup target vault');
  await me.look('failure');
  await hasNo('secret');
  await me.fill({ Repository: join(directory, 'vault') });
  t.equal(await me.attempt(), '');
  await me.press('Add target');
  await me.fill({
    Name: 'vault',
    Repository: join(directory, 'other'),
    Password: 'another one',
    'Repeat it': 'another one',
  });
  t.match(await me.attempt(), 'backup target vault exists with another key');
  await me.press('Cancel', 'dialog');

  await me.follow('Audit');
  await me.sees('tr', /changed.*backuptarget\.add.*vault/);
  await me.look('audit');
  await me.page.setViewportSize({ width: 400, height: 800 });
  await me.look('audit');
  await me.press('Refused');
  await me.sees('tr', /refused.*image\.create.*tools/);
  t.match(
    await n1.ok(
      String(await me.page.locator('.head code').textContent())
        .split(' ')
        .slice(1),
    ),
    'image.create',
  );
  t.same(me.errors, []);
});

await t.test('with a mouse, at 1280 pixels', { timeout }, (t) => firstVm(t, { width: 1280, keyboard: false }));
