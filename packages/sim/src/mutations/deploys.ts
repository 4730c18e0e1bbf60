/** Planted bugs in deploys. */
import { bug, type Mutation } from './mutation.ts';

const DEPLOYS = { budget: 20, workload: 'deploys', profile: 'blackouts', hosts: 3, durationMs: 60_000 } as const;

export const DEPLOY_MUTATIONS: readonly Mutation[] = [
  bug('old-generation-deployed', 'each boot counts as a deploy', DEPLOYS, {
    find: "if (cause === 'switch' || last === undefined) return true;",
    replace: 'if (cause !== undefined) return true;',
  }),
  bug('moved-block-never-resumes', 'a deploy that had to wait for another host does not go on', DEPLOYS, {
    find: "if (deploy?.state !== 'done' || deploy.isOutdated) return false;",
    replace: 'if (deploy?.state !== undefined || deploy === undefined) return false;',
  }),
  bug('removed-guest-runs-on', 'a guest whose block is removed is not stopped', DEPLOYS, {
    find: "deploy.objects.filter(({ change }) => change === 'removed');",
    replace: 'deploy.objects.slice(0, 0);',
  }),
];
