import t from 'tap';
import { z } from 'zod';
import { markersOf, since } from '../model/since.ts';
import { markedValues, withoutParts } from './marked-values.ts';

const schema = z
  .strictObject({
    field: since(9, 'omit', z.int().optional()),
    count: since(9, 'refuse', z.int(), (count) => count > 8).max(16),
    modes: z.array(since(9, 'omit', z.enum(['old', 'new']), ['new'])),
    limits: z.partialRecord(since(9, 'refuse', z.enum(['old', 'new']), ['new']), z.int()),
    size: z.union([z.int(), since(9, 'refuse', z.literal('auto'))]),
    probe: z.discriminatedUnion('type', [
      z.strictObject({ type: z.literal('tcp'), port: z.int() }),
      z.strictObject({ type: z.literal('ping'), port: since(9, 'refuse', z.int().optional()) }),
      since(9, 'refuse', z.strictObject({ type: z.literal('agent') })),
    ]),
  })
  .partial();
const newer = (format: number, value: z.input<typeof schema>) =>
  markedValues(format, schema, schema.parse(value)).map(({ path }) => path.join('.'));

t.test('fields, values, keys and members of unions are new until their format', async (t) => {
  const value = schema.parse({
    field: 0,
    count: 9,
    modes: ['old', 'new'],
    limits: { new: 1 },
    size: 'auto',
    probe: { type: 'agent' },
  });
  t.strictSame(newer(8, value), ['field', 'count', 'modes.1', 'limits.new', 'size', 'probe']);
  t.strictSame(newer(9, value), []);
  t.strictSame(newer(8, { field: undefined, count: 8, modes: ['old'], limits: { old: 1 }, size: 1 }), []);
});

t.test('a field may be new in one member of a union and old in another', async (t) => {
  t.strictSame(newer(8, { probe: { type: 'ping', port: 1 } }), ['probe.port']);
  t.strictSame(newer(8, { probe: { type: 'tcp', port: 1 } }), []);
});

t.test('only the new fields and items are left out', async (t) => {
  const value = { field: 1, count: 2, modes: ['new', 'old', 'new'] };
  const paths = markedValues(8, schema, value).map(({ path }) => path);
  t.strictSame(withoutParts(value, paths), { count: 2, modes: ['old'] });
  t.equal(withoutParts(value, []), value);
});

t.test('a marker changes neither the schema that it was given nor the JSON schema', async (t) => {
  const plain = z.int().max(3).optional();
  t.strictSame(z.toJSONSchema(since(9, 'omit', plain)), z.toJSONSchema(plain));
  t.strictSame(markersOf(plain), []);
});
