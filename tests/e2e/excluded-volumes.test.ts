/** A running guest with a volume that stays out of its backups, through each kind of restore, with real restic. */
import { join } from 'node:path';
import t from 'tap';
import { ctl, GUEST_FLAGS, inGuest, keyFile, ok } from './backup-tools.ts';
import { Cluster } from './cluster.ts';

const cluster = await Cluster.formed(1, 'linux');
t.teardown(() => cluster.destroy());
const host = cluster.host(0);
const write = (word: string) => inGuest(host, 'media', `echo ${word} | tee /films/word >/data/word; sync`);
const read = (vm: string) => inGuest(host, vm, 'for d in films data; do cat /$d/word || echo none; done 2>/dev/null');

async function told(line: string): Promise<string> {
  const { code, stdout, stderr } = await ctl(host, line);
  if (code !== 0) throw new Error(`${line}: ${stderr}`);
  return stderr + stdout;
}

t.test('a volume is excluded after a first backup, so the other one gets its position', async (t) => {
  const key = await keyFile(cluster.directory);
  await ok(host, `backup target create vault ${join(cluster.directory, 'repository')} --key-file ${key}`);
  await ok(host, `vm create media ${GUEST_FLAGS} --volume films:16M:/films --volume data:16M:/data`);
  await ok(host, 'vm annotate media notes=cinema');
  await write('first');
  await ok(host, 'backup create media');
  t.match(await ctl(host, 'volume set media/films'), { code: 2, stderr: /name a setting/ });
  t.match(await told('volume set media/films --no-backup'), /exclude the volume films.*; excluded from backups/s);
  t.match(await ok(host, 'volume list'), /films +media .* no +no\n/);
  t.match(await ok(host, 'export'), /films:\s+backup: false/);
  await write('saved');
  t.match(await told('backup create media'), /excludes the volume films/);
  await write('later');
});

t.test('a restore in place leaves it alone', async (t) => {
  t.match(await told('backup restore media --in-place --yes'), /excludes films, so media keeps its present data/);
  t.equal(await read('media'), 'later saved');
});

t.test('a test and a new VM get it empty', async (t) => {
  t.match(await told('backup test media'), /was ready; excluded from the backup, and so empty: films/);
  t.match(await told('backup restore media --as copy'), /excludes the volume films, so the restored VM has no data/);
  t.equal(await read('copy'), 'none saved');
  t.match(await host.vm('copy'), { annotations: { notes: 'cinema' }, volumes: [{ protection: { backup: false } }] });
  await ok(host, 'vm delete copy --keep-volumes --yes --wait');
  t.match(await ok(host, 'volume list'), /data +\(copy\) .* yes +-\n/, 'no backup has a detached volume');
});

t.test('with --backup, the next backup has it again', async (t) => {
  await ok(host, 'volume set media/films --backup');
  t.notMatch(await told('backup create media'), /exclude/);
  await ok(host, 'backup restore media --as whole');
  t.equal(await read('whole'), 'later saved');
});
