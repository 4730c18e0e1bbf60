/** Trust between real daemons: the limits of an agent, new keys, and the removal of a compromised leader. */

import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { call } from '@n3x/agent/api/test-cluster';
import t from 'tap';
import { Cluster, type Host, until } from './cluster.ts';
import { processOf } from './processes.ts';

const WAIT_MS = 120_000;

const cluster = await Cluster.formed(1);
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const n2 = await cluster.add('n2');
const n3 = await cluster.add('n3');

async function createKey(on: Host, name: string): Promise<void> {
  const body = { name, secretHash: randomBytes(32).toString('hex'), grant: { role: 'viewer' } };
  const { status, text } = await call(on.socket, 'POST', '/v1/keys', body);
  if (status !== 201) throw new Error(text);
}

async function keyOnDisk(host: Host): Promise<string> {
  return JSON.parse(await readFile(join(host.dataDirectory, 'identity.json'), 'utf8')).peerId;
}

/** Waits until `viewer` is current, and knows the host under the key on its disk. */
function settled(viewer: Host, host: Host): Promise<string> {
  return until(`${viewer.name} knows the key of ${host.name}`, WAIT_MS, async () => {
    const { peerId, rekeyIndex } = await viewer.json<{ peerId: string; rekeyIndex?: number }>([
      'host',
      'show',
      host.name,
    ]);
    return rekeyIndex === undefined && peerId === (await keyOnDisk(host)) && peerId;
  });
}

function running(): Promise<number> {
  return until('hello runs', WAIT_MS, async () => {
    const { phase, status } = await n1.vm('hello');
    return phase === 'running' && status.pid;
  });
}

await t.test('the only host replaces its key, and others join it', async (t) => {
  const before = await keyOnDisk(n1);
  t.match(await n1.call(['host', 'rekey', 'n1']), { code: 0, stdout: /^host n1: keys replaced/ });
  t.not(await settled(n1, n1), before);
  t.match(await n1.call(['host', 'rekey', 'n7']), { code: 3, stderr: /n7/ });
  await Promise.all([n2.start(), n3.start()]);
  await n2.json(['cluster', 'join', await n1.token('--role', 'agent')]);
});

await t.test('from the first key on, an agent only does what concerns itself', async (t) => {
  await createKey(n2, 'first');
  for (const args of [
    ['token', 'create'],
    ['host', 'set', 'n2', '--role', 'server'],
    ['host', 'drain', 'n1'],
  ]) {
    t.match((await n2.call(args)).stderr, /host n2 is an agent.*run this on a server/, args.join(' '));
  }
  t.match(await n2.call(['host', 'drain', 'n2']), { code: 0 });
  t.match(await n2.call(['host', 'undrain', 'n2']), { code: 0 });
});

await t.test('a host learns the keys that its only server got while it was away', async (t) => {
  const before = await keyOnDisk(n2);
  await n2.kill('SIGKILL');
  await n1.json(['host', 'rekey', 'n1']);
  await n1.json(['host', 'rekey', 'n1']);
  await n1.json(['host', 'rekey', 'n2', '--no-wait']);
  await n2.start();
  t.not(await settled(n2, n2), before, 'and follows the request that has waited for it');
});

await t.test('a fenced VM runs on while all hosts replace their keys; a server releases and adopts it', async (t) => {
  await n1.json(['host', 'cordon', 'n1']);
  await n1.json([
    'vm',
    'create',
    'hello',
    '--flake',
    `${await cluster.helloFlake()}#hello`,
    '--failover',
    'restart',
    '--ready',
    'process',
  ]);
  const pid = await running();
  const before = await processOf(pid);
  await Promise.all([n1.json(['host', 'rekey', 'n2']), n1.json(['host', 'rekey', 'n1'])]);
  await settled(n2, n1);
  t.equal(await running(), pid);
  t.match((await n2.call(['vm', 'release', 'hello'])).stderr, /is an agent/);
  t.match(await n1.json(['vm', 'release', 'hello']), { changed: true });
  t.match((await n1.call(['vm', 'adopt', 'hello', '--host', 'n2'])).stdout, /adopted on n2/);
  t.equal(await running(), pid);
  t.same(await processOf(pid), before);
  await n1.json(['vm', 'release', 'hello']);
  process.kill(pid, 'SIGKILL');
});

await t.test('a compromised leader is out, with the keys and tokens that it knew', async (t) => {
  // A host that was lost must be back for this long before it votes.
  await n1.json(['cluster', 'set', 'replace-after=5s']);
  await n1.json(['host', 'set', 'n2', '--role', 'server']);
  await n3.json(['cluster', 'join', await n1.token()]);
  await until('all vote', WAIT_MS, async () => {
    const items = await n1.hosts();
    return items.every(({ membership, reachable }) => membership === 'voter' && reachable);
  });
  const bad = await cluster.leader();
  const good = bad === n3 ? n2 : n3;
  await createKey(bad, 'seen');
  await createKey(good, 'unseen');
  t.equal((await call(good.socket, 'DELETE', '/v1/keys/first')).status, 200);
  await good.token();
  const remove = ['host', 'remove', bad.name, '--compromised'];
  t.match((await good.call(remove)).stderr, /nothing was changed/);
  t.match((await bad.call([...remove, '--yes'])).stderr, /run it on another server/);
  t.match(await good.call([...remove, '--yes']), {
    code: 0,
    stdout: /Revoked 1 join token and 1 key:\n +\w+ +key:seen \(machine\)\n.*secret exposed/s,
  });
  t.same((await call(good.socket, 'GET', '/v1/keys')).text.match(/"(un)?seen"/g), ['"unseen"']);
  t.match((await good.call([...remove, '--yes'])).stdout, /already removed/);
  await until('it is refused', WAIT_MS, async () => (await bad.log()).includes('cluster.takenOut'));
  await bad.json(['cluster', 'leave']);
  t.match((await bad.call(['cluster', 'join', await good.token()])).stderr, /removed as compromised: reinstall/);
});
