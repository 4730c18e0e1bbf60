/** The real tofu in runs that could lose an object, its data or a password. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { Cluster, outputOf } from '../cluster.ts';
import { formRemote, HEAD, stoppedVms, Workspace } from './workspace.ts';

const cluster = await Cluster.create(1);
t.teardown(() => cluster.destroy());
const env = await formRemote(cluster).catch(async (error) => {
  await cluster.destroy();
  throw error;
});
const host = cluster.host(0);
const ctl = (line: string) => outputOf(line, host.call(line.split(' ')));

const resource = (type: string, name: string, ...lines: string[]) =>
  `resource "n3x_${type}" "it" {\n name = "${name}"\n${lines.join('\n')}\n}\n`;
const guest = (block: string, source = '') =>
  `power = "stopped"\n${block} {\n source {\n kind = "inline"\n${source}\n}\n}`;
const vm = (name: string, more = '', source = '') => resource('vm', name, more, guest('spec', source));
const errorsIn = ({ stderr }: { stderr: string }) => (stderr.match(/^Error: .*/gm) ?? []).sort();

async function applied(resources: string): Promise<Workspace> {
  const tofu = await Workspace.create(cluster.directory, env, HEAD + resources);
  await tofu.ok('apply');
  return tofu;
}

await t.test('a later object with the same name is neither changed nor deleted', async (t) => {
  const all = (n: number) =>
    vm('twin', 'delete_data = true', `interfaces { type = "${n === 1 ? 'user' : 'tap'}" }`) +
    resource('vm_set', 'twins', `replicas = ${n}`, guest('template')) +
    resource('secret', 'twin', `value_wo = "value-${n}"`, `value_wo_version = ${n}`);
  const tofu = await applied(all(1));
  const state = await tofu.read('terraform.tfstate');
  await tofu.write('main.tf', HEAD + all(2));
  for (const line of ['vm delete twin --wait', 'vm delete twins --wait', 'secret delete twin']) await ctl(line);
  const other = await applied(all(1));
  // Without a refresh, tofu knows as little as with a saved plan.
  for (const [line, errors] of Object.entries({ apply: 3, 'apply -refresh=false': 3, 'destroy -refresh=false': 0 })) {
    await tofu.write('terraform.tfstate', state);
    t.equal(errorsIn(await tofu.run(line)).length, errors, line);
  }
  t.match(await other.ok('plan'), 'No changes.');
});

await t.test('a forced replacement deletes no data after delete_data was taken out', async (t) => {
  const all = (more: string) => vm('forced', more) + resource('volume', 'forced', 'size_mib = 8', more);
  const tofu = await applied(all('delete_data = true'));
  const before = await ctl('volume list -q');
  const refusals = [/would still delete the data of forced/, /would still delete the data of v\d/];
  await tofu.write('main.tf', HEAD + all(''));
  t.match(errorsIn(await tofu.run('apply -replace=n3x_vm.it -replace=n3x_volume.it')), refusals);
  for (const type of ['vm', 'volume']) await tofu.ok(`taint n3x_${type}.it`);
  t.match(errorsIn(await tofu.run('apply')), refusals);
  t.equal(await ctl('volume list -q'), before);
  await tofu.write('main.tf', HEAD + all('delete_data = true'));
  t.match(await tofu.ok('apply'), /is deleted with its data.*2 added, 0 changed, 2 destroyed/s);
});

await t.test('a replacement does not start empty beside its kept volume', async (t) => {
  // A volume is created at the first start of its VM.
  const returner = (more = '', from = '') =>
    resource(
      'vm',
      'returner',
      more,
      `spec {\n memory_mib = 128\n source {\n kind = "inline"\n volumes {\n name = "data"\n size_mib = 16\n${from}\n}\n}\n}`,
    );
  const uidOfVolume = async () => (await host.vm('returner')).volumes?.[0]?.uid;
  const tofu = await applied(returner());
  const uid = await uidOfVolume();
  const refusal = [/starts empty.*accept = \["VolumeStartsEmpty"\]/];
  t.match(errorsIn(await tofu.run('plan -replace=n3x_vm.it')), refusal);
  await tofu.ok('destroy');
  t.match(errorsIn(await tofu.run('plan')), refusal);
  await tofu.write('main.tf', HEAD + returner('', `from = "${uid}"`));
  await tofu.ok('apply');
  t.equal(await uidOfVolume(), uid);
  await tofu.write('main.tf', HEAD + returner('accept = ["VolumeStartsEmpty"]'));
  await tofu.ok('apply -replace=n3x_vm.it');
  t.not(await uidOfVolume(), uid);
  t.match(await tofu.ok('plan'), 'No changes.');
  await tofu.ok('destroy');
});

await t.test('what tofu cannot create again is not replaced', async (t) => {
  const file = join(cluster.directory, 'only.img');
  await writeFile(file, Buffer.alloc(1_048_576, 1));
  await ctl(`image create only ${file} --raw`);
  await ctl('secret set only --random');
  const imports = ['image', 'secret'].map((type) => `import {\n to = n3x_${type}.it\n id = "only"\n}\n`);
  const tofu = await Workspace.create(cluster.directory, env, HEAD + imports.join(''));
  await tofu.ok('plan -generate-config-out=made.tf');
  t.match(await tofu.ok('apply'), '2 imported, 0 added, 0 changed');
  await tofu.write('made.tf', (await tofu.read('made.tf')).replaceAll('"only"', '"renamed"'));
  t.match(errorsIn(await tofu.run('apply')), [/source.type: .*n3xctl image create/, /value_wo: is missing/]);
  for (const noun of ['image', 'secret']) t.match(await ctl(`${noun} list -q`), /^only$/m);
});

await t.test('a VM joins a new network, and follows its replacement, with the same disk', async (t) => {
  const network = (name: string, subnet: string) =>
    resource(
      'network',
      name,
      `spec {\n ipv4 { subnet = "${subnet}" }\n}`,
      'lifecycle { create_before_destroy = true }',
    );
  const disk = 'volumes {\n name = "data"\n size_mib = 16\n}';
  const joined = vm('joiner', '', `${disk}\ninterfaces {\n type = "tap"\n network = n3x_network.it.id\n}`);
  const tofu = await applied(vm('joiner', '', disk));
  const { uid, volumes } = await host.vm('joiner');
  await tofu.write('main.tf', HEAD + network('first', '10.5.0.0/24') + joined);
  t.match(await tofu.ok('apply'), '1 added, 1 changed, 0 destroyed');
  await tofu.write('main.tf', HEAD + network('second', '10.6.0.0/24') + joined);
  t.match(await tofu.ok('apply'), '1 added, 1 changed, 1 destroyed');
  t.has(await host.vm('joiner'), { uid, volumes, allocation: { addresses: [{ network: 'second' }] } });
  t.match(await tofu.ok('plan'), 'No changes.');
});

await t.test('a typo in a replacement deletes nothing', async (t) => {
  await applied(vm('taken'));
  const tofu = await applied(vm('typo'));
  await tofu.write('main.tf', HEAD + vm('typo', '', 'interfaces {\n type = "tap"\n network = "lna"\n}'));
  t.match(errorsIn(await tofu.run('apply')), [/network lna does not exist/]);
  await tofu.write('main.tf', HEAD + vm('typo', 'project = "shop"'));
  t.match(errorsIn(await tofu.run('apply')), [/project shop does not exist/]);
  await tofu.write('main.tf', HEAD + vm('typo').replace('spec {', 'spec {\n secrets = ["nope"]'));
  t.match(errorsIn(await tofu.run('apply -replace=n3x_vm.it')), [/secret nope does not exist/]);
  const disk = 'boot {}\nvolumes {\n name = "root"\n size_mib = 64\n image = "debain"\n}';
  await tofu.write('main.tf', HEAD + vm('renamed', '', disk));
  t.match(errorsIn(await tofu.run('apply')), [/image debain does not exist/]);
  await tofu.write('main.tf', HEAD + vm('renamed', '', disk.replace('debain', 'ubuntu/24.4')));
  t.match(errorsIn(await tofu.run('apply')), [/the catalogue has no image ubuntu/]);
  await tofu.write('main.tf', HEAD + vm('taken'));
  t.match(errorsIn(await tofu.run('apply')), [/vm taken exists already/]);
  t.match(await ctl('vm list -q'), /^typo$/m);
  await tofu.write('main.tf', HEAD + resource('project', 'shop') + vm('typo', 'project = n3x_project.it.name'));
  t.match(await tofu.ok('apply'), '2 added, 0 changed, 1 destroyed', 'the same run may create what is needed');
});

await t.test('an error shows no password of a URL', async (t) => {
  const image = resource('image', 'private', 'source {\n type = "url"\n url = var.url\n}');
  const tofu = await Workspace.create(cluster.directory, env, `${HEAD}variable "url" { sensitive = true }\n${image}`);
  const { stdout, stderr } = await tofu.run('plan', { TF_VAR_url: 'htps://me:hunter2@a.invalid/a' });
  t.match(stderr, /^Error: source.url: /m);
  t.notMatch(stdout + stderr, 'hunter2');
});

await t.test('two runs replace many VMs at the same time', async (t) => {
  const runs = ['a', 'b'].map(async (prefix) => {
    const tofu = await Workspace.create(cluster.directory, env, stoppedVms(prefix, 40));
    await tofu.ok('apply');
    await tofu.write('main.tf', stoppedVms(`new-${prefix}`, 40));
    return tofu.ok('apply');
  });
  const replaced = { value: /40 added, 0 changed, 40 destroyed/ };
  t.match(await Promise.allSettled(runs), [replaced, replaced]);
});

await t.test('unknown blocks replace nothing, and the data of an n3x_volume outlives its VM', async (t) => {
  const disks = `dynamic "volumes" {
    for_each = terraform_data.it.output.names
    content {
      name        = volumes.value
      from        = n3x_volume.it.id
      size_mib    = 8
      mount_point = "/at-\${terraform_data.it.output.n}"
    }
  }`;
  const all = (n: number) =>
    `resource "terraform_data" "it" { input = { names = ["data"], n = ${n} } }\n` +
    resource('volume', 'lent', 'size_mib = 8') +
    vm('late', 'delete_data = true', disks);
  const tofu = await applied(all(1));
  const uid = (await host.vm('late')).volumes?.[0]?.uid;
  await tofu.write('main.tf', HEAD + all(2));
  t.match(await tofu.ok('apply'), '0 added, 2 changed, 0 destroyed');
  await tofu.ok('destroy');
  t.match(await host.json(['volume', 'show', String(uid)]), { state: 'kept' });
});
