/** The page of devices, and the forms that clone and rename, in Chromium against a real daemon. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { launch, show } from '../web/browser.ts';
import { person } from '../web/person.ts';
import { Cluster } from './cluster.ts';

const timeout = 600_000;
t.setTimeout(timeout);

await t.test('a clone is renamed, and gets a shared folder', { timeout }, async (t) => {
  const browser = await launch();
  t.teardown(() => browser.close());
  const cluster = await Cluster.create(0);
  t.teardown(() => cluster.destroy());
  const shares = join(cluster.directory, 'shares');
  await mkdir(join(shares, "Ann's films"), { recursive: true });
  const n1 = await cluster.add('n1', `[shares]\nroots = ["${shares}"]\n`);
  await cluster.form();
  await n1.ok('vm create web --no-ssh --no-start'.split(' '));
  const me = await person(t, browser, n1.socket, cluster.directory, { width: 400 });

  await show(me.page, '/vms/web');
  await me.press('Clone');
  await me.fill({ Name: 'web' });
  t.match(await me.dryRun(), 'would fail');
  await me.fill({ Name: 'twin' });
  await me.tick('Start it afterwards');
  await me.submit('clone', /twin is created/);
  await me.sees('h1', 'twin');
  await me.press('Rename');
  await me.fill({ 'New name': 'media' });
  await me.submit('rename', /twin becomes media/);
  await me.sees('h1', 'media');
  await me.look('renamed');

  await me.follow('Devices');
  await me.press('Share a folder');
  await me.fill({ Name: 'films', Folder: cluster.directory });
  t.match(await me.dryRun(), 'would fail');
  await me.fill({ Folder: join(shares, "Ann's films/") });
  await me.submit('folder', /films is .*Ann's films/);
  await show(me.page, '/vms/media?tab=hardware');
  await me.press('Add folder');
  await me.fill({ 'Mount point': '/media' });
  await me.submit('share', /adds films:\/media/);
  await me.follow('Overview', '.tabs');
  await me.sees('dt:text-is("Folders") + dd', 'films at /media');
  await me.follow('Devices');
  await me.sees('tr', /films.*media \(no host\).*n1/);
  await me.look('devices');
  await me.page.setViewportSize({ width: 1280, height: 800 });
  await me.look('devices');
  await show(me.page, '/vms/media?tab=hardware');
  await me.press('Remove folder films');
  t.same((await me.submit('unshare', /removes films/)).lines, ['n3xctl vm update media --remove-share films:/media']);

  const mappings = [{ type: 'usb', host: 'n1', id: '10c4:ea60', serial: 'unplugged' }];
  const source = { kind: 'inline', devices: ['zigbee'], interfaces: [{ type: 'tap', network: 'lan' }] };
  const objects = [
    { kind: 'device', name: 'zigbee', mappings, projects: ['default'] },
    { kind: 'network', name: 'lan', spec: { ipv4: { subnet: '10.9.0.0/24' } } },
    { kind: 'vm', name: 'ha', power: 'stopped', spec: { source } },
  ];
  const file = join(cluster.directory, 'home.json');
  await writeFile(file, JSON.stringify(objects));
  await n1.ok(['apply', '--file', file, '--collection', 'home']);
  await show(me.page, '/vms/ha');
  const fields = { Addresses: '10.9.0.', Networks: 'lan', MACs: /^(\w\w:){5}\w\w$/, Devices: 'zigbee' };
  for (const [name, text] of Object.entries(fields)) await me.sees(`dt:text-is("${name}") + dd`, text);
  await me.follow('Hardware', '.tabs');
  await me.sees('.notice', 'collection home');
  await me.press('Remove device zigbee');
  await me.submit('remove-device', /removes zigbee/);
  await me.press('Add device');
  t.match(await me.dryRun(), /would fail.*zigbee.*plug it in/);
  await me.press('Cancel', 'dialog');
  await show(me.page, '/vms');
  await me.sees('td.address', '10.9.0.');
  await me.look('addresses');
  await me.follow('Devices');
  await me.sees('.notice code', 'n3xctl host devices n1');
  t.same(me.errors, []);
});
