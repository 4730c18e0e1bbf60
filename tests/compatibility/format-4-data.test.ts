/** A data directory and a backup in command format 4 open completely. n3xd of 418e983 wrote both. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { Cluster, type Host, n3xd, until } from '../e2e/cluster.ts';

const FIXTURES = join(import.meta.dirname, '418e983');
const CLUSTER = ['--cluster-id', '247a2e9a1daaa33bab249052f01a68dd'];
const LISTS = {
  'vm list': ['db', 'pool-0', 'pool-1'],
  'vm list --project shop': ['shop.web'],
  'network list': ['lan'],
  'volume list': ['data'],
  'user list': ['dev', 'ops'],
  'policy list': ['keep'],
};

const cluster = await Cluster.create(2);
t.teardown(() => cluster.destroy());
const [old, bare] = [cluster.host(0), cluster.host(1)];
execFileSync('tar', ['-xzf', join(FIXTURES, 'host.tgz'), '-C', old.directory]);

async function goesOn(t: Test, host: Host): Promise<void> {
  const ctl = (line: string) => host.call(line.split(' '));
  await host.start();
  await until('the format has risen', 60_000, async () => (await ctl('events')).stdout.includes('CommandFormatRaised'));
  for (const [line, names] of Object.entries(LISTS)) {
    const items = await host.items<{ name: string }>(line.split(' '));
    t.same(items.map(({ name }) => name).sort(), names, line);
  }
  t.equal(/ci .*viewer/.test((await ctl('key list')).stdout), host === old, 'only a restore ends the keys');
  t.match(await ctl('can dev vm.stop web --project shop'), { code: 0 }, 'the role holds');
  t.match(await ctl('can dev vm.delete web --project shop'), { code: 1, stdout: /keep/ }, 'the policy holds');
  const { value } = await until('the secret opens', 60_000, () =>
    host.json<{ value: string }>(['secret', 'get', 'pw']),
  );
  t.equal(atob(value), 'opened by a later build');
}

t.test('a data directory goes on', async (t) => {
  await goesOn(t, old);
  t.match(await old.call(['audit', 'verify']), { code: 0 });
});

t.test('a backup restores a bare host', async (t) => {
  const flags = ['--config', bare.config, '--recovery-key', join(old.directory, 'recovery-key.txt'), '--yes'];
  const restored = await n3xd(['restore', join(FIXTURES, 'backup.n3x'), ...flags, ...CLUSTER]);
  t.equal(restored.code, 0, restored.stderr);
  await goesOn(t, bare);
});
