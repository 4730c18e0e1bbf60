/** A rollout, a burst of changes, and the loss of a rack or of the servers' link, with the loops of 1,000 hosts. */

import { once } from 'node:events';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import { sampleRolloutSpec } from '@n3x/core/machine/sample-rollout';
import { LoopFleet } from './loop-fleet.ts';

const HOSTS = 1_000;
const RACK = 300;
const BURST = 250;

const TRIALS = {
  rack(fleet: LoopFleet) {
    const lost = Array.from({ length: RACK }, (_, at) => HOSTS - at);
    for (const id of lost) fleet.loops.delete(id);
    const seconds = fleet.until(120, () =>
      [...fleet.state.vms()].every(({ assignment }) => fleet.loops.has(assignment?.hostId ?? 0)),
    );
    return { seconds, unreachable: fleet.state.hostIds('unreachable').size };
  },
  uplink(fleet: LoopFleet) {
    for (const id of fleet.leases.keys()) {
      fleet.cutOff.add(id);
      fleet.time.after(20_000 + ((id * 37) % HOSTS) * 30, () => fleet.cutOff.delete(id));
    }
    const isLeased = (endMs: number) => endMs > fleet.time.nowMs;
    const seconds = fleet.until(90, () => fleet.cutOff.size === 0 && [...fleet.leases.values()].every(isLeased));
    const moved = [...fleet.state.vms()].filter(({ name, assignment }) => name !== `vm${assignment?.hostId}`).length;
    return { seconds, moved, frozen: fleet.lapses.splice(0).length };
  },
  burst(fleet: LoopFleet) {
    const names = Array.from({ length: BURST }, (_, at) => `vm${at + 4}`);
    for (const name of names) fleet.command({ type: 'annotate', kind: 'vm', name, set: { note: 'n'.repeat(4_000) } });
    return { seconds: fleet.until(60, () => names.every((name) => fleet.state.vm(name)?.annotations !== undefined)) };
  },
  rollout(fleet: LoopFleet) {
    fleet.command({
      type: 'rolloutCreate',
      name: 'all',
      plan: false,
      spec: sampleRolloutSpec({ canary: 1, maxUnavailable: 100 }),
    });
    const rollout = () => fleet.state.table('rollout').get('all');
    const seconds = fleet.until(900, () => rollout()?.state !== 'running');
    return { seconds, message: rollout()?.message };
  },
};

if (isMainThread) {
  const { default: t } = await import('tap');
  t.setTimeout(3_600_000);
  const expected = {
    uplink: { moved: 0, frozen: HOSTS - 3 },
    burst: {},
    rack: { unreachable: RACK },
    rollout: { message: `${HOSTS} updated` },
  };
  for (const [trial, facts] of Object.entries(expected)) {
    t.test(`${trial}: no other lease ends`, async (t) => {
      // Only a thread can get a larger heap without a flag.
      const thread = new Worker(import.meta.filename, {
        workerData: trial,
        resourceLimits: { maxOldGenerationSizeMb: 12_000 },
      });
      const [{ seconds, ...found }] = await once(thread, 'message');
      t.same(found, { ...facts, lapses: [] }, `after ${seconds} virtual s`);
    });
  }
} else {
  const fleet = new LoopFleet(HOSTS);
  // By then, the agents have moved from the leader to the other two servers.
  fleet.until(150, () => fleet.leases.size === HOSTS - 3 && fleet.time.nowMs > 110_000);
  const facts = TRIALS[workerData as keyof typeof TRIALS](fleet);
  const { nowMs } = fleet.time;
  fleet.until(30, () => [...fleet.leases].every(([id, endMs]) => endMs > nowMs + 10_000 || !fleet.loops.has(id)));
  parentPort?.postMessage({ ...facts, lapses: fleet.lapses });
}
