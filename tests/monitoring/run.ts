/** Checks of the alerts and dashboards that need Prometheus. They run by hand. */
import { spawnSync } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { describeError } from '@n3x/core/base/errors';
import { promtool } from './prometheus.ts';
import { quiet } from './quiet.ts';
import { ALERTS_FILE } from './shipped.ts';
import { trial } from './trial.ts';

const USAGE = `usage: node tests/monitoring/run.ts VERB
  rules               test the thresholds of the alerts with promtool
  quiet               no alert fires in an hour of simulated load
  trial [--speed N]   every alert fires on real daemons, N times sooner than usual (default: 10); needs root
  trial --only-data   only the alerts for replicas, snapshots and backups`;

function need(program: string, debian: string): void {
  if (spawnSync(program, ['--version']).error !== undefined)
    throw new Error(`${program} is missing: install ${debian}`);
}

/** Runs this command again in new namespaces. A shell is their first process, because it reaps orphans. */
function isolated(directory: string): void {
  need('strace', 'strace');
  need('mkfs.xfs', 'xfsprogs');
  const namespaces = ['--net', '--pid', '--mount-proc', '--kill-child'];
  const shell = ['sh', '-c', 'ip link set lo up && "$@"; exit $?', 'sh', ...process.argv, '--inside'];
  const env = { ...process.env, TMPDIR: directory };
  process.exitCode = spawnSync('unshare', [...namespaces, ...shell], { stdio: 'inherit', env }).status ?? 1;
}

async function main(directory: string): Promise<void> {
  const flag = { type: 'boolean', default: false } as const;
  const options = { speed: { type: 'string', default: '10' }, inside: flag, 'only-data': flag } as const;
  const { values, positionals } = parseArgs({ options, allowPositionals: true });
  const verb = positionals.join(' ');
  const speed = Number(values.speed);
  if (!(speed >= 1 && speed <= 10)) throw new Error('--speed must be 1 to 10');
  need('promtool', 'prometheus');
  if (verb === 'quiet') await quiet(directory);
  else if (verb === 'trial') await (values.inside ? trial(speed, values['only-data']) : isolated(directory));
  else if (verb === 'rules') {
    promtool(['check', 'rules', ALERTS_FILE]);
    promtool(['test', 'rules', join(import.meta.dirname, 'thresholds.yml')]);
    console.log('the alerts are valid, and fire at their thresholds');
  } else {
    console.error(USAGE);
    process.exitCode = 2;
  }
}

const directory = await mkdtemp(join(tmpdir(), 'n3x-'));
try {
  await main(directory);
} catch (error) {
  console.error(describeError(error));
  process.exitCode = 1;
} finally {
  await rm(directory, { recursive: true, force: true, maxRetries: 5 });
}
