import { playLan } from '@n3x/core/machine/network/test-lan';
import { SampleCluster } from '@n3x/core/machine/sample';
import t from 'tap';
import { vmBrief } from './views.ts';

t.test('the short form of a VM has the address from its router', async (t) => {
  const lab = new SampleCluster();
  playLan(lab);
  lab.create('plain');
  t.strictSame(
    [...lab.state.vms()].map((vm) => vmBrief(lab.state, vm).addresses),
    [['192.0.2.50'], undefined],
  );
});
