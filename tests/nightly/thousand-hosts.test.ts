/** Each fault of a fleet, the loss of the servers' link and a rollout, with the loops of 1,000 hosts or of `N3X_HOSTS`. */

import { once } from 'node:events';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import { sampleRolloutSpec } from '@n3x/core/machine/sample-rollout';
import { FLEET_FAULTS, type FleetFault } from '@n3x/sim/fleet/faults';
import { tryFleet } from '@n3x/sim/fleet/trial';

const HOSTS = Number(process.env['N3X_HOSTS'] ?? 1_000);

/** What a trial has found besides its leases. */
const facts: Record<string, unknown> = {};

const FAULTS: Readonly<Record<string, FleetFault>> = {
  ...FLEET_FAULTS,
  uplink: {
    summary: 'all agents lose the servers, and come back within 50 s',
    inflict(fleet) {
      const { agents, network, time } = fleet;
      for (const { id } of agents) {
        network.cutOff.add(id);
        time.after(20_000 + fleet.random.below(30_000), () => network.cutOff.delete(id));
      }
      fleet.run(50_000);
      time.after(80_000, () => {
        facts['moved'] = [...fleet.state.vms()].filter(
          ({ name, assignment }) => name !== `vm${assignment?.hostId}`,
        ).length;
      });
      return agents;
    },
  },
  rollout: {
    summary: 'a rollout updates all hosts, a tenth of them at a time',
    inflict(fleet) {
      const spec = sampleRolloutSpec({ canary: 1, maxUnavailable: Math.round(HOSTS / 10) });
      fleet.command({ type: 'rolloutCreate', name: 'all', plan: false, spec });
      const rollout = () => fleet.state.table('rollout').get('all');
      for (let second = 0; second < 900 && (rollout()?.state ?? 'running') === 'running'; second++) fleet.run(1_000);
      facts['message'] = rollout()?.message;
      return [];
    },
  },
};
const EXPECTED: Readonly<Record<string, object>> = { uplink: { moved: 0 }, rollout: { message: `${HOSTS} updated` } };

if (isMainThread) {
  const { default: t } = await import('tap');
  t.setTimeout(3 * 3_600_000);
  for (const [name, { summary }] of Object.entries(FAULTS)) {
    t.test(summary, { timeout: 3_600_000 }, async (t) => {
      // Only a thread can get a larger heap without a flag.
      const thread = new Worker(import.meta.filename, {
        workerData: name,
        resourceLimits: { maxOldGenerationSizeMb: 12_000 },
      });
      const [{ violation, found, ...costs }] = await once(thread, 'message');
      t.same({ violation, ...found }, { violation: undefined, ...EXPECTED[name] }, JSON.stringify(costs));
    });
  }
} else {
  const result = tryFleet(FAULTS[workerData] as FleetFault, { hosts: HOSTS, seed: 1 });
  parentPort?.postMessage({ ...result, found: facts });
}
