import * as fc from 'fast-check';
import t from 'tap';
import { FILL_RATE_MAX, headroomIn } from './headroom.ts';

const GIB = 2 ** 30;

t.test('a guest that writes at any rate is paused before its disk is full', async () => {
  const rates = fc.array(fc.double({ min: 0.01, max: 1, noNaN: true }), { minLength: 1 });
  const pauseMs = 100;
  fc.assert(
    fc.property(
      fc.integer({ min: 10, max: 4_000 }),
      fc.double({ min: 0.1, max: 1, noNaN: true }),
      rates,
      (gib, share, all) => {
        const room = { sizeBytes: gib * GIB, freeBytes: share * gib * GIB };
        for (let at = 0; ; at++) {
          const { mustPause, nextMs } = headroomIn([{ sizeBytes: GIB, freeBytes: GIB }, room].slice(at % 2), false);
          room.freeBytes -= (all[at % all.length] ?? 1) * FILL_RATE_MAX * (mustPause ? pauseMs : nextMs);
          if (mustPause) return !headroomIn([room], true).hasRunOut;
        }
      },
    ),
  );
});

t.test('a paused guest needs more room to continue than it needed to run', async (t) => {
  const room = { sizeBytes: 100 * GIB, freeBytes: 0.6 * GIB };
  t.same([headroomIn([room], false).mustPause, headroomIn([room], true).mustPause], [false, true]);
  t.equal(headroomIn([{ ...room, freeBytes: GIB }], true).mustPause, false);
  t.same(headroomIn([], true), { mustPause: false, hasRunOut: false, nextMs: 30_000 }, 'no disk can grow');
});
