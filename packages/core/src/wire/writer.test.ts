import fc from 'fast-check';
import { Packr } from 'msgpackr';
import t from 'tap';
import { encodePayload, type Field } from './writer.ts';

const EDGES = [0, 15, 16, 31, 32, 127, 128, 255, 256, 65_535, 65_536];
const size = fc.constantFrom(...EDGES);
const { field } = fc.letrec<{ field: Field }>((tie) => ({
  field: fc.oneof(
    fc.oneof(size, fc.maxSafeNat(), fc.nat(), fc.constantFrom(2 ** 32 - 1, 2 ** 32)),
    fc.boolean(),
    fc.oneof(
      fc.string({ unit: 'binary', maxLength: 40, size: 'max' }),
      size.map((length) => 'a'.repeat(length)),
    ),
    fc.oneof(
      fc.uint8Array(),
      size.map((length) => new Uint8Array(length).fill(7)),
    ),
    size.map((length) => new Array<number>(length).fill(1)),
    fc.array(tie('field'), { maxLength: 4 }),
  ),
}));

t.test("payloads have msgpackr's bytes, and keep them while others are written", async (t) => {
  const library = new Packr({ useRecords: false, moreTypes: false });
  const property = fc.property(fc.array(field), (values) =>
    values
      .map((value) => ({ value, bytes: encodePayload(value) }))
      .every(({ value, bytes }) => library.pack(value).equals(bytes)),
  );
  t.doesNotThrow(() => fc.assert(property));
});
