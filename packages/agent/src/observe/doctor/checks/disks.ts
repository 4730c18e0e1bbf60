/**
 * The doctor's checks of disks: the speed of synced writes, free space, the state of pools, and whether data survives a
 * reboot.
 */

import { join } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import { poolSpaceProblems } from '@n3x/core/machine/warning/pool-space';
import {
  COLLECT_GARBAGE,
  type FileSystemSpace,
  fileSystemText,
  type Shortage,
  shortageRemedy,
  shortagesOf,
} from '@n3x/core/model/host/space';
import { sizeText } from '@n3x/core/model/quantity';
import type { PoolFacts } from '@n3x/core/model/volume/pool';
import { constants, statfs } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { exists, hasCode } from '../../../base/files.ts';
import { isInMemory } from '../../../base/in-memory.ts';
import {
  byFileSystem,
  type MeasuredSpace,
  measureSpace,
  nearestExisting,
  spacePaths,
} from '../../../drivers/host/space.ts';
import { run } from '../../../drivers/network/programs.ts';
import { poolDriver } from '../../../drivers/storage/volumes/pool-types.ts';
import { bad, type CheckResult, ok, shellWord, warn } from '../survey/check-result.ts';
import type { Check, Survey } from '../survey/survey.ts';

const MIB = 1_048_576;
const GIB = 1024 * MIB;
/** open(2): a file without a name, which no crash can leave behind. */
const O_TMPFILE = 0o20000000 | constants.O_DIRECTORY;
/** The test of synced writes ends after this many writes, or after this time in ms. */
const WRITES_MAX = 200;
const WRITING_MS = 3_000;

/** Judges the times of synced writes against the shortest election timeout, all in ms. */
export function syncVerdict(times: readonly number[], electionMs: number): CheckResult {
  const sorted = times.toSorted((a, b) => a - b);
  const percentile = (share: number) => sorted[Math.ceil(sorted.length * share) - 1] ?? 0;
  const text = `${times.length} synced writes took ${percentile(0.5).toFixed(1)} ms at the median and ${percentile(0.99).toFixed(1)} ms at p99`;
  if (percentile(0.99) <= electionMs / 5) return ok(text);
  return (percentile(0.5) > electionMs / 2 ? bad : warn)(
    `${text}: give data_dir a faster or less busy disk`,
    'systemd-cgtop --order=io',
  );
}

/**
 * A script that prints the times of synced writes, or the code of their error. It runs in its own process, because
 * within n3xd the times would include waits for the event loop.
 */
const WRITE_TEST_SCRIPT = `
const fs = require('node:fs');
try {
  const file = fs.openSync(process.argv[1], ${O_TMPFILE | constants.O_WRONLY | constants.O_DSYNC}, 0o600);
  const times = [];
  for (const end = performance.now() + ${WRITING_MS}; times.length < ${WRITES_MAX} && performance.now() < end; ) {
    const start = performance.now();
    fs.writeSync(file, Buffer.alloc(256, 1));
    times.push(performance.now() - start);
  }
  console.log(times.join(' '));
} catch (error) {
  console.log(error.code);
}`;

const diskSync: Check = async ({ subject: { config, exec } }) => {
  const directory = await nearestExisting(config.dataDir);
  const output = (await run(exec, [process.execPath, '--eval', WRITE_TEST_SCRIPT, directory])).trim();
  if (['ENOSPC', 'EDQUOT', 'EROFS', 'EIO'].includes(output)) {
    return [bad(`writes to ${directory} fail with ${output}`, `findmnt --df --target ${shellWord(directory)}`)];
  }
  if (!/^\d/.test(output)) throw Object.assign(new Error(`cannot write to ${directory}: ${output}`), { code: output });
  return [syncVerdict(output.split(' ').map(Number), config.raft.tickMs * config.raft.electionTicks)];
};

/** The command that shows the storage of each type of pool whose images are not in its directory. */
const STORAGE_COMMANDS: ReadonlyMap<string | undefined, string> = new Map([
  ['lvm-thin', 'lvs -o +data_percent,metadata_percent'],
  ['zfs', 'zfs list -o space -t all'],
  ['rbd', 'ceph df'],
]);

/**
 * Judges the free space and inodes of a file system by the same rules as the cluster's warnings. `before` are the
 * shortages that are already reported.
 */
export function spaceVerdicts(space: FileSystemSpace, before?: readonly Shortage[]): CheckResult[] {
  return shortagesOf(space, before).map((one) => verdictOf(fileSystemText(space), space, one, shortageRemedy(one)));
}

function verdictOf(what: string, { bytes, inodes }: FileSystemSpace, shortage: Shortage, remedy: string): CheckResult {
  const left =
    shortage.resource === 'bytes'
      ? `${sizeText(bytes.free)} of ${sizeText(bytes.size)} free`
      : `${inodes.free} free inodes`;
  return (shortage.isExhausted ? bad : warn)(`${what} has only ${left}`, remedy);
}

/** The pools of this host as it has reported them. None without a running member. */
function reportedPools({ subject: { running } }: Survey): readonly PoolFacts[] {
  return running?.state?.host(running.local.hostId)?.facts?.pools ?? [];
}

function poolSpaceWarnings({ subject: { running } }: Survey): CheckResult[] {
  const host = running?.state?.host(running.local.hostId);
  if (running?.state === undefined || host === undefined) return [];
  return [...poolSpaceProblems(running.state, host)].map(({ message }) => warn(message, 'n3xctl volume pool list'));
}

const poolsWork: Check = (survey) => [...poolStates(survey), ...poolSpaceWarnings(survey)];

const poolStates = (survey: Survey): CheckResult[] =>
  reportedPools(survey).flatMap(({ name, failure, health: { degraded, keptSpace } = {} }) => {
    const path = survey.subject.config.pools.find((pool) => pool.name === name)?.path ?? '';
    const inspectCommand = `findmnt --target ${shellWord(path)}; journalctl -k -n 30`;
    if (failure !== undefined) return [bad(`pool ${name} has failed: ${failure.message}`, inspectCommand)];
    const manual = (section: string) => `n3xctl manual docs/reference/pool-health.md#${section}`;
    return [
      ok('every pool can be used'),
      ...(degraded ? [warn(`pool ${name} works, but ${degraded}`, manual('degraded-pools'))] : []),
      ...(keptSpace ? [warn(`in pool ${name}, ${keptSpace}`, manual('kept-space'))] : []),
    ];
  });

/** The names of the failed pools. No check may access them, because the access may hang. */
function failedPools(survey: Survey): string[] {
  return reportedPools(survey).flatMap(({ name, failure }) => (failure === undefined ? [] : [name]));
}

function workingPoolPaths(survey: Survey): string[] {
  const failed = failedPools(survey);
  return (survey.subject.config.settings.pools ?? []).flatMap(({ name, path }) =>
    failed.includes(name) ? [] : [path],
  );
}

/** Checks that no data directory or pool is in memory. */
const survivesReboot: Check = async (survey) => {
  const { config } = survey.subject;
  const found = [ok('no data directory or pool is on a tmpfs')];
  for (const path of new Set([config.dataDir, config.microvm.stateDir, ...workingPoolPaths(survey)])) {
    if (!(await isInMemory(await nearestExisting(path)))) continue;
    const remedy = 'n3xctl manual docs/guides/service.md#what-must-survive-a-reboot';
    found.push(bad(`${path} is in memory, so a reboot deletes all data there: put it on a disk`, remedy));
  }
  return found;
};

const diskSpace: Check = async (survey) => {
  const { config, root, exec } = survey.subject;
  const failed = failedPools(survey);
  const paths = [
    ...(await spacePaths(config, root)),
    ...workingPoolPaths(survey).map((path) => [undefined, path] as const),
  ];
  const measured: MeasuredSpace[] = [];
  const found: CheckResult[] = [];
  for (const [place, path] of paths) {
    try {
      measured.push(await measureSpace(path, place === undefined ? [] : [place]));
    } catch (error) {
      if (!hasCode(error, 'EIO', 'ESTALE', 'ENOTCONN')) throw error;
      found.push(bad(`${path} cannot be read: ${describeError(error)}`, 'journalctl -k -n 30'));
    }
  }
  for (const space of byFileSystem(measured)) found.push(...spaceVerdicts(space, survey.host?.facts?.shortages));
  // The summary leaves out the boot partition.
  const free = measured.filter(({ places }) => !places.includes('boot')).map(({ bytes }) => bytes.free);
  for (const pool of config.pools) {
    const remedy = STORAGE_COMMANDS.get(pool.keys?.type);
    if (remedy === undefined || failed.includes(pool.name)) continue;
    try {
      const { freeBytes, sizeBytes } = await poolDriver(pool, exec).room();
      free.push(freeBytes);
      const space = {
        places: [],
        path: pool.path,
        bytes: { size: sizeBytes, free: freeBytes },
        inodes: { size: 0, free: 0 },
      };
      found.push(...shortagesOf(space).map((one) => verdictOf(`pool ${pool.name}`, space, one, remedy)));
    } catch (error) {
      if (!(error instanceof DriverFailure)) throw error;
      found.push(warn(`the space of pool ${pool.name} is not known: ${error.message}`, remedy));
    }
  }
  return [ok(`data, Nix store and pools have at least ${sizeText(Math.min(...free))} free`), ...found];
};

/** The directory of builds, and the root from which the builder sees it. The Nix daemon may have its own /tmp. */
async function buildDirectory(survey: Survey): Promise<{ path: string; root: string }> {
  const { root, config } = survey.subject;
  const settings = await survey.nixSettings();
  const usesDaemon = (config.nix.user !== null || process.getuid?.() !== 0) && (await survey.hasSystemd());
  const [daemon] = usesDaemon ? await survey.units(['nix-daemon.service'], 'Environment,MainPID') : [];
  const temporary =
    daemon === undefined ? process.env['TMPDIR'] : /\bTMPDIR=([^\s"]+)/.exec(daemon.get('Environment') ?? '')?.[1];
  // Since 2.30, Nix builds in its state directory by default, and no longer in TMPDIR.
  const builds = '/nix/var/nix/builds';
  const defaultDirectory = settings.has('build-dir') && (await exists(join(root, builds))) ? builds : temporary;
  const pid = Number(daemon?.get('MainPID') ?? 0);
  return {
    path: settings.get('build-dir') || defaultDirectory || '/tmp',
    root: pid > 0 ? join(root, `proc/${pid}/root`) : root,
  };
}

const buildDir: Check = async (survey) => {
  const { path, root } = await buildDirectory(survey);
  const place = await nearestExisting(join(root, path));
  const { bavail, bsize } = await statfs(place);
  const isTmpfs = await isInMemory(place);
  const free = bavail * bsize;
  const text = `Nix builds in ${path}, ${isTmpfs ? 'a tmpfs ' : ''}with ${sizeText(free)} free`;
  if (free >= (isTmpfs ? 2 * GIB : GIB)) return [ok(text)];
  const remedy = isTmpfs ? `mount -o remount,size=8G "$(stat -c %m ${shellWord(path)})"` : COLLECT_GARBAGE;
  return [(free < 64 * MIB ? bad : warn)(`${text}: large builds fail unless Nix gets a larger build-dir`, remedy)];
};

/** The checks by id. */
export const DISK_CHECKS = {
  'disk-sync': diskSync,
  'disk-lasts': survivesReboot,
  'disk-space': diskSpace,
  pools: poolsWork,
  'build-dir': buildDir,
};
