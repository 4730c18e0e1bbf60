import t from 'tap';
import { COMMAND_FORMATS } from '../command.ts';
import { SampleCluster } from '../sample.ts';

t.test('VMs with one name in two projects have machine ids of their own', async (t) => {
  const lab = new SampleCluster();
  t.equal(lab.state.cluster?.commandFormat, COMMAND_FORMATS[1]);
  lab.apply({ type: 'projectCreate', name: 'shop', quotas: {} });
  lab.create('web');
  lab.create('shop.web');
  const idOf = (name: string) => lab.state.vm(name)?.allocation.machineId;
  t.match(idOf('web'), /^[0-9a-f-]{36}$/);
  t.match(idOf('shop.web'), /^[0-9a-f-]{36}$/);
  t.not(idOf('web'), idOf('shop.web'));
  const before = idOf('web');
  const spec = lab.state.vm('web')?.spec;
  if (spec === undefined) throw new Error('web is there');
  t.match(lab.apply({ type: 'vmUpdate', name: 'web', spec: { ...spec, vcpu: 3 }, rebuild: false }), { ok: true });
  t.equal(idOf('web'), before, 'an update keeps it');
});
