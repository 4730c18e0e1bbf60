/**
 * In the last release's format, this build accepts the commands that the release did. Otherwise one host would apply an
 * entry that another skips. `docs/internals/decisions/command-format.md` says how to mark what is new.
 */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { COMMAND_FORMATS, commandSchema, proposalSchema } from '@n3x/core/machine/command';
import { COMMAND_SINCE } from '@n3x/core/machine/command-since';
import { since } from '@n3x/core/model/since';
import t from 'tap';
import { z } from 'zod';
import { outlineOf, type ReleasedSchemas, storedOutline } from './outline.ts';
import { unmarkedChanges } from './unmarked.ts';

const stored = globSync('*/schemas.json.gz', { cwd: import.meta.dirname }).map(
  (path): ReleasedSchemas => JSON.parse(gunzipSync(readFileSync(join(import.meta.dirname, path))).toString()),
);
const released = stored.find(({ format }) => format === COMMAND_FORMATS[0]);
if (released === undefined) throw new Error(`format ${COMMAND_FORMATS[0]} has no schemas`);
const today = outlineOf(commandSchema);
for (const [type, format] of COMMAND_SINCE) {
  today.get(`<${type}>`)?.markers.push({ since: format, before: 'refuse', only: undefined });
}

t.test('all that the last release lacks says `since`', async (t) => {
  t.strictSame(unmarkedChanges(released.commands, today), []);
});

for (const { format, commands, envelope } of stored.filter((one) => one.format === COMMAND_FORMATS[1])) {
  t.test(`format ${format} is frozen, so a change needs the next one: see CONTRIBUTING.md`, async (t) => {
    const outlines = [commandSchema, proposalSchema.omit({ command: true })].map(storedOutline);
    t.strictSame(JSON.parse(JSON.stringify(outlines)), [commands, envelope]);
  });
}

t.test('a new command without `since` is named, and so is an old one with it', async (t) => {
  const unmarked = outlineOf(commandSchema);
  unmarked.get('<vmCreate>')?.markers.push({ since: COMMAND_FORMATS[1], before: 'refuse', only: undefined });
  const expected = [...COMMAND_SINCE.keys()].map((type) => `<${type}> is new without \`since\``);
  t.strictSame(
    unmarkedChanges(released.commands, unmarked).sort(),
    [...expected, '<vmCreate> is older than its `since` says'].sort(),
  );
});

// No marker is read there. A new field needs its own rule in `decodeProposal`.
t.test('the envelope of a command is that of the last release, in its format', async (t) => {
  t.strictSame(storedOutline(proposalSchema.omit({ command: true })), released.envelope);
});

const tcp = z.strictObject({ type: z.literal('tcp') });
const agent = z.strictObject({ type: z.literal('agent'), port: z.int() });
const sample = z.strictObject({
  mode: z.enum(['a', 'b']),
  probe: z.discriminatedUnion('type', [tcp]),
  names: z.array(z.string().regex(/a/)).max(4),
  count: z.int().min(1).default(1),
});
const changes = (shape: z.ZodRawShape) => unmarkedChanges(storedOutline(sample), outlineOf(sample.extend(shape)));

t.test('a change without its marker is named', async (t) => {
  const cases: [z.ZodRawShape, string][] = [
    [{ mtu: z.int().optional() }, '.mtu is new without `since`'],
    [{ mtu: since(9, 'refuse', z.int().default(1)) }, '.mtu is new, so it must be optional and have no default'],
    [{ mode: since(9, 'refuse', z.enum(['a', 'b', 'c', 'd']), ['c']) }, '.mode takes the value d without `since`'],
    [{ mode: since(9, 'omit', z.enum(['a', 'b', 'c']), ['c']) }, '.mode cannot be omitted'],
    [{ mode: since(9, 'refuse', sample.shape.mode) }, '.mode is older than its `since` says'],
    [{ mode: z.enum(['a']) }, '.mode no longer takes the value b'],
    [{ mode: sample.shape.mode.optional() }, '.mode has become optional'],
    [{ mode: sample.shape.mode.nullable() }, '.mode takes null without `since`'],
    [{ mode: z.union([sample.shape.mode, z.int()]) }, '.mode<1> is new without `since`'],
    [{ probe: z.discriminatedUnion('type', [tcp, agent]) }, '.probe<agent> is new without `since`'],
    [{ probe: z.discriminatedUnion('type', [since(9, 'refuse', agent)]) }, '.probe<tcp> is gone'],
    [{ names: z.array(z.string().regex(/a/)).max(5) }, '.names takes more than 4 without `since`'],
    [{ names: z.array(z.string().regex(/a|b/)).max(4) }, '.names[] has another type or pattern without `since`'],
    [{ count: z.int().min(0).default(1) }, '.count takes less than 1 without `since`'],
    [{ count: z.number().min(1).default(1) }, '.count has another type or pattern without `since`'],
    [{ count: z.int().min(1).default(2) }, '.count has another default'],
  ];
  for (const [shape, line] of cases) t.strictSame(changes(shape), [line], line);
});

t.test('a change with its marker passes', async (t) => {
  const marked = {
    mtu: since(9, 'omit', z.int().optional()),
    mode: since(9, 'refuse', z.enum(['a', 'b', 'c']), ['c']),
    probe: z.discriminatedUnion('type', [tcp, since(9, 'refuse', agent)]),
    count: since(9, 'refuse', z.int().min(0), (count) => count === 0).default(1),
  };
  t.strictSame(changes(marked), []);
});
