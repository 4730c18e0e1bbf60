import t from 'tap';
import { vmSpecSchema } from '../../model/vm/vm.ts';
import { JudgedCluster } from '../test-judged.ts';

t.test('a probe by the agent needs a guest that has one', async (t) => {
  const cluster = new JudgedCluster();
  const probed = (source: object) =>
    vmSpecSchema.parse({ source: { kind: 'inline', ...source }, health: { probe: { type: 'agent' } } });
  const create = (name: string, source: object) =>
    cluster.apply({ type: 'vmCreate', name, uid: name, spec: probed(source), power: 'running' });
  const update = (source: object) =>
    cluster.apply({ type: 'vmUpdate', name: 'old', spec: probed(source), rebuild: false });
  const refused = { ok: false, error: { code: 'N3X_REFUSED', message: /add --hardware 2/ } };
  t.match(create('bare', { hardware: 1 }), refused);
  t.ok(create('new', {}).ok);
  t.ok(create('mounting', { hardware: 1, volumes: [{ name: 'data', sizeMib: 64, mountPoint: '/data' }] }).ok);
  cluster.create('old', { source: { kind: 'inline', hardware: 1 } });
  t.match(update({}), refused);
  t.ok(update({ hardware: 2 }).ok);
});
