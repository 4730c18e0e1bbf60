/** A data directory and a backup in command format 4 open completely. n3xd of 418e983 wrote both. */
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { type Host, until } from '../../e2e/cluster.ts';
import { opens, storedHosts, upgrades } from '../stored-hosts.ts';

const LISTS = {
  'vm list': ['db', 'pool-0', 'pool-1'],
  'vm list --project shop': ['shop.web'],
  'network list': ['lan'],
  'volume list': ['data'],
  'user list': ['dev', 'ops'],
  'policy list': ['keep'],
};

const { old, bare, restore } = await storedHosts(t, '418e983', '247a2e9a1daaa33bab249052f01a68dd');

async function goesOn(t: Test, host: Host): Promise<void> {
  const ctl = (line: string) => host.call(line.split(' '));
  await opens(t, host, LISTS);
  t.equal(/ci .*viewer/.test((await ctl('key list')).stdout), host === old, 'only a restore ends the keys');
  t.match(await ctl('can dev vm.stop web --project shop'), { code: 0 }, 'the role holds');
  t.match(await ctl('can dev vm.delete web --project shop'), { code: 1, stdout: /keep/ }, 'the policy holds');
  const { value } = await until('the secret opens', 60_000, () =>
    host.json<{ value: string }>(['secret', 'get', 'pw']),
  );
  t.equal(atob(value), 'opened by a later build');
}

t.test('a data directory goes on', async (t) => {
  await upgrades(t, old);
  await goesOn(t, old);
  t.match(await old.call(['audit', 'verify']), { code: 0 });
});

t.test('a backup restores a bare host', async (t) => {
  const restored = await restore('--recovery-key', join(old.directory, 'recovery-key.txt'));
  t.equal(restored.code, 0, restored.stderr);
  await goesOn(t, bare);
});
