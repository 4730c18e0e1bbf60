/** VMs that move between real daemons: a drain through the death of a leader, migrations, what stays, a plan. */
import { basename } from 'node:path';
import type { HostView, VmView } from '@n3x/core/api/schemas';
import t from 'tap';
import { Watch } from '../lab/watch.ts';
import { Cluster, type Host, until } from './cluster.ts';

/** Time that a busy machine may take over what needs several builds and starts of processes, in ms. */
const MOVES_MS = 160_000;

const cluster = await Cluster.create(3);
const watch = await Watch.start({ address: '127.0.0.1', directory: cluster.directory });
t.teardown(() => watch.stop().finally(() => cluster.destroy()));
for (const host of cluster.hosts) await host.configure('[capacity]\nvcpu = 8\nmemory = "2G"\n');
await cluster.form();
const n1 = cluster.host(0);
const n2 = cluster.host(1);
const n3 = cluster.host(2);

const create = (name: string, ...flags: string[]): string[] => [
  'vm',
  'create',
  name,
  '--memory',
  '128M',
  '--ready',
  'process',
  '--stop-timeout',
  '2s',
  ...flags,
];

/** A host that runs, to ask. */
function alive(): Host {
  const host = cluster.hosts.find(({ running }) => running);
  if (host === undefined) throw new Error('no host runs');
  return host;
}

const list = async (): Promise<readonly VmView[]> => await alive().items<VmView>(['vm', 'list']);

/** Names of the VMs of which a hypervisor runs on a host. */
function running({ directory }: Host): string[] {
  return watch
    .running()
    .flatMap(({ vm, host }) => (host === basename(directory) ? vm : []))
    .sort();
}

/** Waits until exactly these run on a host: a VM's process counts as running before it has become the hypervisor. */
const runThere = (host: Host, names: readonly string[]): Promise<unknown> =>
  until(`${names.join(', ')} run on ${host.name}`, MOVES_MS, async () => String(running(host)) === String(names));

const settled = (host: Host, names: readonly string[]): Promise<unknown> =>
  until(`${names.join(', ')} run on ${host.name}`, MOVES_MS, async () => {
    const seen = (await list()).filter(({ name }) => names.includes(name));
    return seen.length === names.length && seen.every((vm) => vm.phase === 'running' && vm.hostName === host.name);
  });

const NAMES = ['web-1', 'web-2', 'web-3'];

await t.test('a drain goes on when the leader dies, and says what stays', async (t) => {
  for (const name of ['n2', 'n3']) await n1.json(['host', 'cordon', name]);
  for (const name of NAMES) await n1.json(create(name));
  await n1.json(create('pinned', '--host', 'n1', '--failover', 'stay'));
  await settled(n1, [...NAMES, 'pinned']);
  for (const name of ['n2', 'n3']) await n1.json(['host', 'uncordon', name]);

  // The leader is looked up first, so that it dies while the drain has work left.
  const leader = await cluster.leader();
  const begun = await n2.call(['host', 'drain', 'n1', '--parallel', '1', '--no-wait']);
  t.equal(begun.code, 0, begun.stderr);
  t.match(begun.stdout, /^host n1: drain begun \(0 of 4 moved/);
  await until('one is on its way', 60_000, async () => (await list()).some(({ hostName }) => hostName !== 'n1'));
  await leader.kill('SIGKILL');
  t.ok(
    running(n1).some((name) => NAMES.includes(name)),
    'the drain is not done',
  );
  await until('the others go on', 60_000, async () => (await list()).length === 4);
  await leader.start();

  const stuck = await n3.ctl(['host', 'drain', 'n1', '--parallel', '1', '--timeout', '110s'], { timeoutMs: MOVES_MS });
  t.equal(stuck.code, 7, stuck.stdout);
  t.match(stuck.stderr, /n3xctl: host n1 is not empty: .* 3 of 4 moved, 1 stuck\n/);
  t.match(stuck.stderr, /pinned: must stay on its host \(failover: stay\)\n/);
  t.match((await n2.ctl(['host', 'list'])).stdout, /n1 +stuck 3\/4/);
  t.match((await n2.ctl(['host', 'show', 'n1'])).stdout, /Drain: +stuck, 3 of 4 moved, at most 1 at a time/);
  await runThere(n1, ['pinned']);
  await until('all run elsewhere', MOVES_MS, async () => {
    const all = [...running(n2), ...running(n3)].sort();
    return String(all) === String(NAMES);
  });

  await n2.json(['vm', 'delete', 'pinned', '--wait', '--timeout', '60s'], { timeoutMs: 80_000 });
  const drained = await n2.ctl(['host', 'drain', 'n1', '--parallel', '1'], { timeoutMs: 60_000 });
  t.equal(drained.code, 0, drained.stderr);
  t.match(drained.stdout, /^host n1: drained \(4 VMs moved\)/);
  t.match(await n2.json<HostView>(['host', 'show', 'n1']), { vms: 0, drain: { outcome: /^drained$/ } });
  const events = await n2.ctl(['events', '--kind', 'host', '--name', 'n1']);
  t.match(events.stdout, /Draining[\s\S]*DrainStuck[\s\S]*1 VM stays: pinned[\s\S]*Drained/);
});

await t.test('a VM is migrated to where a user wants it', async (t) => {
  const refused = await n1.ctl(['vm', 'migrate', 'web-1', '--to', 'n1']);
  t.match(refused, { code: 7, stderr: /^n3xctl: VM web-1 cannot go to n1: it is cordoned\./ });
  t.match(await n1.ctl(['vm', 'migrate', 'web-1', '--to', 'm1']), { code: 3, stderr: /did you mean n1\?/ });
  t.equal((await n1.ctl(['host', 'undrain', 'n1'])).stdout, 'host n1: undrained\n');
  const moved = await n2.ctl(['vm', 'migrate', 'web-1', '--to', 'n1', '--wait'], { timeoutMs: MOVES_MS });
  t.equal(moved.code, 0, moved.stderr);
  t.match(moved.stdout, /^vm web-1: moved \(running on n1\)\n/);
  await runThere(n1, ['web-1']);
  const away = await n2.json<{ vm: VmView }>(['vm', 'migrate', 'web-1']);
  t.match(away.vm.movingTo, /^n[23]$/, 'without a name it goes to the best');
  await until('it has gone', MOVES_MS, async () => running(n1).length === 0);
});

await t.test('an evacuation, and a plan that evens the hosts out again', async (t) => {
  for (const name of NAMES) {
    await until(`${name} rests`, MOVES_MS, async () => (await n1.vm(name)).phase === 'running');
    if ((await n1.vm(name)).hostName !== 'n2') {
      const moved = await n1.ctl(['vm', 'migrate', name, '--to', 'n2', '--wait'], { timeoutMs: MOVES_MS });
      t.equal(moved.code, 0, moved.stderr);
    }
  }
  await runThere(n2, NAMES);
  const dry = await n1.ctl(['cluster', 'rebalance', '--dry-run', '--max', '1']);
  t.match(dry, { code: 0, stdout: /^VM +FROM +TO +GAIN\nweb-\d +n2 +n[13] +\d+\.\d\n$/ });
  t.same(running(n2), NAMES, 'it changed nothing');
  const plan = await n1.ctl(['cluster', 'rebalance']);
  t.match(plan.stdout, /\ncluster: 2 VMs on the move\n$/);
  await until('one on each', MOVES_MS, async () => {
    const counts = cluster.hosts.map(running);
    return counts.every(({ length }) => length === 1);
  });
  t.match((await n1.ctl(['cluster', 'rebalance', '--dry-run'])).stdout, /^nothing to move/);
  const gone = await n1.ctl(['host', 'evacuate', 'n3'], { timeoutMs: MOVES_MS });
  t.match(gone, { code: 0, stdout: /^host n3: drained \(1 VM moved\)/ });
  await until('it runs elsewhere', MOVES_MS, async () => {
    const left = [...running(n1), ...running(n2)].sort();
    return String(left) === String(NAMES);
  });
  t.same(running(n3), []);
});

t.same(watch.violations, [], 'at no time did a VM run on two hosts');
