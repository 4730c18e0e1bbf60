import t from 'tap';
import { snapshotsOf } from './find.ts';
import { DataCluster } from './test-cluster.ts';

class Lab extends DataCluster {
  /** The uids of the volume `data` before and after a restore of the snapshot `first`. */
  restore(): { readonly old: string; readonly restored: string } {
    const old = this.uid();
    this.run({ type: 'vmSnapshot', name: 'db', as: 'first' });
    this.run({ type: 'vmSnapshot', name: 'db', as: 'second' });
    this.stop();
    this.run({ type: 'vmRestore', name: 'db', snapshot: this.id('first') });
    this.run({ type: 'vmSnapshot', name: 'db', as: 'third' });
    return { old, restored: this.uid() };
  }

  id(name: string): string {
    return this.all().find((one) => one.name === name)?.id ?? '';
  }

  exchange(out: string, back: string): void {
    this.settle(1);
    this.run({ type: 'volumeDetach', uid: out });
    this.run({ type: 'volumeAttach', uid: back, name: 'db', as: 'data' });
  }

  /** Deletes the VM, and keeps its volumes. */
  remove(): void {
    this.settle(1);
    const { uid, assignment } = this.db;
    this.run({ type: 'vmDelete', name: 'db', keepVolumes: true });
    this.run({ type: 'vmRemoved', hostId: 1, name: 'db', uid, epoch: assignment?.epoch ?? 0 });
  }

  /** Makes a new, stopped `db` with an empty volume `data`. */
  namesake(): void {
    this.create('db', { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 100 }] } });
    this.must(this.assign('db', 1));
    this.settle();
    this.stop();
  }

  /** Like {@link Lab.restore}, with one new snapshot. */
  restoreNew(as: string): { readonly old: string; readonly restored: string } {
    const old = this.uid();
    this.run({ type: 'vmSnapshot', name: 'db', as });
    this.run({ type: 'vmRestore', name: 'db', snapshot: this.id(as) });
    return { old, restored: this.uid() };
  }

  /** The names of the snapshots of the VM's volume `data`. */
  names(): string[] {
    const volume = this.db.volumes?.find(({ name }) => name === 'data');
    return volume === undefined ? [] : snapshotsOf(this.state, volume, 'user').map(({ name }) => name);
  }
}

const ALL = ['third', 'second', 'first'];

t.test('snapshots follow a VM that undoes a restore, and outlive the volume that it gives up', async (t) => {
  const lab = new Lab();
  const { old, restored } = lab.restore();
  lab.exchange(restored, old);
  t.same(lab.names(), ALL);
  lab.run({ type: 'volumeDelete', uid: restored });
  t.same(lab.names(), ALL);
  lab.run({ type: 'vmRestore', name: 'db', snapshot: lab.id('second') });
  t.same(
    lab.db.volumes?.map(({ origin }) => origin),
    [undefined, undefined],
    'the whole VM can be restored from them',
  );
});

t.test('they follow again when the user changes their mind', async (t) => {
  const lab = new Lab();
  const { old, restored } = lab.restore();
  lab.exchange(restored, old);
  lab.exchange(old, restored);
  lab.run({ type: 'volumeDelete', uid: old });
  t.same(lab.names(), ALL);
});

t.test('they stay while the replaced volume is only read beside its successor', async (t) => {
  const lab = new Lab();
  const { old } = lab.restore();
  lab.run({ type: 'volumeAttach', uid: old, name: 'db', as: 'look' });
  t.same(lab.names(), ALL);
});

t.test('a deletion hands over the snapshots that have not followed yet', async (t) => {
  const lab = new Lab();
  const { old, restored } = lab.restore();
  lab.remove();
  lab.create('db', { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 100, from: old }] } });
  t.same(lab.names(), []);
  lab.run({ type: 'volumeDelete', uid: restored });
  t.same(lab.names(), ALL);
});

t.test('a deletion hands them to a volume from before several restores too', async (t) => {
  for (const position of [0, 1]) {
    const lab = new Lab();
    const olds = [lab.restore().old, lab.restoreNew('fourth').old];
    const last = lab.restoreNew('fifth').restored;
    lab.remove();
    lab.create('db', { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 100, from: olds[position] }] } });
    lab.run({ type: 'volumeDelete', uid: last });
    t.same(lab.names(), ['fifth', 'fourth', ...ALL]);
  }
});

t.test('a namesake that has undone its own restore gets no snapshots of a deleted VM', async (t) => {
  const lab = new Lab();
  const deleted = lab.restore();
  lab.remove();
  lab.namesake();
  const { old, restored } = lab.restoreNew('own');
  lab.exchange(restored, old);
  lab.run({ type: 'volumeDelete', uid: deleted.restored });
  t.same(lab.names(), ['own']);
});

t.test('a volume of a deleted VM gets the snapshots of that VM, and not of a later one', async (t) => {
  const lab = new Lab();
  const { old } = lab.restore();
  lab.remove();
  lab.namesake();
  lab.restoreNew('later');
  lab.remove();
  lab.namesake();
  lab.exchange(lab.uid(), old);
  t.same(lab.names(), ALL);
});
