import * as fc from 'fast-check';
import t from 'tap';
import type { Exec } from '../../../base/exec.ts';
import { differingRanges, type Extent, joinRanges, listExtents, parseExtent } from './extents.ts';

const line = (flags: string) => `   3:    36864..   40959: 172889247744..172889251839:   4096:      36864: ${flags}`;

t.test('only a certain place of a shared extent counts', async (t) => {
  t.same(parseExtent(line('last,shared,eof')), { offset: 36_864, length: 4096, sharedAt: 172_889_247_744 });
  t.equal(parseExtent(line('unwritten,shared')), 'zeros');
  for (const flags of [
    '',
    'last',
    'encoded,shared',
    'unknown_loc,delalloc,unwritten',
    'inline,shared',
    'shared,0x8000',
  ]) {
    t.same(parseExtent(line(flags)), { offset: 36_864, length: 4096, sharedAt: undefined }, flags);
  }
});

t.test('a list that may be incomplete is unknown', async (t) => {
  const printing =
    (stdout: string, code = 0): Exec =>
    async (_, { onOutput }) => {
      for (const byte of Buffer.from(stdout)) onOutput?.(Uint8Array.of(byte), 'stdout');
      return { code, signal: null, stdout, stderr: '', timedOut: false };
    };
  const whole = `${line('shared')}\nf: 1 extent found\n`;
  t.equal((await listExtents(printing(whole), 'f'))?.length, 1);
  t.equal(await listExtents(printing(whole, 1), 'f'), undefined, 'after an error');
  t.equal(await listExtents(printing(`${line('shared')}\n`), 'f'), undefined, 'without its end');
  t.equal(await listExtents(printing(`   2: another format\n${whole}`), 'f'), undefined, 'with a strange line');
  t.equal(await listExtents(printing(`${line('')}\n${whole}`), 'f'), undefined, 'out of order');
});

t.test('differences are those of a comparison block by block', async (t) => {
  const piece = fc.record({
    gap: fc.nat(3),
    length: fc.integer({ min: 1, max: 5 }),
    shift: fc.constantFrom(0, 1, null),
  });
  const list = fc.array(piece, { maxLength: 8 }).map((pieces) => {
    let end = 0;
    return pieces.map(({ gap, length, shift }): Extent => {
      end += gap + length;
      return { offset: end - length, length, sharedAt: shift === null ? undefined : end - length + shift };
    });
  });
  const placeOf = (extents: readonly Extent[], at: number) => {
    const found = extents.find(({ offset, length }) => offset <= at && at < offset + length);
    return found === undefined ? 'hole' : (found.sharedAt ?? Number.NaN) + at - found.offset;
  };
  await fc.assert(
    fc.property(list, list, fc.nat(70), (one, other, bytes) => {
      const ranges = joinRanges(differingRanges(one, other), bytes);
      const isNamed = (at: number) => ranges.some(({ offset, length }) => offset <= at && at < offset + length);
      const isRight = (at: number) => isNamed(at) === (at < bytes && placeOf(one, at) !== placeOf(other, at));
      return [...Array(80).keys()].every(isRight);
    }),
  );
  t.pass();
});
