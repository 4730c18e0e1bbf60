/** Guests keep and share their sources while the cluster's move on and hosts fail. */
import { PROFILES } from '@n3x/sim/profiles/profile';
import { simulate } from '@n3x/sim/simulator';
import { WORKLOADS } from '@n3x/sim/workloads/workloads';
import t from 'tap';

t.test("builds use the cluster's sources, and the same within a set", async (t) => {
  const workload = WORKLOADS['sources'];
  if (workload === undefined) throw new Error('there is no such workload');
  let builds = 0;
  for (const name of ['default', 'crashing', 'restarting']) {
    const profile = PROFILES[name];
    if (profile === undefined) throw new Error(`there is no profile ${name}`);
    for (let seed = 1; seed <= 3; seed++) {
      const { violation, counts } = simulate({ seed, hosts: 3, durationMs: 30_000, profile, workload });
      t.equal(violation, undefined, `${name}, seed ${seed}: ${violation?.message}`);
      builds += counts['reportsWithSources'] ?? 0;
    }
  }
  t.ok(builds > 100, `${builds} reports of builds were checked`);
});
