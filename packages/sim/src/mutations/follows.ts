/** Planted bugs in follows. */
import type { FetchedHead } from '@n3x/core/ports/follow';
import type { Tampering } from '../world/tampering.ts';
import { bug, type Mutation } from './mutation.ts';

const CALM = { budget: 40, workload: 'follows', profile: 'calm', hosts: 3, durationMs: 180_000 } as const;

const ALONE = { ...CALM, budget: 20, workload: 'unattended' } as const;

function staleHeads(): Tampering {
  const heads: FetchedHead[] = [];
  return {
    input: (_host, input) => {
      if (input.type !== 'followDone' || input.outcome.type !== 'fetched') return [input];
      const { head } = input.outcome;
      if (heads.at(-1)?.commit !== head.commit) heads.push(head);
      return [{ ...input, outcome: { type: 'fetched', head: heads.at(-2) ?? head } }];
    },
  };
}

export const FOLLOW_MUTATIONS: readonly Mutation[] = [
  bug('failed-commit-tried-again', 'a follow forgets that its head has failed', CALM, {
    find: 'const after = { ...follow, hosts };',
    replace: 'const after = { ...follow, hosts, head: undefined, retries: true };',
  }),
  bug('old-head-deployed', 'a host gets the previous head of the branch from each fetch, as from a mirror that lags', {
    ...CALM,
    make: staleHeads,
  }),
  bug('signature-ignored', 'a follow deploys unsigned commits', CALM, {
    find: 'settings.signers !== undefined && !head.isSigned',
    replace: 'false',
  }),
  bug('forced-push-accepted', 'a follow deploys a rewritten history without an approval', CALM, {
    find: '!head.descends && accepted !== head.commit',
    replace: 'false',
  }),
  bug('window-never-closes', 'a commit that has begun in the window goes on after it', CALM, {
    find: 'if (settings.window === undefined) return true;',
    replace: "if (settings.window === undefined || change.phase !== 'planned') return true;",
  }),
  bug('hosts-ignore-the-window', 'only guests wait for the window', CALM, {
    find: "one.way !== 'reboot' || isWindowOpen(follow, atMs)",
    replace: 'true',
  }),
  bug('hosts-ignore-the-pause', 'the rollout of a paused follow goes on', CALM, {
    find: 'follow.paused && (one.back !== true || goesBack(follow.change))',
    replace: 'false',
  }),
  bug('approval-taken-for-granted', 'only the first commit needs an approval for its deletions', CALM, {
    find: "    phase: 'planned',\n",
    replace: "    phase: 'planned',\n    approved: follow.deployed === undefined ? undefined : true,\n",
  }),
  bug('step-not-awaited', 'the next guest restarts before the previous one is ready', CALM, {
    find: "held.hasFailed ? { type: 'fail', message: held.message } : wait('guests', held.message)",
    replace: "held.hasFailed ? { type: 'fail', message: held.message } : { type: 'passed' }",
  }),
  bug('first-step-stays', 'the way back ends before the first step of the commit', CALM, {
    find: 'undo: [...change.undo, ...undo]',
    replace: 'undo: change.applied === 0 ? [] : [...change.undo, ...undo]',
  }),
  bug('hosts-stay-after-a-failure', 'only the guests of a failed commit go back', CALM, {
    find: "{ name: rollout.name, action: 'abort', back }",
    replace: "{ name: rollout.name, action: 'abort' }",
  }),
  bug('sick-guest-blamed', 'a commit waits for a guest that was unwell before its step', ALONE, {
    find: 'if (!isUnwell(state, before)) return false;',
    replace: 'return false;',
  }),
  bug('guests-built-at-their-turn', 'a commit does not wait for the builds of its guests', ALONE, {
    find: 'const awaited = awaitedBuilds(state, change, steps);',
    replace: 'const awaited = awaitedBuilds(state, change, []);',
  }),
  bug('built-guest-loses-its-root', 'a host releases the runner of a guest once the hosts take their turns', ALONE, {
    find: 'for (const { name } of builds) needed.add(name);',
    replace: "if (follow.change.phase === 'planned') for (const { name } of builds) needed.add(name);",
  }),
  bug('healthy-guests-go-back', 'the failure of one guest takes the earlier ones back', ALONE, {
    find: 'step.items.filter((one) => isAmong(culprits, one))',
    replace: 'step.items',
  }),
  bug('hosts-go-back-for-a-guest', 'hosts go back, although the guest works with its previous build', ALONE, {
    find: "isAmong(created, one)) ? 'hosts' : 'failed'",
    replace: "isAmong(arrived, one)) ? 'hosts' : 'failed'",
  }),
  bug('host-never-catches-up', 'a host that was off stays behind until the next commit', ALONE, {
    find: "cause === 'skipped' && host?.reachable === true",
    replace: 'false',
  }),
  bug('outage-refuses-a-commit', 'a host that cannot fetch the flake for a while fails the commit', ALONE, {
    find: 'built.retriable && isUnattended(state, rollout)',
    replace: 'false',
  }),
  bug('way-back-collected', 'the previous system of a host loses its root when the rollout ends', CALM, {
    find: '!isFinished(rollout) || followOf(state, rollout) !== undefined',
    replace: '!isFinished(rollout)',
  }),
  bug(
    'commit-ends-with-its-leader',
    'a new leader leaves a commit alone that has begun',
    { ...CALM, profile: 'sleepers', durationMs: 60_000 },
    {
      file: 'host/follow/worker',
      find: '#system: string | undefined;',
      replace: '#system: string | undefined;\n#knows = false;',
    },
    {
      file: 'host/follow/worker',
      find: 'if (!turn.isLeader) continue;',
      replace:
        'this.#knows = turn.isLeader === true && (this.#knows || !hasBegun(follow));\nif (!this.#knows) continue;',
    },
  ),
];
