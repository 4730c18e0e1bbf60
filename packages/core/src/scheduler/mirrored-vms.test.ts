/** Why a mirrored VM cannot move. */
import t from 'tap';
import { MirrorLab, there } from '../machine/mirror/test-cluster.ts';
import { relocate } from './relocation.ts';

function whyStuck(lab: MirrorLab): string {
  const found = relocate(lab.state, there(lab.state.vm('db')), 'drain');
  return found.type === 'stuck' ? found.message : found.type;
}

t.test('a peer that is behind is named as the cause, and nobody is told to give up data', async (t) => {
  const lab = new MirrorLab();
  lab.running();
  lab.apply({ type: 'mirrorBehind', hostId: 1, name: lab.mirror().name, ask: 'first' });
  const causes = 'n2 has an outdated image of its mirrored volume data; n3 is not the peer of its mirrored volume data';
  t.equal(whyStuck(lab), `fits nowhere else: ${causes}. To make it fit: let n2 catch up with n1`);
});

t.test('so is a host without the pool', async (t) => {
  const lab = new MirrorLab([1000, 0, 0], 'rbd');
  lab.running();
  t.match(whyStuck(lab), /n2 lacks the pool of its mirrored volume data; .*: give n2 that pool$/);
});
