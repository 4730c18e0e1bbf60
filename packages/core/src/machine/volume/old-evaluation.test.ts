import t from 'tap';
import { DataCluster } from '../snapshot/test-cluster.ts';
import { volumesToCopy } from './volumes.ts';

t.test('a VM that was built without disks takes a newly attached volume along when it moves', async (t) => {
  const lab = new DataCluster();
  const uid = lab.uid();
  lab.stop();
  lab.run({ type: 'volumeDetach', uid });
  lab.create('web', { failover: 'stay' });
  lab.must(lab.assign('web', 1));
  lab.run({ type: 'vmSetPower', name: 'web', power: 'stopped' });
  const { assignment, generation: observedGeneration, status: before } = lab.state.vm('web') ?? lab.db;
  const evaluated = { vcpu: 1, memoryMib: 512, disks: 0 };
  const status = { ...before, phase: 'stopped', observedGeneration, evaluated } as const;
  const reports = [{ name: 'web', uid: 'uid-web', epoch: assignment?.epoch ?? 0, status }];
  const copied = () => volumesToCopy(lab.state.vm('web') ?? lab.db, 2).map((one) => one.uid);
  lab.run({ type: 'vmReport', hostId: 1, reports });
  lab.run({ type: 'volumeAttach', name: 'web', uid });
  t.same(copied(), [uid]);
  lab.run({ type: 'vmReport', hostId: 1, reports });
  t.same(copied(), [uid], 'also after a late report');
});
