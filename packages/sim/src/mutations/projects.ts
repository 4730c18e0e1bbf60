/** Planted bugs of projects. */
import { bug, type Mutation } from './mutation.ts';

/** Settings in which requests for volumes and snapshots reach the quotas. */
const TIGHT = { workload: 'snapshot-quotas', profile: 'calm', hosts: 3, durationMs: 30_000 } as const;

export const PROJECT_MUTATIONS: readonly Mutation[] = [
  bug(
    'quota-checked-by-the-api-only',
    'a VM is created whatever its project may have',
    { budget: 20, workload: 'projects', profile: 'calm', hosts: 3 },
    {
      find: "const overQuota = quotaRefusal(state, undefined, vm, 'be created', drafted.taken);",
      replace: "const overQuota = at instanceof Object ? undefined : quotaRefusal(state, undefined, vm, 'be created');",
    },
  ),
  bug(
    'quota-not-given-back',
    'what a deleted VM had stays counted against its project',
    { budget: 20, workload: 'projects', profile: 'calm', hosts: 3 },
    {
      find: 'if (before !== undefined) this.#count(before, -1);',
      replace: 'if (before !== undefined && after !== undefined) this.#count(before, -1);',
    },
  ),
  bug(
    'guarantee-ignored',
    'other projects preempt the VMs of a project in spite of its guarantee',
    { budget: 60, workload: 'projects', profile: 'calm', hosts: 3 },
    {
      find: 'if (amounts[resource] === 0 || kept >= guaranteed) continue;',
      replace: 'if (amounts[resource] === 0 || kept >= guaranteed - guaranteed) continue;',
    },
  ),
  bug(
    'growth-not-judged',
    'a VM that turns out larger than its project may have runs all the same',
    { budget: 40, workload: 'projects', profile: 'calm', hosts: 3 },
    { find: 'if (found.length === 0) return free;', replace: 'if (found.length < 99) return free;' },
  ),
  bug(
    'labels-across-projects',
    'VMs of one project keep those of another one off their host',
    { budget: 150, workload: 'projects', profile: 'calm', hosts: 3 },
    {
      find: 'const project = projectOf(name);\n  return project',
      replace: 'const project = DEFAULT_PROJECT;\n  return project',
    },
    {
      find: 'if (project === DEFAULT_PROJECT) return labelPairs(spec.labels);',
      replace: 'if (project !== undefined) return labelPairs(spec.labels);',
    },
  ),
  bug(
    'detached-volume-not-counted',
    'a volume without a VM counts for no project',
    { budget: 20, ...TIGHT },
    { find: 'const mib = by * volumeUse(volume);', replace: 'const mib = 0 * volumeUse(volume);' },
  ),
  bug(
    'detached-volume-grows-freely',
    'only a volume of a VM asks the quota before it grows',
    { budget: 100, ...TIGHT },
    { find: "if (!('formerVm' in volume)) return undefined;", replace: "if ('formerVm' in volume) return undefined;" },
  ),
  bug(
    'copy-beyond-quota',
    'a restore to a new volume ignores the quota',
    { budget: 40, ...TIGHT },
    { find: '{ adds: { diskMib: part.sizeMib } }', replace: '{}' },
  ),
  bug(
    'replaced-volume-beyond-quota',
    'a restore forgets that the replaced volume stays',
    { budget: 40, ...TIGHT },
    { find: 'snapshot.vm, failed, { adds: { diskMib } }', replace: 'snapshot.vm, failed, {}' },
  ),
  bug(
    'snapshot-beyond-quota',
    'a manual snapshot ignores the quota',
    { budget: 20, ...TIGHT },
    { find: '{ adds: { snapshotMib } }', replace: '{}' },
  ),
  bug(
    'schedule-beyond-quota',
    'a schedule is set without quota for its snapshots',
    { budget: 20, ...TIGHT },
    { find: 'if (planned > 0) snapshotMib +=', replace: 'if (planned < 0) snapshotMib +=' },
  ),
  bug(
    'quota-stops-schedule',
    'a scheduled snapshot is counted again, although its schedule has reserved the quota',
    { budget: 100, ...TIGHT },
    { find: "const snapshotMib = purpose === 'user' ?", replace: 'const snapshotMib = isKept ?' },
  ),
  bug(
    'quota-stops-failover',
    'a VM of a full project does not continue from its replica',
    { budget: 100, workload: 'replica-quotas', profile: 'calm', hosts: 5, durationMs: 30_000 },
    { find: 'if (state.host(assignment?.hostId)?.reachable !== true) return undefined;', replace: '' },
    { find: 'diskMib <= maximum)', replace: 'diskMib < maximum)' },
  ),
];
