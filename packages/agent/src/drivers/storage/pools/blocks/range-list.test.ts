import assert from 'node:assert/strict';
import * as fc from 'fast-check';
import t from 'tap';
import type { ByteRange } from '../pool-driver.ts';
import { coarsen, EffectList, subtract, unite } from './range-list.ts';

const ranges = fc.array(fc.record({ offset: fc.nat(300), length: fc.integer({ min: 1, max: 5 }) }), { size: 'medium' });
const total = (list: readonly ByteRange[]): number => list.reduce((sum, { length }) => sum + length, 0);

t.test('a coarse list has every byte, and as few others as its length allows', async (t) => {
  const property = fc.property(ranges.map(unite), fc.integer({ min: 1, max: 20 }), (exact, max) => {
    const coarse = coarsen(exact, max);
    assert.deepEqual(subtract(exact, coarse), []);
    assert.equal(coarse.length, Math.min(max, exact.length));
    const gaps = subtract(coarsen(exact, 1), exact).sort((one, other) => other.length - one.length);
    assert.equal(total(coarse) - total(exact), total(gaps.slice(max - 1)));
  });
  await t.resolves(fc.assert(property));
});

t.test('an effect with too many ranges misses no change, and calls no data a hole', async (t) => {
  const property = fc.property(ranges, ranges, (writes, frees) => {
    const list = new EffectList(6);
    for (const { offset, length } of writes) list.write(offset, length);
    for (const { offset, length } of frees) list.free(offset, length);
    const { written, freed } = list.effect();
    assert.ok(written.length <= 6 && freed.length <= 6);
    assert.deepEqual(subtract(unite(writes), written), []);
    assert.deepEqual(subtract(unite(frees), unite(written, freed)), []);
    assert.deepEqual(subtract(freed, unite(frees)), []);
  });
  await t.resolves(fc.assert(property));
});
