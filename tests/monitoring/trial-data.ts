/** The part of the trial about replicas, snapshots and backups. Each of their alerts fires for a real fault, and ends with it. */
import { spawnSync } from 'node:child_process';
import { rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { keyFile } from '../e2e/backup-tools.ts';
import { type Cluster, type Host, until } from '../e2e/cluster.ts';
import { type AlertWatch, ctl, GUEST, PATIENCE_MS, say } from './trial-steps.ts';

/** The pool that takes instant snapshots. Only n1 and n2 have it, so no other host can take over a replica. */
export const DATA_POOL = 'instant';

const LATE = 'N3xReplicaLate';
const FAILING = 'N3xSnapshotsFailing';
const BACKUPS = 'N3xBackupsFailing';

/** Prints the lines in which the command of a runbook names the cause. Throws if it names none. */
async function diagnose(host: Host, line: string, cause: RegExp): Promise<void> {
  const text = await ctl(host, line);
  const found = text.split('\n').filter((one) => cause.test(one));
  if (found.length === 0) throw new Error(`n3xctl ${line} does not name the cause:\n${text}`);
  for (const one of found) say(`  ${line}: ${one.trim()}`);
}

async function noneFired(alerts: AlertWatch, names: readonly string[]): Promise<void> {
  const wrong = (await alerts.fired()).filter((name) => names.includes(name));
  if (wrong.length > 0) throw new Error(`fired without a fault: ${wrong}`);
}

/** Takes all room of a file system. Each smaller size takes what the one before has left. */
function fill(file: string): void {
  for (const size of ['1M', '4K']) {
    spawnSync('dd', ['if=/dev/zero', `of=${file}`, `bs=${size}`, 'oflag=append,dsync', 'conv=notrunc']);
  }
}

/** Runs this part. `dataPath` is the pool of n1. `speed` divides the times of the alerts. */
export async function dataAlerts(cluster: Cluster, alerts: AlertWatch, dataPath: string, speed: number): Promise<void> {
  const n1 = cluster.host(0);
  const n2 = cluster.host(1);
  say('a VM gets a replica and a snapshot every 5 s');
  const volume = `--volume name=data,size=16M,mount=/data,pool=${DATA_POOL}`;
  await ctl(n1, `vm create shop ${GUEST} ${volume} --prefer name=n1:1000 --wait`);
  await ctl(n1, 'volume set shop-data replicate=5s snapshots=5s keep=3');
  await until('shop has a replica', PATIENCE_MS, async () => {
    return (await n1.vm('shop')).replicas?.newest ?? false;
  });
  const repository = join(cluster.directory, 'repository');
  await ctl(n1, `backup target create vault ${repository} --key-file ${await keyFile(cluster.directory)}`);
  await ctl(n1, 'backup schedule create nightly --at 02:30 --keep 7d');
  say('its backup fails, because the repository is gone');
  await rename(repository, `${repository}.away`);
  await n1.call(['backup', 'create', 'shop'], { timeoutMs: PATIENCE_MS });
  // Longer than the alerts for replicas and snapshots need.
  await sleep(Math.max(90_000 + 600_000 / speed, 15_000 + 900_000 / speed));
  await noneFired(alerts, [LATE, FAILING]);

  await alerts.are('firing', [BACKUPS]);
  await diagnose(n1, 'vm show shop', /Backup failed/);
  say('the repository is back');
  await rename(`${repository}.away`, repository);
  await ctl(n1, 'backup create shop');
  await alerts.are('silent', [BACKUPS]);

  say('no other alert has fired for it; n2 dies with the replica');
  await n2.kill('SIGKILL');
  await alerts.are('firing', [LATE]);
  await diagnose(n1, 'vm show shop', /n2.*unreachable/);
  await noneFired(alerts, [FAILING]);
  say('n2 returns');
  await n2.start();
  await alerts.are('silent', [LATE]);

  say("the VM's own pool is full");
  fill(join(dataPath, 'filler'));
  await alerts.are('firing', [LATE, FAILING]);
  await diagnose(n1, 'volume show shop-data', /full|no room|no space/i);
  say('the pool has room again');
  await rm(join(dataPath, 'filler'));
  await alerts.are('silent', [LATE, FAILING]);
  await ctl(n1, 'backup schedule delete nightly');
  await ctl(n1, 'vm stop shop --wait');
}
