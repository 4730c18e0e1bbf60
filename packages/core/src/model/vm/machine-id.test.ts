import t from 'tap';
import { machineIdOf } from './machine-id.ts';

t.test('every uid has an id of its own, in the form of a UUID', async (t) => {
  const uids = Array.from({ length: 20_000 }, (_, at) => `4f338a79-b9cb-4141-a624-cb97d83421c7.${at}`);
  const ids = uids.map(machineIdOf);
  t.equal(new Set(ids).size, ids.length);
  t.equal(new Set(ids.map((id) => id.slice(0, 8))).size > 19_990, true, 'also in the part that becomes the host id');
  t.ok(ids.every((id) => /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/.test(id)));
  t.equal(machineIdOf('uid-1'), machineIdOf('uid-1'));
});
