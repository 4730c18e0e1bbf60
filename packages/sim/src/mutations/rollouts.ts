/** Planted bugs in rollouts of NixOS systems. */
import type { Mutation } from './mutation.ts';

/** Settings in which they show: broken configurations, and hosts that lose their power. */
const COMMON = { budget: 40, workload: 'rollouts', profile: 'default', hosts: 5, durationMs: 60_000 } as const;
const HOOKS = { ...COMMON, workload: 'hooks' } as const;

/** The planted bugs of rollouts. */
export const ROLLOUT_MUTATIONS: readonly Mutation[] = [
  {
    ...{ name: 'failed-hook-ignored', summary: 'a host changes although its first hook has failed', ...HOOKS },
    rewrites: [{ file: 'host/system/hooks', find: '!turn.before.ok && back !== true', replace: 'false' }],
  },
  {
    ...{ name: 'sets-forgotten-after-hook', summary: 'a host reboots although a set lost a member during its hook' },
    ...{ ...HOOKS, workload: 'upkeep-hooks', profile: 'calm', budget: 200 },
    rewrites: [{ file: 'host/system/hooks', find: 'rebootHold(state, one, host)', replace: 'undefined' }],
  },
  {
    ...{ name: 'turn-ends-before-hook', summary: 'a host reports its end before its second hook has run', ...HOOKS },
    rewrites: [{ file: 'host/system/hooks', find: 'turn.after?.ok === true', replace: 'turn.after?.ok !== false' }],
  },
  {
    ...{ name: 'second-hook-fails-silently', summary: 'a rollout goes on although a second hook has failed', ...HOOKS },
    rewrites: [{ file: 'host/system/hooks', find: 'report.kept && { ill: true }', replace: 'report.kept && {}' }],
  },
  {
    ...{ name: 'second-hook-only-if-kept', summary: 'a host that went back runs no second hook', ...HOOKS },
    rewrites: [
      {
        file: 'host/system/hooks',
        find: 'if (turn === undefined ||',
        replace: 'if (turn === undefined || !report.kept ||',
      },
      { file: 'host/system/hooks', find: 'return turn.after === undefined ?', replace: 'return false ?' },
    ],
  },
  {
    ...{ name: 'rollout-one-too-many', summary: 'a rollout takes one host more than its limit', ...COMMON },
    // Some hosts have no vote, so the quorum does not limit the rollout first.
    ...{ profile: 'upgrade' },
    rewrites: [{ find: 'const isFull = away >= shareOf(', replace: 'const isFull = away > shareOf(' }],
  },
  {
    ...{ name: 'rollout-takes-any-voter', summary: 'a rollout takes a voter that the cluster needs', ...COMMON },
    rewrites: [
      {
        find: 'if (left >= majority && (away.length === 0 || left > majority)) return undefined;',
        replace: 'if (left >= 0) return undefined;',
      },
    ],
  },
  {
    ...{ name: 'rollout-forgets-other-rollouts', summary: 'voters away for a rollout count as well', ...COMMON },
    rewrites: [{ find: 'lost.includes(id) || taken.has(id)', replace: 'lost.includes(id)' }],
  },
  {
    ...{ name: 'system-kept-unasked', summary: 'a host keeps a new system without asking the cluster', ...COMMON },
    rewrites: [
      {
        find: "return { type: 'report', rollout, report: { type: 'passed', token } };",
        replace: "return act({ type: 'keep', token });",
      },
    ],
  },
  {
    ...{
      name: 'system-kept-after-power-cut',
      summary: 'a change goes on after a restart has ended its timer',
      ...COMMON,
      profile: 'disk',
    },
    rewrites: [
      {
        find: 'if (!found.armed) return back(',
        replace: 'if (!found.armed && found.activated?.ok === false) return back(',
      },
    ],
  },
  {
    ...{
      name: 'record-dropped-early',
      summary: 'a host drops the record of a change before it has reported it',
      ...COMMON,
    },
    rewrites: [
      {
        find: "if (found.isOver)\n    return ended(found.decision === 'keep' && found.message === '',",
        replace: "if (found.isOver) return found.decision === 'keep' ? act({ type: 'forget', token }) : ended(false,",
      },
    ],
  },
  {
    ...{ name: 'silent-host-left-out', summary: 'a rollout goes on without a host that may be changing', ...COMMON },
    budget: 200,
    rewrites: [
      {
        find: 'return !isTaken(one) && !host.reachable && othersAreThrough && !mayWait;',
        replace: 'return !host.reachable && !mayWait;',
      },
      {
        find: 'if (!isGone && ((isTaken(one) && !isGivenUp) || one.back === true || host.reachable)) return movedOn(rollout);',
        replace: 'if (!isGone && host.reachable) return movedOn(rollout);',
      },
    ],
  },
  {
    ...{ name: 'host-in-two-rollouts', summary: 'a host takes part in two rollouts at the same time', ...COMMON },
    rewrites: [
      {
        find: "if (active === undefined || active.state === 'planned') continue;",
        replace: 'if (active === undefined || active.hosts.length > 1) continue;',
      },
    ],
  },
  {
    ...{
      name: 'earlier-build-used',
      summary: 'a host takes the system that it built for an earlier rollout',
      ...COMMON,
    },
    rewrites: [
      { find: 'if (built?.createdIndex !== rollout.createdIndex) return', replace: 'if (built === undefined) return' },
    ],
  },
  {
    ...{ name: 'leftover-blocks', summary: 'a host never ends a change that the cluster has given up', ...COMMON },
    rewrites: [
      {
        find: 'if (found !== undefined && found.token !== change?.token) return cleanUp(found);',
        replace: 'if (found?.isOver === false && found.token !== change?.token) return cleanUp(found);',
      },
    ],
  },
  {
    ...{ name: 'rollout-goes-on-after-failure', summary: 'a rollout goes on although a host went back', ...COMMON },
    rewrites: [
      {
        find: "back !== true && (step === 'returned' || step === 'failed' || ill === true)",
        replace: "back !== true && (step === 'failed' || ill === true)",
      },
    ],
  },
  {
    ...{ name: 'reported-before-it-holds', summary: 'a host reports a decision before it has taken effect', ...COMMON },
    rewrites: [
      {
        find: "if (found.isOver)\n    return ended(found.decision === 'keep' && found.message === '',",
        replace: "if (found.isOver || found.decision === 'keep') return ended(found.decision === 'keep',",
      },
    ],
  },
  {
    ...{
      name: 'returned-before-it-holds',
      summary: 'a host reports that it went back while it still does',
      ...COMMON,
      budget: 120,
    },
    rewrites: [
      {
        find: "if (found.isOver)\n    return ended(found.decision === 'keep' && found.message === '',",
        replace: "if (found.isOver || found.decision === 'back') return ended(found.decision === 'keep',",
      },
    ],
  },
  {
    ...{
      name: 'drained-host-stays-cordoned',
      summary: 'a host that was drained to reboot takes no VMs again',
      ...COMMON,
    },
    rewrites: [
      {
        find: 'if (drained === true && host !== undefined) applyHostUndrain',
        replace: 'if (drained !== true && host !== undefined) applyHostUndrain',
      },
    ],
  },
  {
    ...{
      name: 'abort-keeps-updated-hosts',
      summary: 'an abort that takes hosts back leaves the updated ones',
      ...COMMON,
    },
    rewrites: [{ find: 'const updated = back ? hostsOf(', replace: 'const updated = back && tx.index < 0 ? hostsOf(' }],
  },
  {
    ...{
      name: 'way-back-skips-silent-hosts',
      summary: 'a host that is away does not go back when the others do',
      ...COMMON,
      ...{ profile: 'leases', budget: 400 },
    },
    rewrites: [
      { find: 'const mayWait = one.back === true || (', replace: 'const mayWait = (' },
      {
        find: 'if (!isGone && ((isTaken(one) && !isGivenUp) || one.back === true || host.reachable)) return movedOn(rollout);',
        replace: 'if (!isGone && ((isTaken(one) && !isGivenUp) || host.reachable)) return movedOn(rollout);',
      },
    ],
  },
  {
    ...{ name: 'rollout-lock-not-waited-for', summary: 'a host begins although its lock has no free slot', ...COMMON },
    workload: 'slots',
    rewrites: [
      {
        find: 'if (lock.holders.length >= lock.slots) return `',
        replace: 'if (lock.holders.length > lock.slots) return `',
      },
    ],
  },
  {
    ...{ name: 'rollout-slot-freed-early', summary: 'a host gives its slot back before it has finished', ...COMMON },
    workload: 'slots',
    rewrites: [
      {
        find: '= [isTaken(host), isTaken(change)];',
        replace: "= [isTaken(host), isTaken(change) && change.step !== 'keeping'];",
      },
    ],
  },
  {
    ...{ name: 'claim-takes-any-voter', summary: 'a voter goes away under a lock although it is needed', ...COMMON },
    workload: 'slots',
    rewrites: [
      {
        find: 'const why = host === undefined ? undefined : whyNeeded(tx.state, host, []);',
        replace: 'const why = host?.id === 0 ? whyNeeded(tx.state, host, []) : undefined;',
      },
    ],
  },
  {
    ...{ name: 'rollout-forgets-claims', summary: 'voters away under a lock count as well for rollouts', ...COMMON },
    workload: 'slots',
    rewrites: [
      { find: 'if (hostId !== undefined) taken.add(hostId);', replace: 'if (hostId === 0) taken.add(hostId);' },
    ],
  },
  {
    ...{
      name: 'each-host-finds-its-revision',
      summary: 'each host builds the revision that the branch has at that moment',
      ...COMMON,
    },
    rewrites: [
      {
        find: 'return locked === undefined && spec.flake !== undefined && !isLocalFlake(spec.flake);',
        replace: "return locked === undefined && spec.flake === '';",
      },
    ],
  },
  {
    ...{ name: 'last-revision-wins', summary: 'a rollout takes each revision that a host reports', ...COMMON },
    budget: 200,
    rewrites: [{ find: 'if (!needsRevision(rollout)) return unchanged();', replace: '' }],
  },
];
