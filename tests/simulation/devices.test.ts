/** Devices in simulated clusters. `docs/internals/simulation.md` says how to run more seeds. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('no device is used twice, while VMs change, move, freeze and fail over', async (t) => {
  holds(
    t,
    'devices',
    ['default', 'hostile', 'elections', 'leases', 'calm'],
    { deviceStarts: 15, devicesHandedOn: 3, devicesFrozen: 1 },
    40_000,
  );
});
