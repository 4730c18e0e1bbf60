/** The page and n3xctl say what was done, and what was not: Chromium, three real daemons and restic. */
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { testPort } from '@n3x/agent/transport/test-port';
import type { Whoami } from '@n3x/core/api/user-schemas';
import type { Page } from 'playwright-core';
import t from 'tap';
import { launch, PATIENCE_MS, settled, show, visit } from '../web/browser.ts';
import { person } from '../web/person.ts';
import { Cluster, until } from './cluster.ts';

const timeout = 600_000;
t.setTimeout(3 * timeout);
const browser = await launch();
t.teardown(() => browser.close());
const cluster = await Cluster.create(3);
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const { directory } = cluster;
n1.api = `listen = ["127.0.0.1:${await testPort()}"]`;
await n1.configure();
await cluster.form();

const ctl = (line: string) => n1.json<object>(line.split(' '));
const audit = async (...flags: string[]) => (await n1.call(['audit', ...flags])).stdout;
const me = await person(t, browser, n1.socket, directory);
const { page } = me;
const rows = (label: string) => page.getByRole('table', { name: label }).getByRole('row').allTextContents();
const phones = await browser.newContext({ ignoreHTTPSErrors: true });
phones.setDefaultTimeout(2 * PATIENCE_MS);
const phone = await phones.newPage();

async function logIn(): Promise<void> {
  await show(page, '/users');
  await me.press('Login link', 'tr:has-text("ann")');
  t.match(await me.dryRun(), /leads to https:/);
  await me.press('Create link', 'dialog');
  const url = String(
    await page
      .getByRole('dialog')
      .getByText(/#login=/)
      .textContent(),
  );
  await me.look('login-link');
  await me.press('Close', 'dialog');
  await phone.goto('about:blank');
  await phone.goto(url);
  await phone.getByRole('button', { name: 'Log in', exact: true }).click();
  await phone.getByRole('link', { name: 'Settings' }).click();
}

await t.test('roles are taken as they are held, and a form that changes nothing says so', { timeout }, async (t) => {
  for (const line of ['project create shop', 'user create ann', 'grant ann member --project shop']) await ctl(line);
  await ctl('grant ann viewer --project shop');
  await until('n1 listens', PATIENCE_MS, async () => (await n1.json<Whoami>(['whoami'])).cluster.pageUrl !== undefined);
  await me.follow('Users');
  await me.press('Create user');
  await me.fill({ Name: 'ann' });
  t.match(await me.dryRun(), /^Nothing would change.*ann exists already/);
  await me.attempt();
  await me.sees('[role=status]', 'Create a user: nothing has changed');
  await me.press('Close', '.toasts');
  t.match(await n1.call('revoke ann member --project default'.split(' ')), {
    stdout: /unchanged/,
    stderr: /ann stays member in project shop/,
  });

  await logIn();
  await phone.getByText('member in project shop, viewer in project shop').waitFor();
  await me.press('Change roles', 'tr:has-text("ann")');
  await me.sees('dialog', 'ann is member in project shop, viewer in project shop.');
  await me.tick('Take a role');
  await me.submit('take-role', /would accept.*member in project shop/);
  await phone.getByText('viewer in project shop', { exact: true }).waitFor();
  await ctl('grant ann viewer --cluster');
  await phone.getByText('Cluster settings').waitFor();
});

await t.test('the audit log says what was done, and its filter searches all of it', { timeout }, async (t) => {
  const login = (await n1.items<{ id: string; type: string }>(['key', 'list'])).find(({ type }) => type === 'login');
  await me.sees('tr', new RegExp(`browser@Linux ${login?.id}`));
  for (const line of [`key revoke ${login?.id}`, 'host drain n3', 'host undrain n3', 'host cordon n2']) await ctl(line);
  for (const line of ['host uncordon n2', 'user disable ann', 'user enable ann']) await ctl(line);
  const text = await audit();
  t.match(text, /user\.grant +ann +role=member +project=shop/);
  t.match(text, /user\.grant +ann +role=viewer +scope=cluster/);
  t.match(text, /key\.revoke +\w+ +login=browser@Linux +of=ann/);
  t.match(text, /host\.drain +n3.*host\.undrain +n3.*host\.cordon.*host\.uncordon.*user\.disable.*user\.enable/s);
  t.same((await audit('--action', 'host.drain')).match(/host\.\w+/g), ['host.drain', 'host.undrain']);
  t.match(await n1.items(['audit', '--action', 'host.undrain']), {
    length: 1,
    0: { action: 'host.drain', operation: 'host.undrain' },
  });

  for (let count = 0; count < 100; count++) await ctl('user create filler');
  t.notMatch(await audit(), 'undrain');
  t.match(await audit('--search', 'UNDRAIN n3'), /^[^\n]*host\.undrain +n3\n$/);
  await me.follow('Audit');
  for (const [words, row] of [
    ['undrain', /host\.undrain.*n3/],
    ['grant member', /user\.grant.*ann.*role member, project shop/],
    ['revoke browser', /key\.revoke.*login browser@Linux, of ann/],
  ] as const) {
    await page.getByRole('searchbox').fill(words);
    await me.sees('tr', row);
    t.equal((await rows('Audit lines')).length, 2, `"${words}" finds one line`);
  }
  await me.look('audit-search');
  t.match(await n1.call(['audit', 'verify']), { code: 0 }, 'all hosts have written the same lines');
});

await t.test('uploads, wrong input and forwarded ports', { timeout }, async (t) => {
  await writeFile(join(directory, 'empty.raw'), '');
  await writeFile(join(directory, 'disk.raw'), Buffer.alloc(2 ** 20, 1));
  await ctl(`image create disk-raw ${join(directory, 'disk.raw')}`);
  t.match(await n1.call(['image', 'create', 'none', join(directory, 'empty.raw')]), { code: 2, stderr: /is empty/ });
  await me.follow('VMs');
  await me.press('Create VM');
  await me.fill({ Name: 'db', Memory: '128M', Disk: '256M' });
  await me.choose('Disk image', 'Upload a file…');
  await me.pick('empty.raw');
  t.match(await me.dryRun(), /would fail.*the file is empty/);
  await me.pick('disk.raw');
  t.match(await me.dryRun(), /Upload: 1M as the image disk-raw-2/);
  await me.look('second-upload');
  await me.tick('Use the existing image');
  await me.tick('Start it now');
  t.match((await me.submit('existing-image', /Placement/)).lines, { length: 1, 0: /--image disk-raw / });

  await me.follow('Images');
  await me.press('Add image');
  await me.pick('disk.raw');
  await me.fill({ 'SHA-256': 'abc' });
  t.match(await me.dryRun(), /would fail"SHA-256" takes 64 digits/);
  await me.press('Cancel', 'dialog');
  await me.follow('VMs');
  await me.press('Create VM');
  await me.tick('NixOS');
  await me.unfold('More settings');
  await me.fill({ Name: 'web', 'Forwarded ports': '80' });
  await me.choose('Network', 'None');
  t.match(await me.dryRun(), /would fail"Forwarded ports" needs a network interface, and "Network" none/);
  await me.press('Cancel', 'dialog');

  await ctl('vm create web --no-ssh --memory 128M --disk 256M --forward 80 --wait');
  const address = `127.0.0.1:${(await n1.vm('web')).ports[0]?.hostPort}`;
  t.match((await n1.call(['vm', 'show', 'web'])).stdout, address);
  await show(page, '/vms/web');
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  await me.press('Copy', `dd:has-text("${address}")`);
  await me.sees('dd', 'Copied');
  t.equal(await page.evaluate('navigator.clipboard.readText()'), address);
  await me.look('port-address');
});

await t.test('a backup tells its end, and events can be read and found', { timeout }, async (t) => {
  const repository = join(directory, 'vault');
  await writeFile(join(directory, 'key'), 'open sesame 42', { mode: 0o600 });
  await ctl(`backup target create vault ${repository} --key-file ${join(directory, 'key')}`);
  await ctl('backup schedule create nightly --target vault --at 02:30 --keep 7d');
  await ctl('backup schedule set nightly --at 03:00 --keep 14d');
  await ctl('backup schedule delete nightly --yes');
  await show(page, '/vms/web?tab=backups');
  await me.press('Back up now');
  await me.attempt();
  await me.sees('[role=status]', 'Back up web: done');
  await rename(repository, `${repository}-away`);
  await me.press('Back up now');
  await me.attempt();
  await me.follow('Events');
  await me.sees('[role=status]', /Back up web: failed.*vault/);
  await me.press('Close', '.toast:has-text("failed")');

  await page.getByRole('searchbox').fill('nightly');
  await me.sees('tr', 'times: 03:00 (was 02:30); retention days: 14 (was 7)');
  // The id of an invitation is the start of its hash.
  const body = JSON.stringify({ secretHash: 'db12'.repeat(16) });
  await page.evaluate(`fetch('/v1/users/ann/invite', { method: 'POST', body: ${JSON.stringify(body)},
    headers: { 'content-type': 'application/json', 'n3x-session': localStorage.getItem('n3x-session') } })`);
  await page.getByRole('searchbox').fill('db12');
  await me.sees('tr', 'with invitation db12db12');
  await page.getByRole('searchbox').fill('db');
  await me.sees('tr', /vm db/);
  // The name of the test's directory is random, and no id of n3x.
  const hasDbInPath = (row: string) => /db/i.test(directory) && row.includes(directory);
  t.same(
    (await rows('Events')).slice(1).filter((row) => !/\bdb\b/.test(row.replace('vm db', ' db ')) && !hasDbInPath(row)),
    [],
  );
});

await t.test("a member's first page has the failed backup, and the sums of an admin's", { timeout }, async (t) => {
  await ctl('vm create idle --memory 1G --no-ssh --wait');
  await ctl('vm stop idle --wait');
  const { token } = await n1.json<{ token: string }>('key create bob --role member --project default'.split(' '));
  const member = await visit(browser, n1.socket, { key: token });
  t.teardown(member.close);
  await member.page
    .getByRole('table', { name: 'Needs attention' })
    .getByText(/backup to vault failed/)
    .waitFor();
  await show(page, '/');
  const memoryOn = async (one: Page) => /Memory assigned\s*(\S+)/.exec(await one.locator('main').innerText())?.[1];
  t.equal(await memoryOn(member.page), (await memoryOn(page)) ?? 'a sum');
});

await t.test('an open page without a quorum adds nothing to the audit log', { timeout }, async (t) => {
  await logIn();
  await settled(phone);
  await Promise.all([cluster.host(1), cluster.host(2)].map((host) => host.kill('SIGKILL')));
  for (let count = 0; count < 5; count++)
    await phone.waitForResponse(
      async (answer) => answer.status() === 503 && /whether your key/.test(await answer.text()),
    );
  const key = await phone.evaluate<string>(`localStorage.getItem('n3x-session')`);
  await phone.evaluate(
    `fetch('/v1/hosts/n3/undrain', { method: 'POST', headers: { authorization: 'Bearer ${key}' } })`,
  );
  t.same((await audit('--search', 'N3X_NO_QUORUM')).match(/refused +\S+/g), ['refused    host.undrain']);
  t.same(me.errors, []);
});
