import t from 'tap';
import { playLan } from '../machine/network/test-lan.ts';
import { SampleCluster } from '../machine/sample.ts';
import { exportGaps } from './described.ts';

t.test('an export names the VMs that would lose their leases, if it covers them', async (t) => {
  const lab = new SampleCluster();
  playLan(lab);
  lab.create('web');
  const notes = (sees: boolean) => exportGaps(lab.state, () => sees);
  t.match(notes(true), { length: 1, 0: 'cluster, ha would get new MACs' });
  t.same(notes(false), []);
});
