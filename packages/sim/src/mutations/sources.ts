/** Planted bugs of the sources that guests share. */
import type { Mutation } from './mutation.ts';

const SOURCES = { workload: 'sources', hosts: 3, durationMs: 30_000, profile: 'calm', budget: 20 } as const;

/** The planted bugs of sources. */
export const SOURCE_MUTATIONS: readonly Mutation[] = [
  {
    ...{
      name: 'sources-not-agreed',
      summary: 'a host builds without waiting for the log to name the sources',
      ...SOURCES,
    },
    rewrites: [{ find: 'if (isAgreed) return build;', replace: 'if (isAgreed || mayShare) return build;' }],
  },
  {
    ...{ name: 'sources-follow-the-cluster', summary: "every update moves a VM to the cluster's sources", ...SOURCES },
    rewrites: [
      { find: '[...ofSet, ...own, ...shared.filter(', replace: '[...ofSet, ...shared, ...own, ...shared.filter(' },
    ],
  },
];
