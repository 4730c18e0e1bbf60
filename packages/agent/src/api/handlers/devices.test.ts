import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import t, { type Test } from 'tap';
import { guarded } from '../../access/test-access.ts';
import { exec } from '../../base/exec.ts';

/** A host whose sysfs is a directory. `tests/hosts/machine/devices.test.ts` has a real kernel. */
async function start(t: Test) {
  const hosts = await guarded(t);
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'n3x-devices-')));
  t.teardown(() => rmSync(root, { recursive: true }));
  const add = (list: string, path: string, files: Record<string, string> = {}) => {
    const real = join(root, 'sys/devices', path);
    for (const one of [real, join(root, 'sys', list)]) mkdirSync(one, { recursive: true });
    symlinkSync(real, join(root, 'sys', list, basename(path)));
    for (const [name, text] of Object.entries(files)) writeFileSync(join(real, name), `${text}\n`);
    return real;
  };
  const pci = (address: string, code: string, group?: number) => {
    const path = add('bus/pci/devices', `0000:${address}`, {
      vendor: '0x10de',
      device: `0x${code}`,
      class: `0x${code}00`,
    });
    if (group !== undefined) symlinkSync(`../${group}`, join(path, 'iommu_group'));
    return path;
  };
  pci('00:01.0', '0604', 1);
  pci('01:00.0', '0300', 1);
  pci('01:00.1', '0403', 1);
  pci('02:00.0', '0200', 2);
  pci('03:00.0', '0403', 2);
  pci('04:00.0', '0c03', 4);
  pci('05:00.0', '0403');
  pci('06:00.0', '0108', 6);
  symlinkSync('../0000:07:10.0', join(pci('07:00.0', '0200', 7), 'virtfn0'));
  add('class/net', '0000:02:00.0/net/eno1', { upper_br0: '' });
  add('block', '0000:06:00.0/nvme/nvme0/nvme0c0n1');
  for (const at of ['1', '2'])
    add('bus/usb/devices', `0000:04:00.0/1-${at}`, {
      idVendor: '10c4',
      idProduct: 'ea60',
      serial: `S${at}`,
      busnum: '1',
      devnum: at,
    });
  mkdirSync(join(root, 'srv'));
  symlinkSync('../sys', join(root, 'srv/out'));
  hosts.one.host.deviceHost = () => ({ name: 'n1', root, shareRoots: [join(root, 'srv')], links: [], exec });
  const map = async (name: string, body: object) =>
    (await hosts.root('PUT', `/v1/devices/${name}/hosts/n1`, body)).json;
  return { ...hosts, map, pci, directory: root };
}

t.test('a host looks hardware up, and refuses what no VM may have', async (t) => {
  const { map, root, pci, directory } = await start(t);
  const functions = [{ address: '0000:01:00.0' }, { address: '0000:01:00.1' }];
  t.match((await root('PUT', '/v1/devices/dry/hosts/n1?dryRun=true', { pci: '01:00' })).json, { changed: true });
  t.match(await map('gpu', { pci: '01:00.0' }), { changed: true, mapping: { functions } });
  t.match(await map('gpu', { pci: '0000:01:00' }), { changed: false });
  t.match(await map('stick', { usb: '10c4:ea60', serial: 'S2' }), { mapping: { serial: 'S2' } });
  for (const [body, message] of [
    [{ pci: '01:00.1' }, 'overlaps the device gpu'],
    [{ pci: '03:00' }, "with 0000:02:00.0, which holds the host's link eno1"],
    [{ pci: '04:00' }, 'overlaps the device stick'],
    [{ pci: '05:00' }, 'intel_iommu=on'],
    [{ pci: '06:00' }, "holds the host's disk nvme0n1"],
    [{ pci: '07:00' }, 'serves virtual functions'],
    [{ pci: '09:00' }, 'has no PCI device'],
    [{ usb: '10c4:ea60' }, 'at the ports 1-1 and 1-2'],
    [{ usb: '1-9' }, 'plug it in'],
    [{ folder: `${directory}/srv/none` }, 'has no folder'],
    [{ folder: `${directory}/srv/out` }, 'sys, which is outside the folders'],
    [{ folder: `${directory}/srv/../sys` }, 'without ..'],
    [{ folder: `${directory}/srv/a=b` }, 'without , ='],
  ] as const)
    t.match(await map('wrong', body), { error: { message } });
  t.match((await root('GET', '/v1/devices')).json, { items: { length: 2 } });
  pci('01:00.2', '0c03', 1);
  rmSync(join(directory, 'sys/bus/usb/devices/1-2'));
  t.match((await root('GET', '/v1/hosts/n1/devices')).json, {
    items: [{ description: 'NVIDIA GPU', device: 'gpu', group: 1 }],
    problems: [{ message: 'also has 0000:01:00.2' }, { message: 'has no USB 10c4:ea60 with serial S2' }],
  });
});

t.test('only admins map, a project sees its own, and an export can be applied', async (t) => {
  const { map, root, user, vm } = await start(t);
  await map('gpu', { pci: '01:00', projects: ['shop', 'blog'] });
  await map('stick', { usb: '1-1' });
  vm('blog.a', { source: { kind: 'inline', devices: ['gpu'] } });
  const { ask } = user('ann', { role: 'owner', project: 'shop' });
  t.match((await ask('GET', '/v1/devices')).json, {
    items: { length: 1, 0: { projects: ['shop'], users: [{ usedBy: '(hidden)' }] } },
  });
  t.equal((await ask('GET', '/v1/devices/stick')).status, 404);
  t.equal((await ask('POST', '/v1/devices/stick/grants', { grant: ['shop'] })).status, 403);
  const exported = async () => {
    const { more = [] } = (await root('GET', '/v1/export')).json as { more?: { object: { name: string } }[] };
    return more.map(({ object }) => object).filter(({ name }) => name === 'stick');
  };
  const objects = await exported();
  t.equal((await root('DELETE', '/v1/devices/stick')).status, 200);
  t.equal((await ask('POST', '/v1/collections/shop.all/apply', { objects })).status, 403);
  t.match((await root('POST', '/v1/collections/all/apply', { objects })).json, { changed: true });
  t.same(await exported(), objects);
  await root('POST', '/v1/collections/all/apply', { objects: [], prune: true });
  t.same(await exported(), []);
});

t.test('an update does not give a VM a device that is gone, whichever host takes it', async (t) => {
  const { map, vm, user, bearer, remoteTwo, directory, root } = await start(t);
  await map('gone', { usb: '1-1' });
  await map('there', { usb: '1-2' });
  rmSync(join(directory, 'sys/bus/usb/devices/1-1'));
  vm('ha', { source: { kind: 'inline' } }, 1);
  const ann = user('ann', { role: 'member', project: 'default' });
  const far = bearer(ann, remoteTwo);
  const give = async ({ ask }: typeof ann, device: string, query = '') =>
    (await ask('POST', `/v1/vms/ha/spec${query}`, { spec: { source: { kind: 'inline', devices: [device] } } })).json;
  for (const caller of [ann, far])
    t.match(await give(caller, 'gone'), { error: { message: /^device gone: .*plug it in/ } });
  t.match(await give(far, 'there', '?dryRun=true'), { changed: true });
  t.match((await root('GET', '/v1/vms/ha')).json, { generation: 1 });
  t.match(await give(far, 'there'), { changed: true, vm: { generation: 2 } });
});

t.test('neither does a create or an apply, unless the device is new or another host has it', async (t) => {
  const { map, user, bearer, remoteTwo, directory, root, two } = await start(t);
  await map('gone', { usb: '1-1' });
  rmSync(join(directory, 'sys/bus/usb/devices/1-1'));
  const spec = { source: { kind: 'inline', devices: ['gone'] } };
  const ha = { name: 'ha', spec };
  const set = { name: 'ha', template: spec, replicas: 1 };
  const ann = user('ann', { role: 'member', project: 'default' });
  const refusal = { error: { code: 'N3X_REFUSED', message: /device gone: .*plug it in/ } };
  for (const { ask } of [ann, bearer(ann, remoteTwo)]) {
    for (const [method, path, body] of [
      ['POST', '/v1/vms', ha],
      ['POST', '/v1/vms/plan', ha],
      ['PUT', '/v1/vms/ha', ha],
      ['POST', '/v1/sets', set],
      ['POST', '/v1/sets/plan', set],
      ['POST', '/v1/collections/all/apply', { objects: [{ kind: 'vm', ...ha }] }],
    ] as const)
      t.match((await ask(method, path, body)).json, refusal, path);
  }
  t.match((await root('GET', '/v1/vms')).json, { items: { length: 0 } });

  await root('DELETE', '/v1/devices/gone');
  const on = (host: string, port: string) => ({ type: 'usb', host, id: '10c4:ea60', port });
  const apply = async (...mappings: object[]) => {
    const objects = [
      { kind: 'device', name: 'gone', mappings, projects: ['default'] },
      { kind: 'vm', ...ha },
    ];
    return (await root('POST', '/v1/collections/all/apply', { objects })).json;
  };
  t.match(await apply(on('n1', '1-1')), { changed: true }, 'an export, in an empty cluster');
  t.match(await apply(on('n1', '1-1')), { changed: false });
  await apply(on('n1', '1-1'), on('n2', '1-2'));
  two.host.deviceHost = () => ({ name: 'n2', root: directory, shareRoots: [], links: [], exec });
  t.match((await root('POST', '/v1/vms', { name: 'b', spec: { ...spec, placement: { host: 'n1' } } })).json, refusal);
  t.match((await root('POST', '/v1/vms', { name: 'b', spec })).json, { changed: true });
});

t.test('a card takes a ROM, and no other file of its host', async (t) => {
  const { map, directory } = await start(t);
  const file = (name: string, hex: string, mode: number) => {
    writeFileSync(join(directory, name), hex, { encoding: 'hex', mode });
    return join(directory, name);
  };
  for (const [rom, message] of [
    [directory, 'has no file'],
    [file('text', '6162', 0o644), 'is not an option ROM'],
    [file('closed', '55aa', 0o600), 'give it the mode 0644'],
  ])
    t.match(await map('gpu', { pci: '01:00', rom }), { error: { message } });
  const rom = file('gpu.rom', '55aa', 0o644);
  t.match(await map('stick', { usb: '1-1', rom }), { error: { message: 'only a PCI device can have a ROM' } });
  t.has(await map('gpu', { pci: '01:00', rom }), { changed: true, mapping: { rom } });
});
