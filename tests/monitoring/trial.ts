/**
 * Causes every alert on real daemons with real guests, under a real Prometheus. Then it runs every query of the dashboards.
 * It mounts file systems and creates a tap, so `run.ts` gives it its own namespaces.
 */
import { type ChildProcess, execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { appendFile, mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { testPort } from '@n3x/agent/transport/test-port';
import { loopDisk } from '../compliance/pools/loop-disk.ts';
import { restartAltered } from '../e2e/altered-state.ts';
import { Cluster, type Host, until } from '../e2e/cluster.ts';
import { delaySyncs } from '../e2e/slow-disk.ts';
import { type Prometheus, promtool, startPrometheus } from './prometheus.ts';
import { ALERTS, DASHBOARDS, queriesOf } from './shipped.ts';
import { DATA_POOL, dataAlerts } from './trial-data.ts';
import { AlertWatch, ctl, GUEST, PATIENCE_MS, say } from './trial-steps.ts';

const POOL_MIB = 100;
const VARIABLES: Readonly<Record<string, string>> = {
  job: 'n3x',
  host: 'n1',
  project: 'default',
  __rate_interval: '1m',
};

/** The metrics of replicas, snapshots and backups. */
const OF_DATA = /replica|snapshot|backup|volume_copy/;

/**
 * Forms three servers and an agent, each with a small pool. The first get one of `dataPaths` too. Returns the
 * addresses of their metrics.
 */
async function form(cluster: Cluster, tokenFile: string, dataPaths: readonly string[]): Promise<string[]> {
  const targets: string[] = [];
  const prepare = async (host: Host): Promise<void> => {
    // Linux shares the processor between sessions, and each guest has one.
    host.prefix = ['setsid'];
    const pool = join(host.directory, 'pool');
    await mkdir(pool);
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${POOL_MIB}M`, 'pool', pool]);
    const path = dataPaths[targets.length];
    const second = path === undefined ? '' : `, { name = "${DATA_POOL}", path = "${path}", reserve = "1M" }`;
    targets.push(`127.0.0.1:${await testPort()}`);
    await host.configure(`labels = { name = "${host.name}" }\ncapacity = { vcpu = 8 }
pools = [{ name = "default", path = "${pool}", reserve = "1M", allow_tmpfs = true }${second}]
metrics = { listen = "${targets.at(-1)}", token_file = "${tokenFile}" }`);
  };
  for (const host of cluster.hosts) await prepare(host);
  await cluster.form();
  const agent = await cluster.add('n4');
  agent.role = 'agent';
  await prepare(agent);
  await agent.start();
  const token = await cluster.host(0).token('--role', 'agent');
  await ctl(agent, `cluster join ${token}`);
  return targets;
}

async function work(n1: Host): Promise<void> {
  await ctl(n1, `vm create db ${GUEST} --net tap --volume data:16M:/data --prefer name=n1:1000 --wait`);
  for (const to of ['n2', 'n1']) await ctl(n1, `vm migrate db --to ${to} --wait`);
  for (const name of ['n1', 'n3']) await ctl(n1, `vm create web-${name} ${GUEST} --prefer name=${name}:1000 --wait`);
}

async function changeLeaders(cluster: Cluster): Promise<void> {
  for (let round = 0; round < 5; round++) {
    const leader = await cluster.leader();
    await leader.kill('SIGTERM');
    await leader.start();
    await until('it follows', PATIENCE_MS, () => leader.json(['cluster', 'status']));
  }
}

async function crashGuest(host: Host): Promise<void> {
  let killed = 0;
  for (let round = 0; round < 4; round++) {
    killed = await until('db has a new process', PATIENCE_MS, async () => {
      const { pid = killed } = (await host.vm('db')).status;
      return pid !== killed && pid;
    });
    process.kill(killed, 'SIGKILL');
  }
}

/** Returns the process that slows the disk of n4. */
async function breakThings(cluster: Cluster): Promise<ChildProcess> {
  const n1 = cluster.host(0);
  const n3 = cluster.host(2);
  const n4 = cluster.host(3);
  say('a VM fits only on n4, one fits nowhere, and one fails to build');
  await ctl(n1, `vm create picky ${GUEST} --require name=n4`);
  await ctl(n1, 'vm create huge --vcpu 64 --no-ssh');
  await writeFile(join(cluster.directory, 'broken.nix'), 'throw "a typo"');
  await ctl(n1, `vm create broken ${GUEST} --host n2 --module ${join(cluster.directory, 'broken.nix')}`);
  say('n3 dies');
  await n3.kill('SIGKILL');
  say('each sync of n4 takes 150 ms');
  const slowing = await delaySyncs(n4, 150);
  say('db crashes four times');
  await crashGuest(n1);
  say("the directory of n1's fencing watchdog becomes read-only");
  for (const name of (await readdir(n1.directory)).filter((one) => one.startsWith('fence-'))) {
    execFileSync('mount', ['--bind', '-o', 'ro', join(n1.directory, name), join(n1.directory, name)]);
  }
  say('the pool of n1 fills');
  for (let mib = 0; mib < POOL_MIB * 0.82; mib++) {
    await appendFile(join(n1.directory, 'pool/filler'), Buffer.alloc(1_048_576, 1));
    await sleep(200);
  }
  return slowing;
}

/** Prints the range of each query. Throws if one has no data, or lacks a label of its legend. */
async function checkDashboards(prometheus: Prometheus, onlyData: boolean): Promise<void> {
  const queries = DASHBOARDS.flatMap(queriesOf).filter(({ expr }) => !onlyData || OF_DATA.test(expr));
  let empty = 0;
  for (const { where, expr, shows } of queries) {
    const filled = expr.replaceAll('$vm', OF_DATA.test(expr) ? 'shop' : 'db');
    const results = await prometheus.history(filled.replace(/\$(\w+)/g, (_, name: string) => VARIABLES[name] ?? ''));
    const labelled = results.filter(({ metric }) => shows.every((label) => label in metric));
    const values = labelled.flatMap((one) => one.values.map(([, value]) => Number(value))).filter(Number.isFinite);
    const range = [Math.min(...values), Math.max(...values)].map((value) => Number(value.toPrecision(3))).join(' to ');
    if (values.length === 0) empty++;
    console.log(`  ${where.padEnd(56)} ${values.length === 0 ? 'NO DATA' : `${labelled.length} series, ${range}`}`);
  }
  if (empty > 0) throw new Error(`${empty} queries have no data`);
  say(`all ${queries.length} queries have data`);
}

async function otherAlerts(cluster: Cluster, alerts: AlertWatch): Promise<void> {
  const n1 = cluster.host(0);
  say('the leader restarts five times');
  await changeLeaders(cluster);
  await alerts.haveFired(['N3xLeaderChanges']);
  say('a record of n2 changes');
  await restartAltered(cluster.host(1));
  await alerts.haveFired(['N3xStateDiffers']);
  await n1.ok(['host', 'resync', 'n2'], { timeoutMs: 150_000 });
  const slowing = await breakThings(cluster);
  const later = ['N3xHostBehind', 'N3xNoLeader', 'N3xVmsFrozen'];
  const others = ALERTS.map(({ alert }) => alert).filter((name) => !later.includes(name));
  // Only a disk with writes can be slow.
  const write = () => ctl(n1, `host annotate n1 time=${Date.now()}`);
  await alerts.haveFired(others, write);
  say('the disk of n4 hangs');
  slowing.kill();
  await once(slowing, 'exit');
  await delaySyncs(cluster.host(3), PATIENCE_MS);
  await alerts.haveFired(['N3xHostBehind'], write);
  say('n2 dies too');
  await cluster.host(1).kill('SIGKILL');
  await alerts.haveFired(later);
  say(`all ${ALERTS.length} alerts have fired`);
}

/** Runs the trial. `speed` divides the times of the alerts. `onlyData` leaves out all but replicas, snapshots and backups. */
export async function trial(speed: number, onlyData: boolean): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const cluster = await Cluster.create(3, 'linux');
  const tokenFile = join(cluster.directory, 'token');
  const token = randomUUID();
  // The guests and mounts end with the namespaces.
  stack.defer(async () => void (await Promise.all(cluster.hosts.map((host) => host.kill('SIGKILL')))));
  await writeFile(tokenFile, token);
  const dataPaths = [(await loopDisk('xfs', 320)).path, (await loopDisk('xfs', 320)).path] as const;
  const targets = await form(cluster, tokenFile, dataPaths);
  const prometheus = await startPrometheus(cluster.directory, targets, tokenFile, speed);
  stack.defer(prometheus.stop);
  const alerts = new AlertWatch(prometheus, speed);
  if (!onlyData) {
    say('a healthy cluster starts and moves VMs');
    await work(cluster.host(0));
    if ((await alerts.fired()).length > 0) throw new Error(`alerts of a healthy cluster: ${await alerts.fired()}`);
  }
  await dataAlerts(cluster, alerts, dataPaths[0], speed);
  if (!onlyData) await otherAlerts(cluster, alerts);
  const answer = await fetch(`http://${targets[0]}/metrics`, { headers: { authorization: `Bearer ${token}` } });
  promtool(['check', 'metrics'], await answer.text());
  await checkDashboards(prometheus, onlyData);
}
