/** Long jobs with real restic: they hold nothing up, show how far they are, and go on after a failure. */
import { randomBytes } from 'node:crypto';
import { mkdir, open, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { JobView } from '@n3x/core/api/vm-backup-routes';
import t from 'tap';
import { consoleOf, GUEST_FLAGS, items, keyFile, ok, SLOW_MS } from './backup-tools.ts';
import { Cluster, outputOf, run, until } from './cluster.ts';

const MIB = 1_048_576;
const DATA = randomBytes(112 * MIB);
t.setTimeout(4 * SLOW_MS);

const cluster = await Cluster.create(1);
t.teardown(() => cluster.destroy());
const host = cluster.host(0);
const path = (name: string): string => join(cluster.directory, name);
const pool = path('pool');

// The real restic. A backup of `big` waits while `hold-backup` exists. While `hold-dump` exists, a restore gets only 96 MiB.
const restic = (await outputOf('sh', run('sh', ['-c', 'command -v restic']))).trim();
const waits = (file: string): string => `while [ -e ${path(file)} ]; do sleep 0.1; done`;
const script = `#!/bin/sh
case " $* " in
*" backup "*n3x-vm=big,*) ${waits('hold-backup')} ;;
*" dump "*" / ") [ ! -e ${path('hold-dump')} ] || { ${restic} "$@" | { head -c ${96 * MIB}; ${waits('hold-dump')}; }; exit 1; } ;;
esac
exec ${restic} "$@"
`;
for (const directory of [path('bin'), pool]) await mkdir(directory);
await writeFile(path('bin/restic'), script, { mode: 0o755 });
host.environment = { ...host.environment, PATH: `${path('bin')}:${process.env['PATH']}` };
await host.configure(`[[pools]]\nname = "default"\npath = "${pool}"\nreserve = "16M"`);
await cluster.form();

const begin = async (line: string): Promise<string> => JSON.parse(await ok(host, `${line} --no-wait -o json`)).job.name;
const imageOf = async (vm: string) => join(pool, (await host.vm(vm)).volumes?.[0]?.uid ?? '', 'volume.img');
const halfFilled = async () => (await readdir(pool)).filter((name) => name.endsWith('.new'));

async function jobWhen(name: string, what: string, holds: (job: JobView) => boolean): Promise<JobView | undefined> {
  let job: JobView | undefined;
  await until(`job ${name} ${what}`, SLOW_MS, async () => {
    job = (await items<JobView>(host, 'backup job list')).find((one) => one.name === name);
    return job !== undefined && holds(job);
  });
  return job;
}

const ended = (name: string) => jobWhen(name, 'ends', ({ endedAtMs }) => endedAtMs !== undefined);

async function writeAt(image: string, offset: number, data: Buffer): Promise<void> {
  await using file = await open(image, 'r+');
  await file.write(data, 0, data.length, offset);
}

/** Begins a restore of `big`, and waits until it is stuck behind its first durable part. */
async function stuckRestore(as: string): Promise<string> {
  await writeFile(path('hold-dump'), '');
  const job = await begin(`backup restore big --as ${as} --no-start`);
  await jobWhen(job, 'has most of its data', ({ progress }) => (progress?.percent ?? 0) > 70);
  return job;
}

await t.test('a long backup holds up neither another backup nor a restore', async (t) => {
  await ok(host, `backup target create vault ${path('vault')} --key-file ${await keyFile(cluster.directory)}`);
  for (const [name, size] of Object.entries({ big: '112M', small: '16M' })) {
    await ok(host, `vm create ${name} ${GUEST_FLAGS} --volume name=data,size=${size},mount=/data`);
    await consoleOf(host, name);
    await ok(host, `vm stop ${name} --wait`);
  }
  await writeAt(await imageOf('big'), 0, DATA);
  await writeFile(path('hold-backup'), '');
  const long = await begin('backup create big');
  await jobWhen(long, 'shows its progress', ({ progress }) => progress !== undefined);
  await ok(host, 'backup create small');
  t.match(await ok(host, 'backup restore small --in-place --no-start'), /^vm small: restored/);
  const check = await ok(host, 'backup verify --target vault --no-wait');
  t.match(check, `waits for job ${long} (backup)`);
  await rm(path('hold-backup'));
  t.match(await ended(long), { state: 'done', starts: 1 });
  t.match(await ended(/j\d+/.exec(check)?.[0] ?? ''), { state: 'done', message: /all its data was read/ });
});

await t.test('a restore goes on after the end of n3xd, and trusts only what it has synced', async (t) => {
  const job = await stuckRestore('copy');
  t.match(await ok(host, 'backup job list'), /runs on n1, \d+%, .* so far/);
  await host.kill('SIGKILL');
  await rm(path('hold-dump'));
  const [directory = ''] = await halfFilled();
  const mark = Buffer.from('not written again');
  for (const offset of [0, 80 * MIB]) await writeAt(join(pool, directory, 'volume.img'), offset, mark);
  await host.start();
  t.match(await ended(job), { state: 'done', starts: 2 });
  t.ok((await readFile(await imageOf('copy'))).equals(Buffer.concat([mark, DATA.subarray(mark.length)])));
});

await t.test('a restore goes on after its target was away', async (t) => {
  const job = await stuckRestore('other');
  await rename(path('vault'), path('away'));
  await rm(path('hold-dump'));
  await jobWhen(job, 'waits', ({ paused }) => paused !== undefined);
  t.equal((await halfFilled()).length, 1);
  await rename(path('away'), path('vault'));
  t.equal((await ended(job))?.state, 'done');
  t.ok((await readFile(await imageOf('other'))).equals(DATA));
  t.notMatch(await ok(host, 'cluster status'), /BackupUnreadable/);
});

await t.test('so does the check of a backup', async (t) => {
  await writeFile(path('hold-dump'), '');
  const job = await begin('backup verify big');
  await jobWhen(job, 'has read most of it', ({ progress }) => (progress?.percent ?? 0) > 70);
  await host.kill('SIGKILL');
  // From its beginning, it would get stuck again.
  await host.start();
  t.match(await ended(job), { state: 'done', message: /all 112.0 MiB of the backup match/ });
  await rm(path('hold-dump'));
});

await t.test('a cancelled restore leaves no half-filled volume', async (t) => {
  await ok(host, `backup cancel ${await stuckRestore('gone')} --wait`);
  await rm(path('hold-dump'));
  await t.resolves(until('the pool is tidy', SLOW_MS, async () => (await halfFilled()).length === 0));
});
