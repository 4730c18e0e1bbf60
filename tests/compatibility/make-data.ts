/**
 * Writes `COMMIT/used.tgz`: what the programs of that commit leave after a guest has run, with snapshots, secrets, backups
 * and an export. restic records the machine's name, so give it another:
 *
 *     unshare --uts sh -c 'hostname n1 && node tests/compatibility/make-data.ts e5356626'
 *
 * This needs the commit in the history, for its guest, and tofu.
 */
import { execFileSync } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Cluster, GUEST, until } from '../e2e/cluster.ts';
import { type Release, ReleasedBuild } from '../e2e/released.ts';
import { addImageVm, addTofuResources } from './make-format-6.ts';
import { addUsage } from './make-format-7.ts';
import { commitArgument } from './sources.ts';
import { type Boot, digestsOf, SECRETS, type Written } from './used-host.ts';

const SLOW_MS = 400_000;
const release = commitArgument() as Release;
const canExclude = !['b6bebde5', 'e5356626', 'bbaf659e'].includes(release);
const cluster = await Cluster.create(1, 'linux');
const host = cluster.host(0);
const file = (name: string): string => join(host.directory, name);

try {
  const released = await ReleasedBuild.unpack(release, cluster.directory);
  const ctl = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await released.ctl(host, line.split(' '), { timeoutMs: SLOW_MS });
    if (code !== 0) throw new Error(`${line}: ${stderr}`);
    return stdout;
  };
  const guest = execFileSync('git', ['archive', '--prefix=guest/', `${release}:examples/tiny-guest`]);
  execFileSync('tar', ['-xC', cluster.directory], { input: guest });
  const configuration = await readFile(host.config, 'utf8');
  await writeFile(host.config, configuration.replaceAll(GUEST, join(cluster.directory, 'guest')));
  host.program = released.n3xd;
  await host.start();
  await ctl('cluster init');

  await ctl('project create shop');
  await until('secrets can be set', SLOW_MS, () => ctl('secret set pw --random'));
  await writeFile(file('recovery-key.txt'), await ctl('secret recovery-key'));
  for (const [secret, value] of Object.entries(SECRETS)) {
    await writeFile(file('value'), value);
    await ctl(`secret set ${secret} --file ${file('value')}`);
  }
  await ctl('secret get pw');
  await writeFile(file('repository.key'), 'protects nothing', { mode: 0o600 });
  await ctl(`backup target add vault ${file('repository')} --key-file ${file('repository.key')}`);

  const later =
    release === 'b6bebde5'
      ? []
      : [...(await addImageVm(host, ctl)), ...(await addTofuResources(host, released.n3xctl))];
  if (release !== 'b6bebde5' && release !== 'e5356626') later.push(...(await addUsage(host, ctl)));

  const volumes = '--volume name=data,size=8M,mount=/data --volume name=logs,size=4M,mount=/logs';
  await ctl(`vm create db --memory 128M --no-ssh --failover stay --secret pw ${volumes} --no-start`);
  const boots: Boot[] = [];
  for (const boot of [1, 2]) {
    await ctl('vm start db --wait --timeout 400s');
    await ctl('vm stop db --wait --timeout 400s');
    await ctl(`vm snapshot db boot-${boot} --all-volumes`);
    const excluded = boot === 2 && canExclude ? ['logs'] : [];
    for (const volume of excluded) await ctl(`volume set db/${volume} --no-backup`);
    const backup = /^backup (\w+)/.exec(await ctl('backup create db --timeout 400s'))?.[1] ?? '';
    boots.push({ backup, images: await digestsOf(host, 'db'), excluded });
  }
  await ctl(`vm export db ${file('db.tar')} --timeout 400s`);
  await ctl(`cluster backup ${file('cluster.n3x')}`);
  // A request with an unknown key is a refusal in the audit log.
  const refused = ['-s', '--unix-socket', host.socket, '-H', 'Authorization: Bearer n3xk_unknown'];
  execFileSync('curl', [...refused, 'http://localhost/v1/vms']);
  const { id: clusterId } = JSON.parse(await ctl('cluster status -o json')).cluster;
  await host.kill('SIGTERM');
  await writeFile(file('written.json'), JSON.stringify({ clusterId, boots } satisfies Written));

  const kept = ['data', 'microvms/.volumes', 'repository', 'repository.key', 'db.tar', 'cluster.n3x', ...later];
  const archive = join(import.meta.dirname, release, 'used.tgz');
  // A reserve is megabytes of random bytes, and n3xd makes it again.
  execFileSync('tar', [
    '-czSf',
    archive,
    '--exclude=n3x-reserve',
    '-C',
    host.directory,
    ...kept,
    'recovery-key.txt',
    'written.json',
  ]);
} finally {
  await cluster.destroy();
}
