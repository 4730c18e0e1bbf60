/** Schedules and their retention, with real restic. */
import { join } from 'node:path';
import t from 'tap';
import { consoleOf, ctl, GUEST_FLAGS, items, keyFile, ok, SLOW_MS } from './backup-tools.ts';
import { Cluster, until } from './cluster.ts';

const cluster = await Cluster.formed(1);
t.teardown(() => cluster.destroy());
const host = cluster.host(0);
const jobs = () => items<{ type: string; state: string }>(host, 'backup job list');

/** Runs a verb that gives the schedule a time, and returns the backups after the prune that follows it. */
async function afterRun(verb: string): Promise<string[]> {
  const known = (await jobs()).length;
  // A time from before its creation does not count for a schedule, so it gets one every three seconds.
  const time = Date.now();
  const times = Array.from({ length: verb.startsWith('create') ? 24 : 1 }, (_, at) => time + (at + 1) * 3_000);
  await ok(
    host,
    `backup schedule ${verb} --time-zone UTC --at ${times.map((ms) => new Date(ms).toISOString().slice(11, 19))}`,
  );
  await until('it has begun', SLOW_MS, async () => (await jobs()).length > known);
  await ok(host, `backup schedule set often --at ${new Date(time - 3_600_000).toISOString().slice(11, 19)}`);
  await until('it has pruned', SLOW_MS, async () => {
    const all = await jobs();
    return all.at(-1)?.type === 'prune' && all.every(({ state }) => state === 'done');
  });
  return (await items<{ id: string }>(host, 'backup list db')).map(({ id }) => id);
}

t.test('a schedule prunes its own backups, also after a change, and not those of a deleted one', async (t) => {
  const key = await keyFile(cluster.directory);
  await ok(host, `vm create db ${GUEST_FLAGS} --volume name=data,size=16M,mount=/data`);
  await ok(host, `backup target create vault ${join(cluster.directory, 'repository')} --key-file ${key}`);
  await consoleOf(host, 'db');
  await ok(host, 'vm stop db --wait');
  const [first] = await afterRun('create often --keep 1');
  await ok(host, 'backup schedule delete often');
  const [second, ...kept] = await afterRun('create often --keep 1');
  t.same(kept, [first]);
  const [third, ...left] = await afterRun('set often');
  t.not(third, second);
  t.same(left, [first]);
  t.match(await ctl(host, 'backup schedule set often --keep 1d'), { code: 7, stderr: /nothing was changed.*--yes/s });
  t.match(await ok(host, 'backup prune'), /^backup target vault: deleted 0 of 2 backups/);
});

t.test('a restore gives the command that puts the settings of its volumes back', async (t) => {
  await ok(host, 'volume set db/data replicate=off keep=5,2d');
  await ok(host, 'backup create db');
  const { stderr } = await ctl(host, 'backup restore db --as copy --no-start');
  const command = 'volume set copy/data replicate=off keep=5,2d';
  t.match(stderr, command);
  await t.resolves(ok(host, command));
});
