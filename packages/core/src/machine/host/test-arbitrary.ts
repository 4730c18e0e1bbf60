/** Random reports of witnesses, for property tests. Their times may be in any order, as after a jump of a clock. */
import * as fc from 'fast-check';
import type { Sighting } from '../../model/host/witness.ts';
import type { Command } from '../command.ts';
import { SAMPLE_START_MS } from '../sample.ts';
import type { ClusterState } from '../state/state.ts';

/** Reports of these hosts about these VMs. Some repeat or skip sightings. */
export function arbitraryWitnessed(
  hostId: fc.Arbitrary<number>,
  name: fc.Arbitrary<string>,
  uid: fc.Arbitrary<string>,
) {
  const time = fc.oneof(fc.constant(0), fc.integer({ min: SAMPLE_START_MS - 20_000, max: SAMPLE_START_MS + 20_000 }));
  const span = { fromMs: time, untilMs: time };
  const few = { maxLength: 3 };
  const outage = fc.record({
    type: fc.constant('outage' as const),
    ...span,
    term: fc.nat(1),
    isSinceStart: fc.boolean(),
    isPlanned: fc.boolean(),
    lostIds: fc.array(hostId, few),
    absences: fc.array(fc.record({ hostId, ...span }, { requiredKeys: ['hostId', 'fromMs'] }), few),
  });
  const sighting = fc.oneof<fc.Arbitrary<Sighting>[]>(
    outage,
    outage.map((one) => ({ ...one, hasLongLeases: true })),
    fc.record({ type: fc.constant('freeze' as const), ...span, name, uid, isThawed: fc.boolean() }),
    fc.record({
      type: fc.constant('boot' as const),
      ...span,
      machineBootId: fc.constantFrom('m1', 'm2'),
      freezes: fc.array(fc.record({ name, fromMs: time }), few),
    }),
  );
  return fc
    .record({
      hostId,
      bootId: fc.constantFrom('b1', 'b2'),
      offset: fc.constantFrom(0, 0, -1, 1),
      sightings: fc.array(sighting, { minLength: 1, maxLength: 4 }),
    })
    .map(({ bootId, offset, ...report }) => (state: ClusterState): Command => {
      const count = Math.max(0, (state.host(report.hostId)?.witnessed?.count ?? 0) + offset);
      return { type: 'hostWitnessed', ...report, after: { bootId, count } };
    });
}
