/** The verbs of snapshots and replicas, against the real API and state machine. The test plays the hosts. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { guarded } from '@n3x/agent/access/test-access';
import { settle, withData } from '@n3x/agent/access/test-data';
import t, { type Test } from 'tap';
import { runCli, startCli } from '../../testing/run-cli.ts';

async function setUp(t: Test) {
  const lab = await guarded(t);
  const data = withData(lab);
  const words = (line: string): string[] => [...line.split(' '), '--socket', lab.one.socket];
  const ctl = (line: string) => runCli(words(line));
  /** Runs a command. `host` answers its first change. */
  const answered = (line: string, host: (index: number) => unknown) => {
    lab.one.host.afterCommand = (index) => {
      lab.one.host.afterCommand = null;
      setImmediate(() => host(index));
      return index;
    };
    return ctl(line);
  };
  const restored = (index: number, count = 1): void => {
    for (let at = 0; at < count; at++) lab.must({ type: 'volumeRestored', hostId: 1, uid: `v${index}-${at}` });
  };
  return { lab, data, words, ctl, answered, restored };
}

t.test('wrong input gets one line, and changes nothing', async (t) => {
  const { data, ctl } = await setUp(t);
  data.vm('web', ['data', 'logs']);
  data.vm('db');
  for (const vm of ['web', 'db']) data.snapshot(vm, 'old');
  const { index } = data.state;
  for (const [line, expected] of [
    ['volume snapshot create data', /data is ambiguous \(v\d+-0 of VM db, v\d+-0 of VM web\)/],
    ['volume snapshot create web-dta', /volume web-dta does not exist/],
    ['volume snapshot create web/dta', /the VM web has web\/data, web\/logs/],
    ['volume snapshot create web', /the VM web has web\/data, web\/logs/],
    ['volume snapshot web-data', /use one of create, list, show, restore, delete/],
    ['volume restore web-data', /did you mean snapshot restore/],
    ['volume snapshot create web-data Old!', /a name is 1 to 63 characters/],
    ['volume snapshot delete old', /snapshot old is ambiguous \(s\d+ of web\/data,logs; s\d+ of db\/data\)/],
    ['volume snapshot restore web-data', /name the snapshot after the volume web-data/],
    ['volume snapshot restore web/data olt', /snapshot olt of volume web.data does not exist: did you mean old/],
    ['volume grow web-data +10', /size: \+10 needs a unit, such as \+10G/],
    ['volume grow web-data large', /size: .*large/],
    ['volume set web-data keep=0', /keep: "0" does not work: it keeps nothing/],
    ['volume set web-data replicate=5', /replicate: "5" has no unit/],
    ['volume set web-data replicate=1s', /the minimum is 5s/],
    ['volume set web-data replicas=9', /replicas: .*4/],
    ['volume set web-data snapshot=1h', /did you mean snapshots/],
    ['volume set web-data keep=1 keep=2', /given twice/],
    ['vm rollback web --keep-build', /goes with a snapshot/],
    ['vm rollback web old --to 3', /old names a snapshot/],
    ['vm rollback web --with-data --snapshot new', /snapshot new of VM web does not exist/],
    ['vm failover web', /no other host has a replica.*replicate=5m/],
    ['vm create new --max-loss 5s', /the minimum is 15s/],
    ['vm update web --max-loss 1m --failover stay', /cannot go with --failover stay/],
    ['volume grow web-data 1G --project shop', /volume web-data does not exist in project shop/],
  ] as const) {
    const { code, stdout, stderr } = await ctl(line);
    t.match({ failed: code > 0, stdout, stderr }, { failed: true, stdout: /^$/, stderr: expected }, line);
    t.match(stderr, /^n3xctl: .*\n(hint: .*\n)?$/);
  }
  t.equal(data.state.index, index);
});

t.test('`vm snapshot ls` leads to the list, unless a VM has that name', async (t) => {
  const { data, ctl } = await setUp(t);
  for (const line of ['vm snapshot ls', 'vm snapshot list web']) {
    t.match(await ctl(line), { code: 2, stderr: /n3xctl snapshot list/ });
  }
  data.vm('ls');
  t.match(await ctl('vm snapshot ls --no-wait'), { code: 0 });
});

t.test('the noun snapshot takes a VM or one of its volumes', async (t) => {
  const { data, ctl, answered, restored } = await setUp(t);
  const uid = data.vm('web', ['data', 'logs']);
  data.vm('db');
  data.snapshot('db', 'whole');
  const taking = (index: number) => data.taken(`s${index}`);
  t.match((await answered('snapshot create web whole', taking)).stdout, /of web\/data,logs: ready/);
  t.match((await answered('snapshot create web/logs part', taking)).stdout, /of web\/logs: ready/);
  const listed = async (subject: string) => (await ctl(`snapshot list${subject}`)).stdout.match(/whole|part/g)?.sort();
  t.same(await listed(''), ['part', 'whole', 'whole']);
  t.same(await listed(' web'), ['part', 'whole']);
  for (const volume of ['web/data', 'web-data', 'web.data', uid]) t.same(await listed(` ${volume}`), ['whole'], volume);
  t.match((await ctl('snapshot show web whole')).stdout, /VM: +web/, 'although db has a snapshot of that name');
  const { index } = data.state;
  for (const [line, code, stderr] of [
    ['snapshot create wbe', 3, /VM wbe does not exist/],
    ['snapshot delete db part', 3, /VM db has no snapshot part: `n3xctl snapshot list db`/],
    ['snapshot restore web whole --as old', 2, /as in web\/VOLUME\nhint: .*vm clone web old --snapshot whole/],
    ['snapshot rollback web whole', 2, /did you mean restore/],
  ] as const) {
    t.match(await ctl(line), { code, stderr }, line);
  }
  t.equal(data.state.index, index);
  t.match((await answered('snapshot restore web/data whole --as copy', restored)).stdout, /^volume copy .*: restored/);
  data.stop('web');
  const both = await answered('snapshot restore web whole', (at) => restored(at, 2));
  t.match(both.stdout, /^vm web: restored from snapshot whole/);
  t.match((await ctl('snapshot restore web whole --no-wait')).stdout, /^vm web: restore requested/);
  t.match((await ctl('snapshot delete web part')).stdout, /part .*: deleted/);
  t.same(await listed(' web'), ['whole']);
  const ofShop = data.vm('shop.db');
  data.snapshot('shop.db', 'part');
  for (const subject of ['db --project shop', 'db/data --project shop', `${ofShop} --project shop`, 'shop.db.data'])
    t.same(await listed(` ${subject}`), ['part'], subject);
});

t.test('a VM that runs is stopped for a restore, which says if it has failed meanwhile', async (t) => {
  const { lab, data, answered, restored } = await setUp(t);
  data.vm('web');
  const id = data.snapshot('web', 'old');
  const stopped = () => {
    data.stop('web');
    lab.must({ type: 'vmStoppedForRestore', hostId: 1, name: 'web', uid: data.state.vm('web')?.uid ?? '' });
  };
  for (const line of ['vm rollback web old', 'volume snapshot restore old']) {
    const answer = await answered(line, () => {
      stopped();
      restored(data.state.index);
    });
    t.match(answer, { code: 0, stdout: /restored from snapshot old/, stderr: /web shuts down.*is kept on n1/s }, line);
  }
  const failed = await answered('vm rollback web old', () => {
    lab.must({ type: 'snapshotDelete', id });
    stopped();
  });
  t.match(failed, { code: 7, stderr: /vm web keeps its present data: snapshot .* does not exist/ });
  t.equal(data.state.vm('web')?.power, 'running');
});

t.test('a snapshot is taken, listed, restored and deleted', async (t) => {
  const { lab, data, ctl, answered, restored } = await setUp(t);
  const old = data.vm('web', ['data', 'logs']);
  const failing = (index: number) =>
    lab.must({ type: 'snapshotFailed', hostId: 1, id: `s${index}`, failure: 'pool is full' });
  t.match(await answered('volume snapshot create web-data one', failing), {
    code: 1,
    stderr: /failed: pool is full\n$/,
  });
  const taking = (index: number) => data.taken(`s${index}`);
  t.match(
    (await answered('volume snapshot create web/data one', taking)).stdout,
    /^snapshot one \(s\d+\) of web\/data: ready on n1/,
  );
  t.match((await answered('vm snapshot web two --all-volumes', taking)).stdout, /of web\/data,logs: ready/);
  t.match(
    (await ctl('volume snapshot list logs')).stdout,
    /^ID .*\ns\d+ +two +web +data,logs +ready +user +running +n1 +\d+s\n$/,
  );
  t.match((await ctl('volume snapshot restore two')).stderr, /has the volumes data, logs: name one/);
  t.match(await answered('volume snapshot restore web-data two --as copy', restored), {
    stdout: /^volume copy .*: restored/,
  });
  data.stop('web');
  const first = await answered('volume snapshot restore one', restored);
  t.match(first, {
    stdout: /^volume web\/data .* from snapshot one/,
    stderr: /data of web, written after .* is kept on n1/,
  });
  t.match((await ctl(`volume show ${old}`)).stdout, /Replaced: +by a restore[\s\S]*n3xctl volume delete v/);
  t.match(
    (await ctl('volume show web.data')).stdout,
    /State: +attached[\s\S]*Snapshots: +2/,
    'the name means the new volume',
  );
  t.match(
    (await answered('vm rollback web --with-data', (index) => restored(index, 2))).stdout,
    /restored from snapshot two/,
  );
  t.match((await ctl('vm show web')).stdout, /^Replaced: +3 volumes .*`n3xctl volume prune web`/m);
  const wide = (await ctl('vm show web -o wide')).stdout;
  t.equal(wide.match(/^Replaced v/gm)?.length, 3);
  t.match(wide, /to delete all: +n3xctl volume prune web\n/);
  const stuck = (index: number) =>
    lab.must({ type: 'volumeRestored', hostId: 1, uid: `v${index}-0`, problem: 'no room' });
  t.match(await answered('volume snapshot restore logs two', stuck), {
    code: 1,
    stderr: /is not restored yet: no room/,
  });
  const typed = ['--socket', lab.one.socket, 'volume', 'snapshot', 'delete', 'web-data', 'o'];
  t.equal((await runCli(['__complete', '--', ...typed])).stdout, 'one\t\n');
});

t.test('a project has its own volumes and snapshots, and a watch prints their changes', async (t) => {
  const { data, ctl, words } = await setUp(t);
  const own = data.vm('shop.web');
  data.vm('web');
  for (const ref of ['data', 'web-data', 'web/data', 'web.data', 'shop.web/data'])
    t.equal((await ctl(`volume show ${ref} --project shop -q`)).stdout, `${own}\n`, ref);
  t.equal((await ctl('volume list --project shop -q')).stdout, `${own}\n`);
  const interrupt = new AbortController();
  const watching = startCli(words('volume snapshot list --project shop --follow'), { interrupted: interrupt.signal });
  const printed = async (text: string) => {
    while (!watching.output().stdout.includes(text)) await sleep(10);
  };
  await printed('NAME');
  for (const vm of ['web', 'shop.web']) data.snapshot(vm, 'old');
  await printed('of shop.web/data: ready');
  t.match((await ctl('volume snapshot delete old --project shop')).stdout, /of shop.web\/data: deleted/);
  await printed('deleted');
  interrupt.abort();
  t.notMatch((await watching.result).stdout, /of web/);
});

t.test('settings, growth and pools', async (t) => {
  const { lab, data, ctl, answered } = await setUp(t);
  const uid = data.vm('web');
  const set = async (settings: string) => (await ctl(`volume set web-data ${settings}`)).stdout;
  t.match(
    await set('replicate=5m replicas=2 snapshots=1h keep=24h,7d'),
    'changed (replicas: every 5m to 2 hosts; snapshots: every 1h, keep 24h,7d)',
  );
  t.match((await ctl('volume set web-data replicas=4')).stderr, /too few replicas: it needs 4 other hosts/);
  t.match(await set('replicate=off keep=default'), '(replicas: off; snapshots: every 1h, keep 24)');
  await set('replicate=default replicas=default snapshots=off');
  t.equal(data.state.vm('web')?.volumes?.[0]?.protection, undefined);
  const grown = () => lab.must({ type: 'volumeGrown', hostId: 1, uid, sizeMib: 100 });
  t.match((await answered('volume grow web-data +36M', grown)).stdout, 'grown from 64M to 100M');
  t.match((await ctl('vm show web')).stdout, /Volume data: +100M/);
  t.match(
    (await ctl('volume pool list --host n1')).stdout,
    /\nn1 +default +xfs +1G +100M +924M +512M +instant +changes +-\n$/,
  );
  t.match((await ctl('volume pool list')).stdout, /SIZE +ASSIGNED +UNASSIGNED +FREE /);
  t.match((await ctl('host show n1')).stdout, /can do: +xfs: instant snapshots/);
  t.match((await ctl('host show n1')).stdout, /100M assigned, 0M reserved, 924M unassigned of 1G/);
  t.match(await ctl('vm update web --max-loss 15m'), { code: 0, stderr: /is frozen while the cluster has no quorum/ });
  t.equal(data.state.vm('web')?.spec.maxLossSeconds, undefined, 'its host has not confirmed the fence');
  data.stop('web');
  t.match(data.state.vm('web')?.spec, { maxLossSeconds: 900, failover: 'restart' });
  t.match((await ctl('export')).stdout, /maxLossSeconds: 900/);
  await ctl('vm update web --max-loss off');
  t.equal(data.state.vm('web')?.spec.maxLossSeconds, undefined);
});

t.test('a failover starts a VM that the removal of its host has stopped', async (t) => {
  const { lab, data, ctl } = await setUp(t);
  lab.cluster.addHost('n3', 'peer-3');
  data.vm('web');
  await ctl('volume set web-data replicate=1m');
  data.replica('web');
  lab.must({ type: 'hostReachable', hostId: 1, reachable: false });
  t.match((await ctl('vm failover web --accept-loss')).stderr, /Make sure that this host is off.*host remove n1/);
  lab.must({ type: 'hostRemove', name: 'n1', force: false });
  lab.must({ type: 'hostRemoved', hostId: 1 });
  t.match(data.state.vm('web'), { power: 'stopped' });
  t.match(await ctl('vm failover web --accept-loss'), { code: 0 });
  t.match(data.state.vm('web'), { power: 'running', assignment: { hostId: 2 } });
});

t.test('a failover says what it would lose, and waits for consent', async (t) => {
  const { lab, data, ctl } = await setUp(t);
  const old = data.vm('web', ['data'], { failover: 'restart' });
  await ctl('volume set web-data replicate=1m');
  data.replica('web');
  data.replica('web', 'pool is full');
  for (const line of ['vm show web', 'vm explain web', 'volume show web-data', 'host show n2'])
    t.match((await ctl(line)).stdout, /(on n2|Replica of web): +data of .*, \d+s old; pool is full/, line);
  t.match((await ctl('volume list')).stdout, /\d+s old on n2 \(problem\)/);
  t.match((await ctl('vm failover web --accept-loss')).stderr, /its host n1 is up/);
  lab.must({ type: 'hostReachable', hostId: 1, reachable: false });
  t.match((await ctl('host delete n1')).stderr, /"n3xctl vm failover" continues them: web/);
  t.match((await ctl('host delete n2 --force')).stderr, /lose the replica on it: web/);
  lab.must({ type: 'vmFailover', ...data.placed('web'), term: 1 });
  const asked = await ctl('vm failover web');
  t.match(
    asked.stderr,
    /--accept-loss.*\nhint: nothing was changed; the replica on n2 has the data of .* up to \d+s of writes/,
  );
  t.equal(data.state.vm('web')?.assignment, null);
  const done = await ctl('vm failover web --accept-loss --to n2');
  t.match(done, {
    code: 0,
    stdout: /^vm web: failed over with the data of .* on n2/,
    stderr: new RegExp(`kept on n1.*${old}`),
  });
  t.match((await ctl('host show n1')).stdout, new RegExp(`Replaced ${old}: +data of web, written after`));
});

t.test('--max-loss says when a pool cannot make replicas', async (t) => {
  const { lab, data, ctl } = await setUp(t);
  const onExt4 = (hostId: number): void => {
    const { addresses, settings, facts } = data.state.host(hostId) ?? {};
    if (addresses === undefined || settings === undefined || facts === undefined) throw new Error('no such host');
    const can = { backend: 'ext4', snapshots: 'copy', changes: false } as const;
    const pools = [{ name: 'default', sizeMib: 1024, can }];
    lab.must({ type: 'hostReport', hostId, addresses, settings, facts: { ...facts, pools } });
  };
  const create = (more: string) => ctl(`vm create ${more} --no-ssh --volume data:32M:/data --max-loss 5m`);
  const refused = { code: 7, stderr: /^[^\n]*needs replicas, but pool default of n1.* leave out --max-loss\n$/ };
  const noted = { code: 0, stderr: /pool default of n1.* cannot protect a VM there/ };
  data.vm('web');
  data.stop('web');
  onExt4(1);
  t.match(await create('mixed'), noted);
  t.match(await create('pinned --host n1'), refused);
  t.notMatch((await create('safe --host n2')).stderr, /cannot protect/);
  onExt4(2);
  t.match(await create('db'), refused);
  t.match(await create('db --dry-run'), refused);
  t.equal(data.state.vm('db'), undefined);
  t.match(await create('db --no-start'), noted);
  t.match(await ctl('vm update web --max-loss 5m'), noted);
});

t.test('a pool that has failed is shown with its cause', async (t) => {
  const { lab, data, ctl } = await setUp(t);
  const { addresses, settings, facts } = data.state.host(2) ?? {};
  if (addresses === undefined || settings === undefined || facts === undefined) throw new Error('no such host');
  const pools = (facts.pools ?? []).map((pool) => ({ ...pool, failure: { message: 'EIO', sinceMs: 1 } }));
  lab.must({ type: 'hostReport', hostId: 2, addresses, settings, facts: { ...facts, pools } });
  t.match((await ctl('volume pool list')).stdout, /^n2 +default .* - +no .* failed: EIO$/m);
  t.match((await ctl('host show n2')).stdout, /because it has failed: EIO/);
});

t.test('a pool that no host has is pointed out', async (t) => {
  const { ctl } = await setUp(t);
  const create = async (name: string, pool: string) =>
    (await ctl(`vm create ${name} --no-ssh --volume name=data,size=32M,mount=/data,pool=${pool}`)).stderr;
  t.match(await create('typo', 'defualt'), /no host has a pool defualt/);
  t.notMatch(await create('right', 'default'), /no host has/);
});

t.test('the list of VMs says when a VM has too few replicas', async (t) => {
  const { lab, data, ctl } = await setUp(t);
  data.vm('web');
  data.stop('web');
  const problem = 'it needs 4 other hosts';
  lab.must({ type: 'vmReplicate', name: 'web', uid: data.state.vm('web')?.uid ?? '', hostIds: [], problem });
  t.match((await ctl('vm list')).stdout, /\nweb .* TooFewReplicas: it needs 4 other hosts\n/);
});

t.test('an export keeps a file that exists', async (t) => {
  const { data, ctl } = await setUp(t);
  data.vm('web');
  const file = join(t.testdir({ 'web.tar': 'the only copy' }), 'web.tar');
  const { index } = data.state;
  t.match(await ctl(`vm export web ${file}`), { code: 4, stderr: /exists: choose another name, or add --force\n$/ });
  t.equal(data.state.index, index, 'no job has started');
  t.match(await ctl(`vm export nobody ${file} --force`), { code: 3 });
  t.equal(await readFile(file, 'utf8'), 'the only copy');
});

t.test('the replaced volume of a deleted VM is not called data of its namesake', async (t) => {
  const { lab, data, ctl } = await setUp(t);
  data.vm('web');
  const snapshot = data.snapshot('web', 'old');
  data.stop('web');
  lab.must({ type: 'vmRestore', name: 'web', snapshot });
  lab.must({ type: 'vmDelete', name: 'web', keepVolumes: true });
  settle(lab.cluster);
  data.vm('web');
  for (const line of ['volume list', 'host show n1'])
    t.match((await ctl(line)).stdout, /data of the deleted VM web, written after/, line);
});
