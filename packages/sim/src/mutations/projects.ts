/** Planted bugs of projects. */
import type { Mutation } from './mutation.ts';

/** Settings in which requests for volumes and snapshots reach the quotas. */
const TIGHT = { workload: 'snapshot-quotas', profile: 'calm', hosts: 3, durationMs: 30_000 } as const;

/** The planted bugs. */
export const PROJECT_MUTATIONS: readonly Mutation[] = [
  {
    ...{ name: 'quota-checked-by-the-api-only', summary: 'a VM is created whatever its project may have' },
    ...{ budget: 20, workload: 'projects', profile: 'calm', hosts: 3 },
    rewrites: [
      {
        find: "const overQuota = quotaRefusal(state, undefined, vm, 'be created', drafted.taken);",
        replace:
          "const overQuota = at instanceof Object ? undefined : quotaRefusal(state, undefined, vm, 'be created');",
      },
    ],
  },
  {
    ...{ name: 'quota-not-given-back', summary: 'what a deleted VM had stays counted against its project' },
    ...{ budget: 20, workload: 'projects', profile: 'calm', hosts: 3 },
    rewrites: [
      {
        find: 'if (before !== undefined) this.#count(before, -1);',
        replace: 'if (before !== undefined && after !== undefined) this.#count(before, -1);',
      },
    ],
  },
  {
    ...{
      name: 'guarantee-ignored',
      summary: 'VMs give way to more important ones of other projects, whatever their own is guaranteed',
    },
    ...{ budget: 60, workload: 'projects', profile: 'calm', hosts: 3 },
    rewrites: [
      {
        find: 'if (amounts[resource] === 0 || kept >= guaranteed) continue;',
        replace: 'if (amounts[resource] === 0 || kept >= guaranteed - guaranteed) continue;',
      },
    ],
  },
  {
    ...{ name: 'growth-not-judged', summary: 'a VM that turns out larger than its project may have runs all the same' },
    ...{ budget: 40, workload: 'projects', profile: 'calm', hosts: 3 },
    rewrites: [
      {
        find: 'if (found.length === 0) return free;',
        replace: 'if (found.length < 99) return free;',
      },
    ],
  },
  {
    ...{ name: 'labels-across-projects', summary: 'VMs of one project keep those of another one off their host' },
    ...{ budget: 150, workload: 'projects', profile: 'calm', hosts: 3 },
    rewrites: [
      {
        find: 'const project = projectOf(name);\n  return project',
        replace: 'const project = DEFAULT_PROJECT;\n  return project',
      },
      {
        find: 'if (project === DEFAULT_PROJECT) return labelPairs(spec.labels);',
        replace: 'if (project !== undefined) return labelPairs(spec.labels);',
      },
    ],
  },
  {
    ...{ name: 'detached-volume-not-counted', summary: 'a volume without a VM counts for no project' },
    ...{ budget: 20, ...TIGHT },
    rewrites: [{ find: 'const mib = by * volumeUse(volume);', replace: 'const mib = 0 * volumeUse(volume);' }],
  },
  {
    ...{ name: 'detached-volume-grows-freely', summary: 'only a volume of a VM asks the quota before it grows' },
    ...{ budget: 100, ...TIGHT },
    rewrites: [
      {
        find: "if (!('formerVm' in volume)) return undefined;",
        replace: "if ('formerVm' in volume) return undefined;",
      },
    ],
  },
  {
    ...{ name: 'copy-beyond-quota', summary: 'a restore to a new volume ignores the quota' },
    ...{ budget: 40, ...TIGHT },
    rewrites: [{ find: '{ adds: { diskMib: part.sizeMib } }', replace: '{}' }],
  },
  {
    ...{ name: 'replaced-volume-beyond-quota', summary: 'a restore forgets that the replaced volume stays' },
    ...{ budget: 40, ...TIGHT },
    rewrites: [{ find: '{ adds: { diskMib } }', replace: '{}' }],
  },
  {
    ...{ name: 'snapshot-beyond-quota', summary: 'a manual snapshot ignores the quota' },
    ...{ budget: 20, ...TIGHT },
    rewrites: [{ find: '{ adds: { snapshotMib } }', replace: '{}' }],
  },
  {
    ...{ name: 'schedule-beyond-quota', summary: 'a schedule is set without room for its snapshots' },
    ...{ budget: 20, ...TIGHT },
    rewrites: [{ find: 'if (planned > 0) snapshotMib +=', replace: 'if (planned < 0) snapshotMib +=' }],
  },
  {
    ...{
      name: 'quota-stops-schedule',
      summary: 'a scheduled snapshot is counted again, although its schedule has room',
    },
    ...{ budget: 100, ...TIGHT },
    rewrites: [{ find: "const snapshotMib = purpose === 'user' ?", replace: 'const snapshotMib = isKept ?' }],
  },
  {
    ...{ name: 'quota-stops-failover', summary: 'a VM of a full project does not continue from its replica' },
    ...{ budget: 100, workload: 'replica-quotas', profile: 'calm', hosts: 5, durationMs: 30_000 },
    rewrites: [
      { find: 'if (state.host(assignment?.hostId ?? 0)?.reachable !== true) return undefined;', replace: '' },
      { find: 'diskMib <= maximum ||', replace: 'diskMib < maximum ||' },
    ],
  },
];
