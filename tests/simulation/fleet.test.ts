/** Each fault of a fleet, with just enough hosts for a crowd. The nightly suite has 1,000. */
import { FLEET_FAULTS } from '@n3x/sim/fleet/faults';
import { tryFleet } from '@n3x/sim/fleet/trial';
import t from 'tap';

const HOSTS = 75;
const seed = Number(process.env['N3X_SEED'] ?? 1);

t.setTimeout(20 * 60_000);

for (const [name, fault] of Object.entries(FLEET_FAULTS)) {
  t.test(fault.summary, { timeout: 300_000 }, async (t) => {
    const { violation, entries } = tryFleet(fault, { hosts: HOSTS, seed });
    t.equal(violation, undefined, `n3x-sim fleet --fault ${name} --hosts ${HOSTS} --seed ${seed}`);
    t.ok(entries > 0, 'the cluster has noticed the fault');
  });
}
