/** The life of every type of resource, with the real tofu over the remote API. Each test builds on the one before. */
import { once } from 'node:events';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { testPort } from '@n3x/agent/transport/test-port';
import type { VolumeView } from '@n3x/core/api/volume-routes';
import t from 'tap';
import { Cluster, outputOf, run } from '../cluster.ts';
import { formRemote, HEAD, Workspace } from './workspace.ts';

const PASSWORD = 'correct-horse-battery';
const cluster = await Cluster.create(1);
const images = createServer((_request, response) => response.end(Buffer.alloc(1_048_576, 1)));
t.teardown(() => {
  images.close();
  return cluster.destroy();
});
const host = cluster.host(0);
const ctl = (line: string) => outputOf(line, host.call(line.split(' ')));
const volumes = () => host.items<VolumeView>(['volume', 'list', '--all-projects']);
const source = (path: string) => readFile(join(import.meta.dirname, path), 'utf8');
let tofu: Workspace;

await t.test('a saved plan creates everything, and no file has the secret', async (t) => {
  const port = await testPort();
  await once(images.listen(port, '127.0.0.1'), 'listening');
  const variables = { TF_VAR_n: '1', TF_VAR_password: PASSWORD, TF_VAR_images: `http://127.0.0.1:${port}` };
  const env = { ...(await formRemote(cluster)), ...variables };
  const keyFile = join(cluster.directory, 'restic-key');
  await writeFile(keyFile, 'key', { mode: 0o600 });
  await ctl(`backup target create local ${cluster.directory}/backups --key-file ${keyFile} --timeout 5m`);
  tofu = await Workspace.create(cluster.directory, env, HEAD + (await source('all.tf')));
  const logged = { TF_LOG: 'trace', TF_LOG_PATH: join(tofu.directory, 'log') };
  const shown = (await tofu.ok('plan -out=plan', logged)) + (await tofu.ok('apply plan', logged));
  t.match(shown, '8 added, 0 changed, 0 destroyed');
  t.match(await ctl('secret get shop.password'), `${PASSWORD}-1`);
  const plan = await outputOf('unzip', run('busybox', ['unzip', '-p', join(tofu.directory, 'plan')]));
  const texts = { shown, plan, state: await tofu.read('terraform.tfstate'), log: await tofu.read('log') };
  for (const [name, text] of Object.entries(texts)) t.ok(text.includes('n3x_secret') && !text.includes(PASSWORD), name);
  t.match(await tofu.ok('plan'), 'No changes.');
});

await t.test('a value out of range gives one line, and changes nothing', async (t) => {
  // With n=2, the schedule loses its `test_days`.
  await tofu.write('override.tf', 'resource "n3x_backup_schedule" "it" {\n accept = ["BackupChecksEnd"]\n}\n');
  const before = await ctl('export');
  const { code, stderr } = await tofu.run('apply -var memory=2 -var n=2');
  t.same([code, stderr.match(/^Error: .*/gm)], [1, ['Error: spec.memory_mib: must be at least 16 (got 4)']]);
  t.match(stderr, /memory_mib = var\.memory.*N3X_INVALID/s);
  t.equal(await ctl('export'), before);
});

await t.test('an update replaces only the image', async (t) => {
  tofu.env['TF_VAR_n'] = '2';
  t.match(await tofu.ok('apply'), /2\.img" # forces replacement.*1 added, 7 changed, 1 destroyed/s);
  t.match(await host.vm('shop.db'), { spec: { memoryMib: 256 }, volumes: [{ sizeMib: 16 }] });
  t.match(await ctl('secret get shop.password'), `${PASSWORD}-2`);
  t.match(await tofu.ok('plan'), 'No changes.');
});

await t.test('changes by hand are shown, and taken back', async (t) => {
  await tofu.write('override.tf', '');
  const before = await ctl('export');
  await ctl('project set shop vms=7');
  await ctl('network set lan --dns 10.77.0.9');
  await ctl('secret set shop.password --random');
  await ctl('image delete shop.base');
  await ctl('backup schedule set shop.nightly --at 05:00');
  await ctl('vm update shop.db --memory 300M');
  await ctl('vm scale shop.web --replicas 3');
  t.match(await tofu.ok('apply'), /memory_mib += 300 -> 256.*1 added, 6 changed, 0 destroyed/s);
  t.equal(await ctl('export'), before);
  t.match(await ctl('secret get shop.password'), `${PASSWORD}-2`);
});

await t.test('an import replaces nothing', async (t) => {
  const before = await ctl('export');
  const [volume] = await volumes();
  const ids = {
    project: 'shop',
    network: 'lan',
    secret: 'shop.password',
    image: 'shop.base',
    volume: volume?.uid,
    backup_schedule: 'shop.nightly',
    vm: 'shop.db',
    vm_set: 'shop.web',
  };
  await rm(join(tofu.directory, 'terraform.tfstate'));
  const blocks = Object.entries(ids).map(([type, id]) => `import {\n to = n3x_${type}.it\n id = "${id}"\n}\n`);
  await tofu.write('import.tf', blocks.join(''));
  // The cluster tells neither the `value_wo_version` of the secret, nor the `from` of the VM.
  t.match(await tofu.ok('apply'), '8 imported, 0 added, 2 changed, 0 destroyed');
  await tofu.write('import.tf', '');
  t.equal(await ctl('export'), before);
});

await t.test('a key that sees too little gets errors, and nothing is gone', async (t) => {
  const key = await ctl('key create other --role owner --project default');
  const { code, stdout, stderr } = await tofu.run('plan', { N3X_TOKEN: key.trim() });
  t.match({ code, stderr }, { code: 1, stderr: /N3X_FORBIDDEN/ });
  t.notMatch(stdout, 'will be created');
});

await t.test('a protected VM stops the whole destroy', async (t) => {
  await ctl('vm protect shop.db');
  const before = await ctl('export');
  t.match(await tofu.run('destroy'), { code: 1, stderr: /^Error: vm shop.db is protected/m });
  t.equal(await ctl('export'), before);
  await ctl('vm unprotect shop.db');
});

await t.test('a VM changes its address in place, and what depends on that follows', async (t) => {
  const { uid } = await host.vm('shop.db');
  tofu.env['TF_VAR_address'] = '10.77.0.12';
  t.match(await tofu.ok('apply'), '0 added, 2 changed, 0 destroyed');
  t.equal((await host.vm('shop.db')).uid, uid);
  t.match(await ctl('export'), 'db: at-10.77.0.12');
  t.match(await tofu.ok('plan'), 'No changes.');
});

await t.test('a replaced VM has the same volume', async (t) => {
  const before = await host.vm('shop.db');
  Object.assign(tofu.env, { TF_VAR_address: '10.77.0.11', TF_VAR_delete_data: 'true' });
  t.match(await tofu.ok('apply -replace=n3x_vm.it'), /will be replaced.*volume data of vm shop.db is kept/s);
  const after = await host.vm('shop.db');
  t.not(after.uid, before.uid);
  t.match(after.volumes, [{ uid: before.volumes?.[0]?.uid, created: true }]);
});

await t.test('a volume that has grown by hand is not replaced', async (t) => {
  await ctl('volume grow shop.db.data 24M');
  t.match(await tofu.run('plan'), { code: 1, stderr: /^Error: volume \S+ can only grow: .* size_mib = 24/m });
  tofu.env['TF_VAR_n'] = '3';
});

await t.test('a destroy leaves nothing', async (t) => {
  t.match(await tofu.ok('destroy'), '8 destroyed');
  t.equal(await ctl('export -q'), 'backuptarget/local\n');
  t.same(await volumes(), []);
});

await t.test('the example has a plan, and a typo in it is an error', async (t) => {
  const example = await source('../../../examples/opentofu/main.tf');
  await tofu.write('main.tf', example);
  t.match(await tofu.ok('plan'), '5 to add');
  await tofu.write('main.tf', example.replace('mount_point', 'mountpoint'));
  t.match(await tofu.run('validate'), { code: 1, stderr: /"mount_point"\?/ });
});
