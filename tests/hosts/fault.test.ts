/** Rounds are drawn from a seed, with all kinds of fault within some dozens. */
import { SeededRandom } from '@n3x/core/base/random';
import t from 'tap';
import { drawHostRound } from './fault.ts';

t.test('rounds of a seed', async (t) => {
  const draw = (seed: number) => {
    const random = new SeededRandom(seed);
    return Array.from({ length: 200 }, () => drawHostRound(random));
  };
  const rounds = draw(7);
  t.same(rounds, draw(7));
  t.equal(new Set(rounds.flatMap(({ faults }) => faults.map(({ fault }) => fault.kind))).size, 15);
  const reinstalled = rounds.map(({ faults }) => faults.filter(({ fault }) => fault.kind === 'reinstall').length);
  t.equal(Math.max(...reinstalled), 1, 'a cluster of three survives the loss of one data directory');
});
