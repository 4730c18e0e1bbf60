import * as fc from 'fast-check';
import t from 'tap';
import { z } from 'zod';
import { OBJECT_KINDS, SUBJECT_KINDS } from '../../model/object-kinds.ts';
import type { StoredVolume } from '../../model/volume/volume.ts';
import { isObjectOrList } from '../state/in-order.ts';
import { fateOf } from './fates.ts';
import { HOST_FIELD, ID_FIELD, INDEX_FIELD, indexesIn, Renumbering, USERS_FIELD } from './renumbering.ts';

function volume(created: number, writer: number): StoredVolume {
  const place = { hostId: 1, host: 'v3-0', since: created };
  const rest = { name: 'v3-0', sizeMib: 3, fsType: 'ext4', pool: 'default', formerVm: 'db', createdAtMs: 3 } as const;
  return { kind: 'volume', uid: `v${created}-0`, place, created: true, writer, modifiedIndex: 3, ...rest };
}

t.test('indexes, ids and hosts change, and names and amounts do not', async (t) => {
  const old = { ...volume(3, 8), former: { hostId: 2, host: 'gone', since: 3 } };
  const next = new Renumbering({ objects: [old] }, [40, 41, 45]).object(old, { from: 1, to: 2 });
  const place = { hostId: 2, host: 'v3-0', since: 41 };
  t.same(next, { ...old, uid: 'v41-0', writer: 45, place, former: { hostId: 1_000_000_002, host: 'gone', since: 41 } });
});

t.test('a stamp that is older than the last writer stays older, and one that was written stays written', async (t) => {
  const index = fc.integer({ min: 1, max: 50 });
  const property = fc.property(fc.array(fc.tuple(index, index), { minLength: 1 }), index, (pairs, stamp) => {
    const belongings = { objects: pairs.map(([created, writer]) => volume(created, writer)) };
    const reserved = indexesIn(belongings).map((_, at) => 20 + at);
    const { index } = new Renumbering(belongings, reserved);
    return (
      index(0) === 0 && index(stamp) > 0 && pairs.every(([, writer]) => stamp < writer === index(stamp) < index(writer))
    );
  });
  await t.resolves(fc.assert(property));
});

/** The names of the fields in a JSON schema that pass a test, without those that users write. */
function* fieldsIn(
  schema: unknown,
  passes: (schema: Readonly<Record<string, unknown>>) => boolean,
  field = '',
): Generator<string> {
  if (!isObjectOrList(schema) || USERS_FIELD.test(field)) return;
  if (passes(schema)) yield field;
  for (const [key, part] of Object.entries(schema)) {
    if (key !== 'properties' || !isObjectOrList(part)) yield* fieldsIn(part, passes, field);
    else for (const [name, property] of Object.entries(part)) yield* fieldsIn(property, passes, name);
  }
}

const BROUGHT = SUBJECT_KINDS.filter((kind) => typeof fateOf(kind).bring === 'function').map((kind) =>
  z.toJSONSchema(OBJECT_KINDS[kind].schema, { unrepresentable: 'any' }),
);

/** Numbers that mean the same in every cluster. */
const AMOUNT = /(?:Ms|Mib|[bB]ytes|Seconds|Percent|[gG]eneration|[rR]estarts)$/;
const OTHER_NUMBERS = new Set(
  `build by cid count current days digest disks done dropped excluded failures formerMtu freed from good guaranteed
  guestPort hardware hostPort hostPorts hosts hours id last maxUnavailable maximum memoryKib mibPerSecond modifiedIndex months mtu number ordinal pid
  position prefix ranked rebuilds released replicas requestHash restores retiring seconds span startedAgain switches
  total tries vcpu version vlan vsockCid weeks years`.split(/\s+/),
);

t.test('each number of an object is translated, or known to be neither a log index nor the id of a host', async (t) => {
  const numbers = new Set(fieldsIn(BROUGHT, ({ type }) => type === 'integer' || type === 'number'));
  const isKnown = (field: string) =>
    [INDEX_FIELD, HOST_FIELD, AMOUNT].some((one) => one.test(field)) || OTHER_NUMBERS.has(field);
  t.same(
    [...numbers].filter((field) => !isKnown(field)),
    [],
  );
});

t.test('each id of a volume, a snapshot or an image is translated', async (t) => {
  const ids = [...fieldsIn(BROUGHT, ({ pattern }) => /^\^[vsi]\\d/.test(String(pattern)))];
  t.ok(ids.includes('recreatedAs'));
  t.same(
    ids.filter((field) => !ID_FIELD.test(field)),
    [],
  );
});
