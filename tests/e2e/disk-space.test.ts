/** A real daemon tells of a file system that is running out of inodes. Needs root, for a mount. */
import { execFileSync } from 'node:child_process';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import type { Warning } from '../../packages/core/src/model/warning/warning.ts';
import { Cluster, until } from './cluster.ts';

const cluster = await Cluster.create(1);
const n1 = cluster.host(0);
await mkdir(n1.stateDirectory, { recursive: true });
execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1g,nr_inodes=4000,mode=755', 'none', n1.stateDirectory]);
t.teardown(async () => {
  await n1.kill('SIGKILL');
  execFileSync('umount', ['-l', n1.stateDirectory]);
  await cluster.destroy();
});
const filler = join(n1.stateDirectory, '.filler');
await mkdir(filler);
execFileSync('sh', ['-ec', 'seq 3830 | xargs touch'], { cwd: filler });
await cluster.form();

async function warning(): Promise<Warning | undefined> {
  const { warnings = [] } = await n1.json<{ warnings?: Warning[] }>(['cluster', 'status']);
  return warnings.find(({ key }) => key === 'host/n1/low/state/inodes');
}

await t.test('the warning and doctor name the place, and their command finds the cause', async (t) => {
  await until('there is a warning', 120_000, async () => (await warning()) !== undefined);
  const { code, message = '' } = (await warning()) ?? {};
  t.equal(code, 'SpaceLow');
  t.match(message, /state directory is running out of inodes/);
  const [, command = ''] = message.split('`');
  t.match(execFileSync('sh', ['-ec', command], { encoding: 'utf8' }), filler);
  t.match((await n1.call(['doctor'])).stdout, /state directory has only \d+ free inodes/);
});

await t.test('the warning ends with its cause', async (t) => {
  await rm(filler, { recursive: true });
  await t.resolves(until('the warning ends', 180_000, async () => (await warning()) === undefined));
});
