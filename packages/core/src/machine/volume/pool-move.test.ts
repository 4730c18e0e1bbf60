import t from 'tap';
import { presentDeclaration, specToStore } from '../../collection/described.ts';
import { mapVolumes } from '../../model/vm/vm.ts';
import { formerPoolNotes, poolMoveNotes } from '../../notes/pool-move.ts';
import type { Command } from '../command.ts';
import { said } from '../snapshot/test-cluster.ts';
import { inPlaceRefusal } from '../vm/in-place.ts';
import { TwoPools } from './test-pool-move.ts';
import { volumeSpecs, withPresentPools } from './volumes.ts';

const EXT4 = { backend: 'ext4', snapshots: 'copy', changes: false } as const;
const stored = ({ state }: TwoPools) => ['default', 'nvme'].map((pool) => state.indexes.stored(1, pool));
const codes = (cluster: TwoPools) =>
  poolMoveNotes(cluster.state, { volume: cluster.data, vm: cluster.db }, 'nvme').map(({ code }) => code);

t.test('a move holds room in both pools until it ends, and leaves the spec alone', async (t) => {
  const cluster = new TwoPools();
  const { spec, generation } = cluster.db;
  t.match(cluster.ask('default'), { ok: true, changed: false });
  t.match(cluster.ask(), { ok: true, changed: true });
  t.match(cluster.ask(), { ok: true, changed: false });
  t.same(stored(cluster), [200, 100]);
  cluster.must(cluster.apply({ type: 'volumeMoveCancel', uid: cluster.uid() }));
  t.same(stored(cluster), [200, 0]);
  cluster.moveTo('nvme');
  t.same([stored(cluster), cluster.data.pool, cluster.data.poolMove], [[100, 100], 'nvme', undefined]);
  t.same([cluster.db.spec, cluster.db.generation], [spec, generation]);
});

t.test('what cannot work is refused with a way out', async (t) => {
  const cluster = new TwoPools();
  t.match(said(cluster.ask('nvm')), /n1 has no pool nvm, only default, nvme$/);
  cluster.second(1, { sizeMib: 50 });
  t.match(said(cluster.ask()), /n1 has 50M free of 50M in its pool nvme, and 100M are needed$/);
  cluster.second(1, { mirror: 'drbd' });
  t.match(said(cluster.ask()), /the pool nvme is mirrored.*`n3xctl vm import FILE --as NEW --pool nvme`$/);
  cluster.second(1);
  cluster.reach(1, false);
  t.match(said(cluster.ask()), /its host n1 is unreachable/);

  const volumes = [{ name: 'data', sizeMib: 100 }];
  const other = new TwoPools({ source: { kind: 'inline', hypervisor: 'firecracker', volumes } });
  t.match(said(other.ask()), /firecracker cannot move the disk of a running VM: first run `n3xctl vm stop db --wait`$/);
  other.stop();
  t.equal(said(other.ask()), 'ok');
});

t.test('a VM with a limit of loss keeps its replicas', async (t) => {
  const cluster = new TwoPools({ failover: 'restart', maxLossSeconds: 60 });
  cluster.second(1, { can: EXT4 });
  t.match(said(cluster.ask()), /needs replicas for its --max-loss, and that pool has no instant snapshots/);
  cluster.second(1);
  for (const hostId of [2, 3]) cluster.pool(hostId, {});
  t.match(said(cluster.ask()), /no other host has a pool nvme/);
});

t.test('nothing else reads, enlarges or moves the volume meanwhile', async (t) => {
  const cluster = new TwoPools();
  cluster.must(cluster.ask());
  const { name, uid, assignment } = cluster.db;
  t.match(said(cluster.apply({ type: 'vmSnapshot', name })), /moves to another pool \(data, to nvme\)/);
  t.match(said(cluster.apply({ type: 'volumeGrow', uid: cluster.uid(), sizeMib: 200 })), /it is moving/);
  const epoch = assignment?.epoch ?? 0;
  t.match(said(cluster.apply({ type: 'vmMove', name, uid, epoch, cause: 'migrate', targetId: 2 })), /another pool/);
  t.match(said(cluster.ask('default')), /it moves to nvme: wait for that/);
});

t.test('only the host ends a switch, and late reports are void', async (t) => {
  const cluster = new TwoPools();
  const cancel = () => cluster.apply({ type: 'volumeMoveCancel', uid: cluster.uid() });
  cluster.must(cluster.ask());
  const first = cluster.data.poolMove?.index;
  cluster.must(cluster.tell('whole'));
  t.match(said(cancel()), /is switching to the pool nvme/);
  t.match(cluster.tell('failed'), { changed: false });
  cluster.must(cluster.tell('unswitched'));
  t.match(cluster.tell('whole', first), { changed: false });
  for (const news of ['whole', 'unswitched', 'whole', 'unswitched'] as const) cluster.must(cluster.tell(news));
  t.same([cluster.data.poolMove, cluster.data.poolMoveFailure?.pool], [undefined, 'nvme']);

  cluster.must(cluster.ask());
  cluster.must(cluster.tell('whole'));
  const index = cluster.data.poolMove?.index ?? 1;
  cluster.pool(1, {});
  t.equal(said(cancel()), 'ok', 'the pool is given up');
  t.match(cluster.apply({ type: 'volumePoolMoved', hostId: 1, uid: cluster.uid(), index, pool: 'nvme' }), {
    changed: false,
  });
});

t.test('the log follows a move that it does not know, as after a recovery', async (t) => {
  const cluster = new TwoPools();
  const moved = { type: 'volumePoolMoved', uid: cluster.uid(), index: cluster.state.index, pool: 'nvme' } as const;
  t.match(cluster.apply({ ...moved, hostId: 2 }), { changed: false });
  cluster.must(cluster.apply({ ...moved, hostId: 1 }));
  cluster.moveTo('default');
  t.match(cluster.apply({ ...moved, hostId: 1 }), { changed: false });
});

t.test('the notes tell what happens to snapshots and replicas', async (t) => {
  const cluster = new TwoPools();
  t.same(codes(cluster), []);
  cluster.run({ type: 'vmSnapshot', name: 'db', as: 'before' });
  cluster.run({ type: 'volumeSet', uid: cluster.uid(), changes: { replicateSeconds: 60, snapshotSeconds: 3_600 } });
  t.same(codes(cluster), ['SnapshotsKeepPool', 'ReplicasWait']);
  cluster.second(1, { can: EXT4 });
  t.same(codes(cluster), ['SnapshotsKeepPool', 'SnapshotsEnd', 'ReplicasEnd']);
  cluster.second(1);
  for (const hostId of [2, 3]) cluster.pool(hostId, {});
  t.same(codes(cluster), ['SnapshotsKeepPool', 'ReplicasEnd', 'PoolMissing']);
});

t.test('a running guest that moves onto LVM or ZFS should restart', async (t) => {
  const cluster = new TwoPools();
  cluster.second(1, { can: { backend: 'zfs', snapshots: 'instant', changes: true } });
  t.same(codes(cluster), ['PoolNeedsRestart']);
  cluster.stop();
  t.same(codes(cluster), []);
});

t.test('files, updates, backups and rollbacks take a moved volume as it is', async (t) => {
  const cluster = new TwoPools();
  const old = cluster.db.spec;
  const named = mapVolumes(old, (one) => (one.name === 'data' ? { ...one, pool: 'nvme' } : one));
  const refusal = () => inPlaceRefusal(cluster.state, cluster.db, named);
  t.match(refusal(), { error: { message: `run \`n3xctl volume move ${cluster.uid()} --pool nvme --wait\`` } });
  cluster.run({ type: 'vmSnapshot', name: 'db', as: 'before' });
  cluster.moveTo('nvme');
  t.equal(refusal(), undefined);
  t.same(
    [withPresentPools(cluster.db), presentDeclaration(cluster.db)],
    [named, { kind: 'vm', name: 'db', power: 'running', spec: named }],
  );
  for (const declared of [old, named]) t.same(specToStore(cluster.state, cluster.db, declared), old);
  t.same(formerPoolNotes(cluster.db, named), []);
  t.match(formerPoolNotes(cluster.db, old)[0]?.message, /^volume data is in the pool nvme, and stays there/);
  cluster.stop();
  cluster.must(cluster.apply({ type: 'vmRestore', name: 'db', snapshot: cluster.all('user')[0]?.id ?? '' }));
  t.same([cluster.data.pool, volumeSpecs(withPresentPools(cluster.db))[0]?.pool], ['nvme', 'nvme']);
});

t.test("the firmware's volume goes with its disk, and stays with it after a cancellation", async (t) => {
  const volumes = [{ name: 'data', sizeMib: 100 }];
  class WithUefi extends TwoPools {
    override apply(command: Command) {
      if (command.type !== 'hostReport') return super.apply(command);
      const qemu = { oldest: '7.0', newest: '10.0', firmwares: ['uefi' as const], tpm: false };
      return super.apply({ ...command, facts: { ...command.facts, qemu } });
    }
  }
  const cluster = new WithUefi({ source: { kind: 'inline', volumes, boot: { firmware: 'uefi' } } });
  const targets = () => cluster.db.volumes?.map(({ poolMove }) => poolMove?.pool);
  cluster.must(cluster.ask());
  t.same(targets(), ['nvme', 'nvme']);
  cluster.must(cluster.apply({ type: 'volumeMoveCancel', uid: cluster.uid() }));
  t.same(targets(), [undefined, undefined]);
});
