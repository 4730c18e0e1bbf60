/** Leases in the simulator: nothing runs twice while clocks are as right as they are said to be, and what happens when they are not. */
import { chooseMutants } from '@n3x/sim/commands/mutants';
import { parseSchedule } from '@n3x/sim/faults/fault';
import { PROFILES } from '@n3x/sim/profiles/profile';
import { simulate } from '@n3x/sim/simulator';
import { WORKLOADS } from '@n3x/sim/workloads/workloads';
import t from 'tap';
import { finds } from './finds.ts';

const leases = PROFILES['leases'];
const drifting = PROFILES['leases-drift'];
const calm = PROFILES['calm'];
const workload = WORKLOADS['failover'];
if (leases === undefined || drifting === undefined || calm === undefined || workload === undefined) {
  throw new Error('a profile or workload is missing');
}
const base = { hosts: 5, durationMs: 40_000, workload };

t.test('hosts are lost and come back, and no VM ever runs twice', async (t) => {
  let moves = 0;
  for (const profile of [leases, drifting]) {
    for (let seed = 1; seed <= 6; seed++) {
      const { violation, counts } = simulate({ ...base, seed, profile });
      t.equal(violation, undefined, `${profile.name}, seed ${seed}: ${violation?.message}`);
      t.equal(counts['vmCopiesAtOnce'], 0);
      moves += counts['vmMoves'] ?? 0;
    }
  }
  t.ok(moves > 0, `${moves} times a VM began on another host`);
});

t.test('the only server is stalled beyond its lease, and ends no guest for that', async (t) => {
  for (let seed = 1; seed <= 70; seed++) {
    const { violation } = simulate({ ...base, seed, hosts: 1 + (seed % 2), durationMs: 45_000, profile: leases });
    t.equal(violation, undefined, `seed ${seed}: ${violation?.message}`);
  }
});

t.test('hosts join a single one that cannot give its fencing watchdog a deadline, and no VM runs twice', async (t) => {
  const profile = PROFILES['growing'] ?? calm;
  for (let seed = 1; seed <= 20; seed++) {
    const { violation } = simulate({ ...base, seed, hosts: 1, durationMs: 90_000, profile });
    t.equal(violation, undefined, `seed ${seed}: ${violation?.message}`);
  }
});

t.test('a stalled leader takes no VM from itself or from a healthy host', async (t) => {
  const faults = parseSchedule('at 9s stall n1 for 10s\nat 40s stall n1 for 10s');
  for (const hosts of [1, 2]) {
    for (let seed = 1; seed <= 8; seed++) {
      const { violation } = simulate({ ...base, seed, hosts, durationMs: 60_000, profile: calm, faults });
      t.equal(violation, undefined, `${hosts} hosts, seed ${seed}: ${violation?.message}`);
    }
  }
});

t.test('a hiccup that costs a guest or its writes is found', async (t) => {
  t.setTimeout(30 * 60_000);
  const names = ['return-is-new-placement', 'dead-watchdog-not-backed', 'loss-without-wait', 'loss-untold'];
  names.push('reset-not-awaited', 'single-host-freezes', 'unfenced-host-shares-vote');
  for (const mutation of chooseMutants(names)) await finds(t, mutation);
});

t.test('with clocks that are wrong by more than leases bear, a VM runs twice, and the checker sees it', async (t) => {
  // The lost host counts slow, and whoever leads counts fast.
  const wrong = (ppm: number) => [
    { atMs: 14_000, fault: { type: 'drift', host: 'n1', ppm: ppm } as const },
    { atMs: 14_000, fault: { type: 'drift', host: 'n2', ppm: -ppm } as const },
    { atMs: 14_000, fault: { type: 'drift', host: 'n3', ppm: ppm } as const },
    { atMs: 20_000, fault: { type: 'isolate', host: 'n2', forMs: 15_000 } as const },
  ];
  const run = (seed: number, ppm: number) =>
    simulate({ ...base, seed, hosts: 3, profile: calm, faults: wrong(ppm), enforceVmOnce: true });
  let twice = 0;
  for (let seed = 1; seed <= 4; seed++) {
    t.equal(run(seed, 49_000).violation, undefined, `seed ${seed} within the bound`);
    const { violation } = run(seed, 400_000);
    if (violation?.rule === 'S3 vm-once') twice++;
    t.comment(`seed ${seed} beyond the bound: ${violation?.message ?? 'nothing'}`);
  }
  t.ok(twice > 0, `${twice} of 4 runs`);
});
