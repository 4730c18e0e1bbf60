/**
 * The benchmarks, by hand: `npm run bench`. Prints a table to standard error and JSON to standard output.
 * Three hosts on this machine, real processes, disks and sockets; `--only NAME` runs one part.
 * `--write` also puts each result into README.md.
 */

import { execFileSync } from 'node:child_process';
import { availableParallelism, cpus } from 'node:os';
import { parseArgs } from 'node:util';
import { describeError } from '@n3x/core/base/errors';
import { ROOT } from '../architecture/sources.ts';
import { Cluster } from '../e2e/cluster.ts';
import { benchAccess } from './access.ts';
import { benchAging } from './aging.ts';
import { benchApply } from './apply.ts';
import { benchBackups } from './backups.ts';
import { benchBoot } from './boot.ts';
import { benchCarried } from './carried.ts';
import { benchChanges } from './changes.ts';
import { benchCommits } from './commits.ts';
import { benchCopying } from './copying.ts';
import { benchCosts } from './costs.ts';
import { benchCreate } from './create.ts';
import { benchDeploy } from './deploy.ts';
import { benchFailover } from './failover.ts';
import { benchFaults } from './faults.ts';
import type { Figure } from './figure.ts';
import { benchFlake } from './flake.ts';
import { benchFleet } from './fleet/recovery.ts';
import { benchFleetRollout } from './fleet/rollout.ts';
import { benchFolders, benchMillionFiles } from './folders.ts';
import { benchForecasts } from './forecasts.ts';
import { benchFilling } from './full-host/filling.ts';
import { benchQuiet } from './full-host/quiet.ts';
import { benchGuestLimits } from './guest-limits.ts';
import { benchGuests } from './guests.ts';
import { benchHistory } from './history.ts';
import { benchIdle } from './idle.ts';
import { benchImages } from './images.ts';
import { benchLargeBackup } from './large-backup.ts';
import { benchList } from './list.ts';
import { benchLiveMigrations } from './live-migrations.ts';
import { foreignLoad, machineText, processes, restingLoad, stolenSeconds } from './machine.ts';
import { benchMemory } from './memory.ts';
import { benchMetrics } from './metrics.ts';
import { benchMirrors } from './mirrors.ts';
import { benchNames } from './names.ts';
import { benchNetworks } from './networks.ts';
import { FILES, LOAD_MAX, record } from './page.ts';
import { benchPlacement } from './placement.ts';
import { benchPlacing } from './placing.ts';
import { benchPoolMoves } from './pool-moves.ts';
import { benchRecorder } from './recorder.ts';
import { benchReplicas } from './replicas.ts';
import { isPart, type Part, SECTIONS, type Section } from './sections.ts';
import { benchServedDisks } from './served-disks.ts';
import { benchSimulator } from './simulator.ts';
import { benchSingleFiles } from './single-files.ts';
import { benchSnapshots } from './snapshots.ts';
import { benchStandby } from './standby.ts';
import { benchStartUp } from './start-up.ts';
import { round } from './statistics.ts';
import { benchSwitching } from './switching.ts';
import { etcdVersion } from './systems/etcd-cluster.ts';
import { benchTofu } from './tofu.ts';
import { benchTraces } from './traces.ts';
import { benchTurns } from './turns.ts';
import { benchZfs } from './zfs.ts';

/** Gives `part` a separate cluster with three hosts. */
function onCluster(part: (cluster: Cluster) => Promise<Figure[]>): () => Promise<Figure[]> {
  return async () => {
    const cluster = await Cluster.formed(3, 'linux');
    try {
      return await part(cluster);
    } finally {
      await cluster.destroy();
    }
  };
}

const PARTS: Readonly<Record<Part, () => Promise<Figure[]>>> = {
  access: benchAccess,
  aging: benchAging,
  apply: onCluster(benchApply),
  backups: benchBackups,
  changes: benchChanges,
  served: benchServedDisks,
  large: benchLargeBackup,
  boot: onCluster(benchBoot),
  memory: onCluster(benchMemory),
  create: onCluster(benchCreate),
  commits: benchCommits,
  copying: benchCopying,
  costs: benchCosts,
  deploy: benchDeploy,
  failover: benchFailover,
  faults: benchFaults,
  files: benchSingleFiles,
  flake: onCluster(benchFlake),
  fleet: benchFleet,
  rollout: benchFleetRollout,
  forecasts: benchForecasts,
  guests: benchGuests,
  history: benchHistory,
  recorder: benchRecorder,
  images: benchImages,
  live: benchLiveMigrations,
  quiet: benchQuiet,
  filling: benchFilling,
  idle: benchIdle,
  startup: benchStartUp,
  list: onCluster(benchList),
  metrics: benchMetrics,
  names: benchNames,
  networks: benchNetworks,
  carried: benchCarried,
  limits: benchGuestLimits,
  placement: benchPlacement,
  placing: benchPlacing,
  pools: benchPoolMoves,
  replicas: benchReplicas,
  folders: benchFolders,
  million: benchMillionFiles,
  simulator: benchSimulator,
  snapshots: benchSnapshots,
  standby: benchStandby,
  switching: onCluster(benchSwitching),
  tofu: benchTofu,
  traces: benchTraces,
  turns: onCluster(benchTurns),
  zfs: benchZfs,
  mirrors: benchMirrors,
};

/** Ends the program before anything is measured. */
function refuse(message: string): never {
  process.stderr.write(`bench: ${message}\n`);
  process.exit(2);
}

const git = (...args: string[]) => execFileSync('git', args, { cwd: ROOT, encoding: 'utf8' }).trim();
const needsEtcd = (part: Part) => 'needsEtcd' in SECTIONS[part];

/** Runs a part, and prints its figures. */
async function measure(part: Part): Promise<Figure[]> {
  process.stderr.write(`${part}...\n`);
  const figures = await PARTS[part]();
  const width = Math.max(...figures.map((figure) => figure.name.length));
  for (const { name, value, unit, aim } of figures) {
    process.stderr.write(
      `${name.padEnd(width)}  ${String(value).padStart(10)} ${unit.padEnd(4)} ${aim === undefined ? '' : `aim: ${aim}`}\n`,
    );
  }
  return figures;
}

/** Runs a part on a quiet machine, and writes its section. */
async function measureAndRecord(part: Part): Promise<Figure[]> {
  const commit = git('rev-parse', '--short=8', 'HEAD');
  const before = await restingLoad();
  if (before > LOAD_MAX) refuse(`the load before ${part} is ${before}, above ${LOAD_MAX}: stop other programs`);
  const others = processes();
  const stolenBefore = stolenSeconds();
  const began = performance.now();
  const figures = await measure(part);
  const seconds = Math.ceil((performance.now() - began) / 1_000);
  // A hypervisor withholds time only from a machine that wants it, so the samples at rest miss that.
  const stolen = round((stolenSeconds() - stolenBefore) / seconds, 2);
  const load = Math.max(before, stolen, foreignLoad(others, processes(), seconds), await restingLoad());
  const peer = needsEtcd(part) ? { peer: `etcd ${etcdVersion()}` } : {};
  record(ROOT, part, { commit, machine: machineText(), ...peer, load, seconds, figures });
  process.stderr.write(`${part} took ${seconds} s, and is in ${FILES.page}\n`);
  return figures;
}

// Where KVM hangs, each new n3xd would keep a core busy with it for 8 s, in the middle of a measurement.
process.env['N3X_KVM'] ??= 'no';

const { values } = parseArgs({ options: { only: { type: 'string', multiple: true }, write: { type: 'boolean' } } });
const wanted = (values.only ?? Object.keys(PARTS)).map((name) =>
  isPart(name) ? name : refuse(`there is no part "${name}": choose from ${Object.keys(PARTS).join(', ')}`),
);
const availableGib = Math.floor((process.availableMemory() / 2 ** 30) * 10) / 10;
for (const part of wanted) {
  const { needsGib = 0 }: Section = SECTIONS[part];
  if (availableGib >= needsGib) continue;
  refuse(
    `${part} needs ${needsGib} GiB of memory, but ${availableGib} GiB are available: choose other parts with --only`,
  );
}
if (values.write) {
  const changed = git(
    'diff',
    '--name-only',
    'HEAD',
    '--',
    'packages',
    'scripts',
    'tests',
    ...Object.values(FILES).map((path) => `:!${path}`),
  );
  if (changed !== '') refuse(`the page names a commit, so commit ${changed.split('\n', 1)} first`);
  // The size of the large cluster must fit the machine, and its figures state it.
  const shortened = Object.keys(process.env).find((name) => /^(N3X_)?BENCH_/.test(name) && name !== 'BENCH_HOSTS');
  if (shortened !== undefined) refuse(`the page describes whole runs, so unset ${shortened}`);
  if (wanted.some(needsEtcd) && etcdVersion() === undefined) refuse("etcd is not on PATH: Debian's etcd-server has it");
}
const figures: Figure[] = [];
for (const part of wanted) {
  try {
    figures.push(...(await (values.write ? measureAndRecord : measure)(part)));
  } catch (error) {
    // The other parts are still worth their time.
    process.stderr.write(`bench: ${part} has failed: ${describeError(error)}\n`);
    process.exitCode = 1;
  }
}
const machine = { cpu: cpus()[0]?.model, cores: availableParallelism(), node: process.version };
process.stdout.write(`${JSON.stringify({ machine, figures }, null, 2)}\n`);
