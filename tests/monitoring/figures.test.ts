/** The figures follow what happens in a simulated cluster. */

import { steadyMeter } from '@n3x/agent/drivers/usage/test-meter';
import { renderMetrics } from '@n3x/agent/observe/metrics/exposition';
import { Histogram } from '@n3x/agent/observe/metrics/histogram';
import { EVERYTHING } from '@n3x/agent/observe/metrics/scope';
import { METRICS } from '@n3x/agent/observe/metrics/table';
import t from 'tap';
import { found, seriesIn } from './shipped.ts';
import { MeteredWorld } from './simulated.ts';

const cluster = new MeteredWorld(3);
const n1 = cluster.host('n1');
const usage = steadyMeter(() => n1.loop?.state.vms() ?? []);

/** The values of a host, without the prefix, the label `host` and quotes. */
async function figures(name: string): Promise<Record<string, number>> {
  const text = await cluster.scrape(cluster.host(name), { usage });
  return Object.fromEntries(seriesIn(text.replace(/^n3x_|host="n\d",?|"/gm, '').replaceAll('{}', '')));
}

t.test('each host tells of itself, and only the leader of the cluster', async (t) => {
  for (const name of ['a', 'b', 'c']) cluster.create(name);
  cluster.create('huge', { vcpu: 64 });
  cluster.run(20);
  const leader = await figures('n1');
  const follower = await figures('n2');
  t.hasStrict(leader, {
    raft_is_leader: 1,
    voters: 3,
    spare_voters: 1,
    hosts_uncovered: 0,
    'hosts{state=ready}': 3,
    'vms{phase=running}': 3,
    'vms{phase=pending}': 1,
    'vms{phase=lost}': 0,
    'placements_total{result=placed}': 3,
    'builds_total{result=ok}': 1,
    host_memory_allocated_bytes: 2 ** 27,
    'raft_peer_lag_entries{peer=n2}': 0,
    'vm_up{project=default,vm=a}': 1,
    'vm_disk_bytes_total{project=default,vm=a,direction=write}': 2000,
    'vm_network_bytes_total{project=default,vm=a,direction=receive}': 3000,
  });
  t.equal(Math.round(leader['vm_oldest_pending_seconds'] ?? 0), 20);
  const positive = [
    'raft_peer_round_trip_seconds_sum{peer=n2}',
    'raft_commit_duration_seconds_sum',
    'lease_remaining_seconds',
  ];
  for (const name of [...positive, 'placements_total{result=unplaceable}']) t.ok(leader[name], name);
  const quick = leader['raft_commit_duration_seconds_bucket{le=0.25}'];
  t.equal(quick, leader['raft_commit_duration_seconds_count'], 'the later write of the state is no part of a commit');
  t.hasStrict(follower, { raft_is_leader: 0, raft_has_leader: 1, 'placements_total{result=placed}': 0 });
  t.notMatch(Object.keys(follower).join(), /vm=a/);

  const source = { kind: 'inline', volumes: [{ name: 'data', sizeMib: 16 }] };
  for (const host of ['n1', 'n2']) cluster.create(`db-${host}`, { source, placement: { host } });
  cluster.run(10);
  for (const { uid } of [...(n1.loop?.state.vms() ?? [])].flatMap(({ volumes }) => volumes ?? [])) {
    cluster.send({ type: 'volumeSet', uid, changes: { replicateSeconds: 60, snapshotSeconds: 60 } });
  }
  cluster.send({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  cluster.run(1);
  const settings = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };
  cluster.send({ type: 'backupScheduleAdd', name: 'nightly', settings });
  cluster.run(29);
  const ofData = await figures('n1');
  const of = (metric: string): number | undefined => ofData[`vm_${metric}{project=default,vm=db-n1}`];
  t.same([of('replica_interval_seconds'), of('snapshots_failing')], [60, 0]);
  t.equal(Math.round((of('replica_age_seconds') ?? 0) / 10), 3, 'the replica is from half a minute ago');
  t.same([Math.round((of('backup_age_seconds') ?? 0) / 10), of('backup_failing')], [3, 0]);
  t.notOk('vm_backup_failing{project=default,vm=a}' in ofData, 'no schedule takes a VM without volumes');
  t.equal(of('backup_partial'), undefined, 'it has no backup yet');
  const good = [{ target: 'vault', id: 'a'.repeat(64), atMs: 0 }];
  for (const host of ['n1', 'n2']) {
    const state = cluster.host(host).loop?.state;
    const vm = state?.vm(`db-${host}`);
    if (vm !== undefined) state?.put({ ...vm, backups: { schedules: [], ...vm.backups, good } });
  }
  t.equal((await figures('n1'))['vm_backup_partial{project=default,vm=db-n1}'], 0);

  const names = async (name: string): Promise<Set<string>> => {
    const exporter = cluster.exporter(cluster.host(name), {
      usage,
      pools: [{ name: 'here', path: import.meta.dirname }],
    });
    exporter.answered('vms', 200, 1);
    return new Set(found(String(await exporter.text(EVERYTHING)), /^# TYPE (\w+)/gm));
  };
  const ofAll = Object.entries(METRICS).filter(([, { help }]) => !help.endsWith('Leader only.'));
  t.same(await names('n1'), new Set(Object.keys(METRICS)));
  t.same(await names('n2'), new Set(ofAll.map(([name]) => name)));
});

t.test('a failed measurement leaves out only its own series', async (t) => {
  const broken = { sample: () => Promise.reject(new Error('no counters')) };
  const text = await cluster.scrape(n1, {
    usage: broken,
    pools: [{ name: 'gone', path: `${import.meta.dirname}/gone` }],
  });
  t.match(text, 'n3x_vm_up{');
  t.notMatch(text, /n3x_pool|n3x_vm_cpu/);
});

t.test('a leader that is cut off loses its lease, and its successor counts the failover', async (t) => {
  cluster.world.network.plug(n1.id, false);
  cluster.run(40);
  const cut = await figures('n1');
  t.hasStrict(cut, { raft_has_leader: 0, raft_is_leader: 0, lease_losses_total: 1, lease_remaining_seconds: 0 });
  t.hasStrict(cut, { fenced_vm_stops_total: 1, 'vm_up{project=default,vm=a}': 0 });
  t.hasStrict(cut, { host_vms_frozen: 1 });
  t.notOk('voters' in cut);
  t.hasStrict(await figures(cluster.world.leader?.name ?? ''), {
    failovers_total: 1,
    spare_voters: 0,
    raft_leader_changes_total: 1,
    'raft_peer_reachable{peer=n1}': 0,
    'hosts{state=unreachable}': 1,
    'raft_peer_behind{peer=n1,cause=disk}': 0,
    host_vms_frozen: 0,
  });
});

t.test('VMs are counted once, also in several batches', async (t) => {
  for (let number = 0; number < 300; number++) cluster.create(`huge-${number}`, { vcpu: 64 });
  cluster.run(2);
  t.hasStrict(await figures(cluster.world.leader?.name ?? ''), { 'vms{phase=pending}': 301 });
});

t.test('labels stay text, and buckets add up', async (t) => {
  const histogram = new Histogram([1, 2]);
  for (const ms of [1000, 1500, 9000]) histogram.add(ms);
  const text = String(await renderMetrics('a"\\\n', [['n3x_build_duration_seconds', histogram]]));
  t.match(text, String.raw`_bucket{host="a\"\\\n",le="+Inf"} 3`);
  t.same([...seriesIn(text).values()], [1, 2, 3, 11.5, 3]);
});
