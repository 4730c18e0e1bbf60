import t from 'tap';
import { DataCluster } from '../../machine/snapshot/test-cluster.ts';
import { withLateVolumes } from './late-volumes.ts';

/** The step for a running guest of cloud-hypervisor with a new volume, after this attempt to plug it in. */
function stepAfter(attempt: object | undefined) {
  const lab = new DataCluster({ source: { kind: 'inline', hypervisor: 'cloud-hypervisor' } });
  const { name, uid, assignment, generation: observedGeneration } = lab.db;
  const status = { ...lab.db.status, phase: 'running', pid: 7, bootedRunner: '/old', observedGeneration } as const;
  lab.run({ type: 'vmReport', hostId: 1, reports: [{ name, uid, epoch: assignment?.epoch ?? 0, status }] });
  lab.run({ type: 'volumeCreate', name, volume: { name: 'extra', sizeMib: 8, fsType: 'ext4' } });
  const turn = { state: lab.state, hostId: 1, backoff: { attempt: () => attempt }, nowMs: 9 };
  const running = { seen: { phase: 'running', reason: '', message: '' } } as const;
  const found = { process: {}, bootedRunner: '/old' };
  const { seen, action } = withLateVolumes(turn as never, lab.db, found as never, running);
  return [seen.reason, seen.message, action?.type];
}

t.test('a disk that cloud-hypervisor can take only at its next start is not tried again', async (t) => {
  const failed = (reason: string) => ({ notBeforeMs: 0, failure: { reason, message: 'why' } });
  t.same(stepAfter(undefined), ['AddingVolume', 'gives the guest its new disk', 'plug']);
  t.same(stepAfter({}), ['RestartNeeded', 'mounts its volume extra at its next start', undefined]);
  t.same(stepAfter(failed('RestartNeeded')), ['RestartNeeded', 'why', undefined]);
  t.same(stepAfter(failed('HostError')), ['VolumeNotAdded', 'why', 'plug']);
});
