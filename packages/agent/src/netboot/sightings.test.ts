import { sampleMachine } from '@n3x/core/machine/netboot/sample';
import t from 'tap';
import { MachineSightings, PER_ADDRESS_MAX, UNACCEPTED_MAX } from './sightings.ts';

t.test('a flood of keys pushes out nobody, and is forgotten', async (t) => {
  const sightings = new MachineSightings((peerId) => peerId === 'accepted');
  const add = (peerId: string, address: string, atMs = 0) =>
    sightings.add({ ...sampleMachine([]), code: '', server: '', peerId, address }, atMs);
  add('first', 'a');
  for (let at = 0; at < 1_000; at += 1) add(`one${at}`, 'b');
  t.equal(sightings.list(0).length, 1 + PER_ADDRESS_MAX);
  for (let at = 0; at < 1_000; at += 1) add(`many${at}`, String(at));
  t.equal(sightings.list(0).length, UNACCEPTED_MAX);
  for (const peerId of ['first', 'accepted']) add(peerId, 'a', 30_000);
  t.same(
    sightings.list(61_000).map(({ peerId }) => peerId),
    ['first', 'accepted'],
  );
});
