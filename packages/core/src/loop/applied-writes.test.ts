import t from 'tap';
import { requestKey } from '../machine/state/record.ts';
import type { RecordObject } from '../machine/state/record-codec.ts';
import { encodeValue } from '../machine/state/record-codec.ts';
import { APPLIED_RECORDS, APPLIED_WAIT_MS, AppliedWrites } from './applied-writes.ts';

function request(index: number): RecordObject {
  return { kind: 'request', requestId: `r${index}`, result: { ok: true, index, changed: true } };
}

t.test('a record that changes often is written once, as it is last', async (t) => {
  const writes = new AppliedWrites((_key, object) => encodeValue(object));
  for (let index = 1; index <= 5; index++) writes.add([['vm/a', request(index)]], 100);
  writes.add([['vm/b', request(2)]], 100);
  writes.add([['vm/b', null]], 100);
  t.same(writes.take(), [
    ['vm/a', encodeValue(request(5))],
    ['vm/b', null],
  ]);
  t.same(writes.take(), []);
});

t.test('results are added and dropped in their order', async (t) => {
  const writes = new AppliedWrites((_key, object) => encodeValue(object));
  const changes = [2, 3, 4].flatMap((index) => [
    [requestKey(index), request(index)] as const,
    [requestKey(index - 1), null] as const,
  ]);
  writes.add(changes, 100);
  t.same(
    writes.take(),
    changes.map(([key, object]) => [key, object && encodeValue(object)]),
  );
});

t.test('they are due once the oldest has waited', async (t) => {
  const writes = new AppliedWrites((_key, object) => encodeValue(object));
  t.notOk(writes.any || writes.due(1e9));
  writes.add([], 100);
  t.ok(writes.any, 'an entry without changes moves the index all the same');
  writes.add([[requestKey(1), request(1)]], 900);
  t.notOk(writes.due(100 + APPLIED_WAIT_MS.usual - 1));
  t.ok(writes.due(100 + APPLIED_WAIT_MS.usual));
  t.notOk(writes.due(100 + APPLIED_WAIT_MS.underLoad - 1, true));
  t.ok(writes.due(100 + APPLIED_WAIT_MS.underLoad, true));
});

t.test('they are due when they are many, also under load', async (t) => {
  const writes = new AppliedWrites((_key, object) => encodeValue(object));
  for (const [most, keyOf] of [
    [APPLIED_RECORDS.objects, (index: number) => `vm/${index}`],
    [APPLIED_RECORDS.results, requestKey],
  ] as const) {
    for (let index = 1; index < most; index++) writes.add([[keyOf(index), request(index)]], 2_000);
    t.notOk(writes.due(2_000, true));
    writes.add([[keyOf(most), request(most)]], 2_000);
    t.ok(writes.due(2_000, true));
    writes.clear();
    t.notOk(writes.any || writes.due(1e9));
  }
});
