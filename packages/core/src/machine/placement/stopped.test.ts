import t from 'tap';
import { vmSpecSchema } from '../../model/vm/vm.ts';
import { explainPlacement } from '../../scheduler/explain.ts';
import { ImageCluster } from '../image/test-cluster.ts';
import { SampleCluster, sampleSpec } from '../sample.ts';
import { said } from '../snapshot/test-cluster.ts';

t.test('a stopped VM can be placed only to get volumes from images', async (t) => {
  const lab = new ImageCluster();
  lab.add('base');
  lab.settle();
  const place = (name: string, origin: object) => {
    const volumes = [{ name: 'root', sizeMib: 100, fsType: 'none', ...origin }];
    const spec = vmSpecSchema.parse({ source: { kind: 'inline', boot: { firmware: 'bios' }, volumes } });
    lab.apply({ type: 'vmCreate', name, uid: name, spec, power: 'stopped' });
    return lab.apply({ type: 'vmPlace', name, host: 'n2' });
  };
  t.match(place('empty', {}), { error: { message: /is stopped/ } });
  t.match(place('db', { image: 'base' }), { ok: true });
  t.match(lab.db, { power: 'stopped', volumes: [{ place: { host: 'n2' } }] });
  t.match(lab.apply({ type: 'vmPlace', name: 'db', host: 'n3' }), { error: { message: /has a host/ } });
});

t.test('a VM that does not fit learns how much stopped VMs hold', async (t) => {
  const lab = new SampleCluster();
  lab.create('old', { vcpu: 6, memoryMib: 12_288 });
  lab.create('small');
  lab.create('new', { vcpu: 4, memoryMib: 8192 });
  const { index: epoch } = lab.assign('old');
  lab.assign('small');
  const explained = () => {
    const vm = lab.state.vm('new');
    return vm && explainPlacement(lab.state, vm).summary;
  };
  t.notMatch(explained(), 'stopped');
  lab.apply({ type: 'vmSetPower', name: 'old', power: 'stopped' });
  t.match(explained(), 'of 8 (stopped VMs hold 6) and has 3.5G of memory free of 16G (stopped VMs hold 12G)');
  t.match(explained(), /free 3 vcpu on n1.*reserve-stopped=off or vm update --no-reserve$/);
  t.match(said(lab.assign('new')), 'stopped VMs hold 6');
  const grow = (name: string) =>
    said(lab.apply({ type: 'vmUpdate', name, spec: sampleSpec({ memoryMib: 16_384 }), rebuild: false }));
  t.match(grow('small'), '(stopped VMs hold 12G). To fit, free 12G of memory on n1');
  t.notMatch(grow('old'), 'stopped', 'its own share does not count');
  lab.apply({ type: 'vmDelete', name: 'old' });
  lab.apply({ type: 'vmRemoved', name: 'old', uid: 'uid-old', hostId: 1, epoch });
  t.equal(explained(), 'will be placed on n1');
});
