/** Two teams on one cluster, against the real API and state machine. The test plays the hosts. */
import { readFile } from 'node:fs/promises';
import { guarded } from '@n3x/agent/access/test-access';
import { withData } from '@n3x/agent/access/test-data';
import t, { type Test } from 'tap';
import { runCli } from '../../testing/run-cli.ts';

const PAGE = new URL('../../../../../docs/guides/two-teams.md', import.meta.url);

async function setUp(t: Test) {
  const lab = await guarded(t);
  const data = withData(lab);
  const as = (env: Record<string, string>) => (line: string) =>
    runCli([...line.split(' '), '--socket', lab.one.socket], { env, cwd: lab.one.directory });
  const member = (name: string, project: string) => as({ N3X_TOKEN: lab.user(name, { role: 'member', project }).text });
  return { lab, data, as, root: as({}), member };
}

t.test('the commands of the manual work as typed', async (t) => {
  const { lab, data, as, root } = await setUp(t);
  for (const name of ['shop', 'blog']) lab.must({ type: 'projectDelete', name });
  const api = { urls: ['https://192.0.2.1:7443'], pins: [], certificates: '' };
  for (const { id: hostId, addresses, settings, facts } of [...data.state.hosts()]) {
    if (facts !== undefined) lab.must({ type: 'hostReport', hostId, addresses, settings, facts: { ...facts, api } });
  }
  const page = await readFile(PAGE, 'utf8');
  const [ofAdmin = [], ofTeam = []] = page
    .split('## What a team does')
    .map((part) => part.match(/(?<=^n3xctl ).+/gm) ?? []);
  t.ok(ofAdmin.length > 10 && ofTeam.length > 3);
  for (const line of ofAdmin) t.match(await root(line), { code: 0 }, line);
  const dev = as({ N3X_TOKEN: lab.user('shop-dev').text });
  for (const line of ofTeam) t.match(await dev(line), { code: 0 }, line);
  t.match((await dev('events --project shop -o json')).stdout, /"principal": ?"shop-dev"/);
  const { stdout: events } = await dev('events --project shop');
  t.match(events, /vm\/shop\.web +Created: .* \(by shop-dev\)\n/);
  t.notMatch(events, /by socket/);
  t.match((await dev('events --project shop -o wide')).stdout, /\(by socket\)/);
  for (const [line, why] of [
    ['vm create other --project shop --host-access', /vm\.privileged/],
    ['vm update web --project shop --host-access', /vm\.privileged/],
    ['vm create other --project shop --forward 7850:80', /vm\.privileged/],
    ['vm create other --project shop --net network=blog', /vm\.privileged/],
    ['vm create other --project shop --net network=shop --disk 181G', /ask an admin to raise it/],
    ['vm create other --project blog --net network=blog', /needs the role/],
  ] as const) {
    t.match((await dev(line)).stderr, why, line);
  }
});

t.test('each project has its own names for keys', async (t) => {
  const { root, member, as } = await setUp(t);
  const shop = member('dev', 'shop');
  const blog = member('writer', 'blog');
  const other = member('tester', 'shop');
  const create = (project: string) => `key create ci --role deploy --project ${project}`;
  const principal = async ({ stdout }: { stdout: string }) =>
    JSON.parse((await as({ N3X_TOKEN: stdout.trim() })('whoami -o json')).stdout).principal;
  const names = async () => (await root('key list')).stdout.match(/(?<= machine +)\S+/g)?.sort() ?? [];
  t.equal(await principal(await blog(create('blog'))), 'key:ci');
  const second = await shop(create('shop'));
  t.match(second.stderr, /policies and the audit log call it shop\.ci/);
  t.equal(await principal(second), 'key:shop.ci', 'a policy for one key does not apply to the other');
  t.match((await shop(create('shop'))).stderr, /key ci exists already in project shop: .* or revoke it first/);
  t.match((await other(create('shop'))).stderr, /somebody else has a key ci in project shop: choose another name\n/);
  t.match((await other('key revoke ci')).stderr, /tester has no key ci, and may not revoke the keys of others/);
  t.match((await shop('key revoke blog.ci')).stderr, /dev has no key blog\.ci/);
  t.match((await root('key revoke ci')).stderr, /key ci is ambiguous \(\w+ is \w+\.ci, \w+ is \w+\.ci\)/);
  for (const name of ['ci', 'blog.ci']) t.equal((await root(`can key:${name} vm.create --project blog`)).code, 0);
  t.same(await names(), ['ci', 'shop.ci']);
  t.equal((await shop('key revoke ci')).code, 0);
  t.match((await root('key revoke ci --project shop')).stderr, /key shop\.ci does not exist/);
  t.same(await names(), ['ci']);
  t.equal((await root('key revoke ci --project blog')).code, 0);
  t.same(await names(), []);
});

t.test('a member sees what the pools can do, but not their space', async (t) => {
  const dev = (await setUp(t)).member('dev', 'shop');
  t.match((await dev('volume pool list --host n2')).stdout, /NOTE\nn2 +default +xfs( +-){4} +instant +changes +-\n$/);
  t.notMatch((await dev('volume pool list -o json')).stdout, /Mib|Bytes|path/);
  t.match(await dev('volume pool list --host n9'), { code: 3, stderr: /host n9 has no pools/ });
});

t.test('a restored volume names its source before it is deleted', async (t) => {
  const { lab, data, root } = await setUp(t);
  const uid = data.vm('shop.web');
  const snapshot = data.snapshot('shop.web', 'monday');
  lab.must({ type: 'volumeRestore', uid, snapshot, as: 'copy' });
  const copy = `v${data.state.index}-0`;
  t.match((await root(`volume delete ${copy}`)).stderr, /It was restored from snapshot monday\./);
  lab.must({ type: 'volumeRestored', hostId: 1, uid: copy });
  lab.must({ type: 'snapshotDelete', id: snapshot });
  t.match((await root(`volume delete ${copy}`)).stderr, /It was restored from snapshot monday\./);
  t.match((await root(`volume show ${copy}`)).stdout, /Made from: +snapshot monday\n/);

  const spec = data.state.vm('shop.web')?.spec;
  if (spec === undefined) throw new Error('the VM exists');
  const backup = { target: 'nas', vm: 'shop.web', backup: 'ab'.repeat(32) };
  lab.must({ type: 'backupTargetAdd', name: 'nas', settings: { repository: '/srv/r', keyFile: '/key' } });
  for (const [name, of, source] of [
    ['shop.one', { of: backup }, 'backup abababab'],
    ['shop.two', {}, 'an imported file'],
  ] as const) {
    lab.must({ type: 'backupRestore', name, uid: name, spec, on: 1, labels: ['data'], after: 'stay', ...of });
    const made = data.state.vm(name)?.volumes?.[0]?.uid ?? '';
    lab.must({ type: 'volumeRestored', hostId: 1, uid: made });
    t.match((await root(`volume show ${made}`)).stdout, new RegExp(`Made from: +${source}\n`));
  }
  data.stop('shop.web');
  lab.must({ type: 'volumeDetach', uid });
  t.match((await root(`volume delete ${uid}`)).stderr, /No VM has started with it, but it may hold restored data/);
});

t.test('the project of two names does not make them alike', async (t) => {
  const { lab, member } = await setUp(t);
  for (const name of ['shop.web', 'shop.mix']) lab.vm(name);
  const dev = member('dev', 'shop');
  for (const name of ['zebra', 'mail']) t.match((await dev(`vm show ${name} --project shop`)).stderr, /vm list/);
  t.match((await dev('vm show wbe --project shop')).stderr, /did you mean shop\.web/);
});

t.test('a verb for one VM says so when it gets a set', async (t) => {
  const { lab, root } = await setUp(t);
  lab.must({ type: 'backupTargetAdd', name: 'nas', settings: { repository: '/srv/r', keyFile: '/key' } });
  await root('vm create dbs --replicas 1 --no-ssh');
  for (const line of [
    'backup create dbs',
    'vm export dbs x.tar',
    'vm snapshot dbs',
    'vm logs dbs',
    'vm console dbs',
    'volume create dbs data:1G',
  ]) {
    t.match(await root(line), { code: 2, stderr: /dbs is a set: name one of its VMs/ }, line);
  }
  t.equal((await root('backup create none')).code, 3);
});

t.test('a restore of all VMs first refuses a mistyped host or pool', async (t) => {
  const dev = (await setUp(t)).member('dev', 'shop');
  const all = (flags: string) => dev(`backup restore --all ${flags}`);
  t.match(await all('--to n9 --dry-run'), { code: 3, stderr: /host n9 was not found: choose from n1, n2/ });
  t.match(await all('--pool fsat'), { code: 3, stderr: /pool fsat was not found: choose from default/ });
  t.match((await all('--to n2 --pool default')).stderr, /no backup target/);
});
