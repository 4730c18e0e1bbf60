import { playLan } from '@n3x/core/machine/network/test-lan';
import { SampleCluster } from '@n3x/core/machine/sample';
import t from 'tap';
import { hostView, vmBrief } from './views.ts';

t.test('the short form of a VM has the address from its router', async (t) => {
  const lab = new SampleCluster();
  playLan(lab);
  lab.create('plain');
  t.strictSame(
    [...lab.state.vms()].map((vm) => vmBrief(lab.state, vm).addresses),
    [['192.0.2.50'], undefined],
  );
});

t.test('an overloaded host has a trouble that released clients know', async (t) => {
  const { state } = new SampleCluster();
  const views = [...state.hosts()].map((host) => hostView(state, { ...host, trouble: 'load' }, 1));
  t.has(views, [{ trouble: 'link', overloaded: true }]);
});
