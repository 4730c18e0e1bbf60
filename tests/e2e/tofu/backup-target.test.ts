/** The real OpenTofu manages a backup target with its own key. restic itself says which key opens the repository. */
import { join } from 'node:path';
import t from 'tap';
import { ok, opens, SLOW_MS } from '../backup-tools.ts';
import { Cluster, until } from '../cluster.ts';
import { formRemote, HEAD, Workspace } from './workspace.ts';

t.setTimeout(SLOW_MS);
const cluster = await Cluster.create(1);
t.teardown(() => cluster.destroy());
const repository = join(cluster.directory, 'nas');
const env = { ...(await formRemote(cluster)), TF_VAR_n: '1' };
const tofu = await Workspace.create(
  cluster.directory,
  env,
  `${HEAD}
variable "n" { type = number }
resource "n3x_backup_target" "it" {
  name              = "nas"
  repository        = "${repository}"
  key_wo            = "sesame-\${var.n}"
  values_wo_version = var.n
}
variable "host_key" {
  type    = number
  default = 1
}
variable "accept" {
  type    = list(string)
  default = []
}
resource "n3x_secret" "it" {
  name             = "db-ssh-host-key"
  value_wo         = "key-\${var.host_key}"
  value_wo_version = var.host_key
  accept           = var.accept
}
`,
);

await t.test('the target gets its key, and the state does not', async (t) => {
  t.match(await tofu.ok('apply'), '2 added');
  t.ok(await opens(repository, 'sesame-1'));
  t.notMatch(await tofu.read('terraform.tfstate'), 'sesame');
  t.match(await tofu.ok('plan'), 'No changes.');
});

await t.test('a new key is a rotation', async (t) => {
  tofu.env['TF_VAR_n'] = '2';
  t.match(await tofu.ok('apply'), '0 added, 1 changed, 0 destroyed');
  t.ok(await opens(repository, 'sesame-2'));
  await until('the former key is gone', SLOW_MS, async () => !(await opens(repository, 'sesame-1')));
  t.match(await tofu.ok('plan'), 'No changes.');
});

await t.test('an ssh host key is replaced only with consent', async (t) => {
  tofu.env['TF_VAR_host_key'] = '2';
  t.match(await tofu.run('apply'), { code: 1, stderr: /accept\s+=\s+\["SecretLost"\]/ });
  t.equal(await ok(cluster.host(0), 'secret get db-ssh-host-key'), 'key-1');
  tofu.env['TF_VAR_accept'] = '["SecretLost"]';
  t.match(await tofu.ok('apply'), '1 changed');
  t.equal(await ok(cluster.host(0), 'secret get db-ssh-host-key'), 'key-2');
  t.match(await tofu.ok('plan'), 'No changes.');
});

await t.test('a destroy leaves the key', async (t) => {
  t.match(await tofu.ok('destroy'), '2 destroyed');
  t.equal(await ok(cluster.host(0), 'backup target key nas'), 'sesame-2\n');
});
