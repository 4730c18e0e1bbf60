import { mkdir, readdir, readFile, readlink, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ownMarks } from '@n3x/core/host/marks';
import { belongingsOf } from '@n3x/core/machine/merge/belongings';
import { indexesIn, Renumbering } from '@n3x/core/machine/merge/renumbering';
import { LONE_ID, loneCluster } from '@n3x/core/machine/merge/test-merge';
import { sampleFacts, sampleSettings } from '@n3x/core/machine/sample';
import { XFS } from '@n3x/core/machine/snapshot/test-cluster';
import { vmVolumes } from '@n3x/core/model/vm/vm';
import t from 'tap';
import { writeMark } from '../base/mark.ts';
import { Layout } from '../drivers/microvm/layout.ts';
import { readMarker } from '../drivers/microvm/marker.ts';
import { readRecord, writeRecord } from '../drivers/storage/snapshots/snapshot-record.ts';
import { readStamp, writeStamp } from '../drivers/storage/volumes/stamp.ts';
import { planDisks } from './disk-plan.ts';
import { performDiskSteps } from './disk-steps.ts';

const OLD = { cluster: LONE_ID, host: 'solo' };
const NEW = { cluster: '0'.repeat(32), host: 'solo' };

function there<T>(value: T | undefined | null): T {
  if (value === undefined || value === null) throw new Error('it is missing');
  return value;
}

/** The VMs `a` and `b`, each with a volume. */
const lone = loneCluster();
const settings = sampleSettings({ pools: [{ name: 'default', path: '/pool', reserveMib: 0 }] });
const facts = sampleFacts({ pools: [{ name: 'default', sizeMib: 1000, can: XFS }] });
lone.apply({ type: 'hostReport', hostId: 1, addresses: [], settings, facts });
for (const name of ['a', 'b'])
  lone.create(name, { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 8 }] } });
const guests = ['a', 'b'].map((name) => {
  const epoch = lone.assign(name).index;
  const { uid } = there(vmVolumes(there(lone.state.vm(name)))[0]);
  lone.apply({ type: 'volumesCreated', hostId: 1, name, uid: `uid-${name}`, epoch, volumes: [uid] });
  return { name, uid, epoch };
});
const snapshot = `s${lone.apply({ type: 'vmSnapshot', name: 'a' }).index}`;
lone.apply({ type: 'snapshotTaken', hostId: 1, id: snapshot, moment: { atMs: 0, consistency: 'running' } });
const belongings = belongingsOf(lone.state, 1);
// The volume of `a` gets the uid that the volume of `b` has had.
const renumbering = new Renumbering(
  belongings,
  indexesIn(belongings).map((old) => old + 1),
);

async function makeHost(root: string) {
  const pool = join(root, 'pool');
  const layout = new Layout({ stateDir: join(root, 'vms'), gcrootsDir: join(root, 'roots'), owner: undefined });
  const withImage = async (directory: string, content: string) => {
    await mkdir(directory, { recursive: true });
    await writeFile(join(directory, 'volume.img'), content);
  };
  for (const { name, uid, epoch } of guests) {
    await withImage(join(pool, uid), `data of ${name}`);
    await writeStamp(join(pool, uid), { format: 1, uid, name: 'data', sizeMib: 8, fsType: 'ext4', epoch });
    await writeMark(join(pool, uid), OLD);
    await layout.create(name, {
      format: 1,
      uid: `uid-${name}`,
      epoch,
      builtGeneration: 1,
      restarts: 0,
      volumes: [],
      run: null,
    });
    await writeMark(layout.directory(name), OLD);
    await symlink(join(pool, uid, 'volume.img'), layout.path(name, 'data.img'));
  }
  const { uid } = there(guests[0]);
  const taken = join(pool, 'snapshots', snapshot);
  await withImage(join(taken, uid), 'earlier data');
  const parts = [{ uid, name: 'data', pool: 'default' }];
  await writeRecord(taken, { format: 1, id: snapshot, attempt: '', parts, state: 'whole', copiedBytes: 0 });
  await writeMark(taken, OLD);
  // The state does not know this volume, which has the new uid of `b`.
  const forgotten = join(pool, renumbering.id(there(guests[1]).uid));
  await withImage(forgotten, 'forgotten');
  await writeMark(forgotten, OLD);
  const marks = there(ownMarks(lone.state, 1));
  return {
    pool,
    layout,
    forgotten,
    survey: { layout, pools: [pool], belongings, marks, renumbering, suffix: '00000000' },
  };
}

t.test('after a crash at any step, a repetition leaves each guest its own data', async (t) => {
  const root = t.testdir();
  t.equal(renumbering.id(there(guests[0]).uid), guests[1]?.uid);
  const { length } = await planDisks((await makeHost(join(root, 'count'))).survey);
  for (let done = 0; done <= length; done++) {
    const { pool, layout, forgotten, survey } = await makeHost(join(root, `${done}`));
    const steps = await planDisks(survey);
    await performDiskSteps(layout, steps.slice(0, done), NEW);
    await performDiskSteps(layout, steps, NEW);
    const text = (...parts: string[]) => readFile(join(...parts), 'utf8');
    const isMarked = async (directory: string) => (await text(directory, 'n3x-host.json')).includes(NEW.cluster);
    for (const { name, uid, epoch } of guests) {
      const directory = join(await readlink(layout.path(name, 'data.img')), '..');
      const stamp = await readStamp(directory);
      const marker = await readMarker(layout.directory(name));
      t.same(
        [await text(layout.path(name, 'data.img')), stamp?.uid, stamp?.epoch, marker?.epoch],
        [`data of ${name}`, renumbering.id(uid), epoch + 1, epoch + 1],
      );
      t.same([await isMarked(directory), await isMarked(layout.directory(name))], [true, true]);
    }
    const taken = join(pool, 'snapshots', renumbering.id(snapshot));
    const [part] = there(await readRecord(taken)).parts;
    t.same([await text(taken, there(part).uid, 'volume.img'), await isMarked(taken)], ['earlier data', true]);
    t.same([await text(forgotten, 'volume.img'), await isMarked(forgotten)], ['forgotten', false]);
    t.equal((await readdir(pool)).length, 4);
  }
});

t.test('a volume that is out of reach keeps the host at home', async (t) => {
  const root = t.testdir({ unmounted: {} });
  const { survey } = await makeHost(root);
  const message = /volume v\d+-0 is not in its pool default/;
  await t.rejects(planDisks({ ...survey, pools: [join(root, 'unmounted')] }), { code: 'N3X_REFUSED', message });
});
