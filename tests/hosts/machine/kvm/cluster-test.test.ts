/** `cluster test` passes on two hosts with KVM, and leaves them as they were. */
import { join } from 'node:path';
import t from 'tap';
import type { Row } from '../../cluster-test/scene.ts';
import { COMMAND_MS, KvmCluster } from './cluster.ts';
import { KVM_CPU } from './nesting.ts';

const timeout = COMMAND_MS;
t.setTimeout(4 * timeout);
const cluster = await KvmCluster.start([KVM_CPU, KVM_CPU]);
const { lab } = cluster;
t.teardown(() => lab.destroy());
await cluster.form();
// Machines share no folder, so only n1 has the repository.
await lab.host('n1').must(['sh', '-c', 'umask 077; echo password >/etc/vault-key']);
await cluster.ctl('backup target create vault /var/lib/vault --key-file /etc/vault-key');
const before = await cluster.ctl('export');

/** The rows of a test that passes, in short. */
async function test(flags: string): Promise<string[]> {
  const output = await cluster.ctl(`cluster test ${flags} --report ${join(lab.place.directory, 'report.txt')} -o json`);
  const { results } = JSON.parse(output) as { results: Row[] };
  for (const { host, check, details } of results) t.comment(`${host} ${check}: ${details}`);
  return results.map(({ host, check, result, details }) =>
    [host, check, result, ...(details.match(/^live/) ?? [])].join(' '),
  );
}

await t.test('a host, its pool and a backup target', { timeout }, async (t) => {
  const rows = await test('--host n1 --only disk,snapshot,backup');
  t.same(rows, ['n1 boot ok', 'n1 kvm ok', 'n1 disk ok', 'n1 snapshot ok', 'n1 backup ok']);
});

await t.test('live migrations and a network', { timeout }, async (t) => {
  const ofHosts = ['n1', 'n2'].flatMap((host) =>
    ['boot ok', 'kvm ok', 'migration ok live'].map((row) => `${host} ${row}`),
  );
  const ofNetwork = ['n1 link ok', 'n2 link ok', 'n1 network ok', 'n2 network ok', 'n2 migration ok live'];
  t.same(await test('--only migration,network'), [...ofHosts, ...ofNetwork]);
  t.equal(await cluster.ctl('export'), before);
});
