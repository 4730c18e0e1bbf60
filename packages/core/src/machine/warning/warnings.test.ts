import t from 'tap';
import { MirrorLab } from '../mirror/test-cluster.ts';
import { warningsOf } from './warnings.ts';

t.test('a mirror is degraded while its peer is behind', async (t) => {
  const lab = new MirrorLab();
  const degraded = () => warningsOf(lab.state, 0).filter(({ code }) => code === 'MirrorDegraded');
  lab.running();
  t.same(degraded(), []);
  lab.apply({ type: 'mirrorBehind', hostId: 1, name: lab.mirror().name, ask: 'first' });
  t.match(degraded(), [{ name: 'db', message: 'the second image of volume data on n2 is out of date' }]);
});
