/** A hundred live migrations over one login, and each fault in each phase on each side. */
import t from 'tap';
import { FAULTS, PHASES, SIDES, strike } from '../hosts/live/faults.ts';
import { startScene } from '../hosts/live/scene.ts';

t.setTimeout(3 * 3_600_000);
const scene = await startScene(t);
let login = await scene.login('db');

await t.test('100 moves keep one login, and lose no write', async (t) => {
  for (let moves = 0; moves < 100; moves += 1) {
    const line = await scene.ctl(`vm migrate db --live --to ${await scene.next('db')} --wait`);
    t.same([await login.goesOn(), await login.lost()], [true, 0], line.trim());
  }
});

for (const one of PHASES.flatMap((phase) =>
  FAULTS.flatMap((fault) => SIDES.map((side) => [phase, fault, side] as const)),
)) {
  await t.test(one.join(', '), async (t) => {
    login = await strike(t, scene, login, one);
  });
}
