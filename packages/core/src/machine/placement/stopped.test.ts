import t from 'tap';
import { vmSpecSchema } from '../../model/vm.ts';
import { ImageCluster } from '../image/test-cluster.ts';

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
