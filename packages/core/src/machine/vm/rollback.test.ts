import t from 'tap';
import { driverVm } from '../../host/vm/want.ts';
import { buildGeneration } from '../../model/vm/vm.ts';
import { DataCluster, said } from '../snapshot/test-cluster.ts';
import { volumeSpecs } from '../volume/volumes.ts';

const MORE = { name: 'more', sizeMib: 10, fsType: 'ext4' } as const;

/** The host reports that the wanted build is ready, with this runner and a source of the same name. */
function prove(lab: DataCluster, runner: string): void {
  const { name, uid, assignment, status: before } = lab.db;
  const generation = buildGeneration(lab.db);
  const built = { runner, generation, rebuilds: 0, pins: [{ role: 'nixpkgs', ref: `path:${runner}` } as const] };
  const status = { ...before, phase: 'running', built, currentRunner: runner, bootedRunner: runner } as const;
  const gate = { generation, outcome: 'ready', message: '' } as const;
  lab.run({ type: 'vmReport', hostId: 1, reports: [{ name, uid, epoch: assignment?.epoch ?? 0, status, gate }] });
}

t.test('a rollback keeps a later volume, and builds another runner from the earlier sources', async (t) => {
  const lab = new DataCluster();
  const wanted = () => {
    const { restore, made, pins } = driverVm(lab.db, 1);
    return [restore?.runner, made?.runner, pins?.[0]?.ref];
  };
  const update = (vcpu: number) =>
    lab.run({ type: 'vmUpdate', name: 'db', spec: { ...lab.db.spec, vcpu }, rebuild: false });
  prove(lab, '/first');
  update(2);
  prove(lab, '/second');
  lab.stop();
  lab.run({ type: 'volumeCreate', name: 'db', volume: MORE });
  t.match(said(lab.apply({ type: 'vmRollback', name: 'db', to: 2 })), /volume attach\|detach\|create/);
  lab.run({ type: 'vmRollback', name: 'db' });
  t.strictSame([lab.db.spec.vcpu, volumeSpecs(lab.db.spec).at(-1)], [1, MORE]);
  t.strictSame(wanted(), [undefined, undefined, 'path:/first']);

  const unbuilt = lab.db.generation;
  update(3);
  lab.run({ type: 'vmRollback', name: 'db', to: unbuilt });
  t.strictSame(wanted(), [undefined, undefined, 'path:/first'], 'also by way of a rollback that no host has built');

  prove(lab, '/third');
  update(4);
  lab.run({ type: 'vmRollback', name: 'db' });
  t.strictSame(wanted(), ['/third', '/third', 'path:/third'], 'a runner with that volume comes back as it is');
});
