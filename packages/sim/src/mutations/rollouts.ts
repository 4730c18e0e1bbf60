/** Planted bugs in rollouts of NixOS systems. */
import { bug, type Mutation } from './mutation.ts';

/** Settings in which they show: broken configurations, and hosts that lose their power. */
const COMMON = { budget: 40, workload: 'rollouts', profile: 'default', hosts: 5, durationMs: 60_000 } as const;
const HOOKS = { ...COMMON, workload: 'hooks' } as const;

/** The planted bugs of rollouts. */
export const ROLLOUT_MUTATIONS: readonly Mutation[] = [
  bug('failed-hook-ignored', 'a host changes although its first hook has failed', HOOKS, {
    file: 'host/system/hooks',
    find: '!turn.before.ok && back !== true',
    replace: 'false',
  }),
  bug(
    'sets-forgotten-after-hook',
    'a host reboots although a set lost a member during its hook',
    { ...HOOKS, workload: 'upkeep-hooks', profile: 'calm', budget: 200 },
    { file: 'host/system/hooks', find: 'rebootBlocker(state, one, host)', replace: 'undefined' },
  ),
  bug('turn-ends-before-hook', 'a host reports its end before its second hook has run', HOOKS, {
    file: 'host/system/hooks',
    find: 'turn.after?.ok === true',
    replace: 'turn.after?.ok !== false',
  }),
  bug('second-hook-fails-silently', 'a rollout goes on although a second hook has failed', HOOKS, {
    file: 'host/system/hooks',
    find: 'report.kept && { ill: true }',
    replace: 'report.kept && {}',
  }),
  bug(
    'second-hook-only-if-kept',
    'a host that rolled back runs no second hook',
    HOOKS,
    {
      file: 'host/system/hooks',
      find: 'if (turn === undefined ||',
      replace: 'if (turn === undefined || !report.kept ||',
    },
    { file: 'host/system/hooks', find: 'return turn.after === undefined ?', replace: 'return false ?' },
  ),
  // Some hosts have no vote, so the quorum does not limit the rollout first.
  bug(
    'rollout-one-too-many',
    'a rollout takes one host more than its limit',
    { ...COMMON, profile: 'upgrade' },
    { find: 'const isFull = away >= shareOf(', replace: 'const isFull = away > shareOf(' },
  ),
  bug('rollout-takes-any-voter', 'a rollout takes a voter that the cluster needs', COMMON, {
    find: 'if (left >= majority && (away.length === 0 || left > majority)) return undefined;',
    replace: 'if (left >= 0) return undefined;',
  }),
  bug('rollout-forgets-other-rollouts', 'voters away for a rollout count as well', COMMON, {
    find: 'lost.includes(id) || taken.has(id)',
    replace: 'lost.includes(id)',
  }),
  bug('system-kept-unasked', 'a host keeps a new system without asking the cluster', COMMON, {
    find: "return { type: 'report', rollout, report: { type: 'passed', token } };",
    replace: "return act({ type: 'keep', token });",
  }),
  bug(
    'system-kept-after-power-cut',
    'a change goes on after a restart has ended its timer',
    { ...COMMON, profile: 'disk' },
    {
      find: 'if (!found.armed) return back(',
      replace: 'if (!found.armed && found.activated?.ok === false) return back(',
    },
  ),
  bug('record-dropped-early', 'a host drops the record of a change before it has reported it', COMMON, {
    find: "if (found.isOver)\n    return ended(found.decision === 'keep' && found.message === '',",
    replace: "if (found.isOver) return found.decision === 'keep' ? act({ type: 'forget', token }) : ended(false,",
  }),
  bug(
    'silent-host-left-out',
    'a rollout goes on without a host that may be changing',
    { ...COMMON, budget: 200 },
    {
      find: 'return !isTaken(one) && !host.reachable && othersAreThrough && !mayWait;',
      replace: 'return !host.reachable && !mayWait;',
    },
    {
      find: 'if (!isGone && ((isTaken(one) && !isGivenUp) || one.back === true || host.reachable)) return movedOn(rollout);',
      replace: 'if (!isGone && host.reachable) return movedOn(rollout);',
    },
  ),
  bug('host-in-two-rollouts', 'a host takes part in two rollouts at the same time', COMMON, {
    find: "if (active === undefined || active.state === 'planned') continue;",
    replace: 'if (active === undefined || active.hosts.length > 1) continue;',
  }),
  bug('earlier-build-used', 'a host takes the system that it built for an earlier rollout', COMMON, {
    find: 'return built?.createdIndex === createdIndex &&',
    replace: 'return built !== undefined &&',
  }),
  bug('leftover-blocks', 'a host never ends a change that the cluster has given up', COMMON, {
    find: 'if (found !== undefined && found.token !== change?.token) return cleanUp(found);',
    replace: 'if (found?.isOver === false && found.token !== change?.token) return cleanUp(found);',
  }),
  bug('rollout-goes-on-after-failure', 'a rollout goes on although a host rolled back', COMMON, {
    find: "back !== true && (step === 'returned' || step === 'failed' || ill === true)",
    replace: "back !== true && (step === 'failed' || ill === true)",
  }),
  bug('reported-before-it-holds', 'a host reports a decision before it has taken effect', COMMON, {
    find: "if (found.isOver)\n    return ended(found.decision === 'keep' && found.message === '',",
    replace: "if (found.isOver || found.decision === 'keep') return ended(found.decision === 'keep',",
  }),
  bug(
    'returned-before-it-holds',
    'a host reports that it has rolled back before it has finished',
    { ...COMMON, budget: 120 },
    {
      find: "if (found.isOver)\n    return ended(found.decision === 'keep' && found.message === '',",
      replace: "if (found.isOver || found.decision === 'back') return ended(found.decision === 'keep',",
    },
  ),
  bug('drained-host-stays-cordoned', 'a host that was drained to reboot takes no VMs again', COMMON, {
    find: 'if (drained === true && host !== undefined) applyHostUndrain',
    replace: 'if (drained !== true && host !== undefined) applyHostUndrain',
  }),
  bug('abort-keeps-updated-hosts', 'an abort that takes hosts back leaves the updated ones', COMMON, {
    find: 'const updated = back ? hostsOf(',
    replace: 'const updated = back && tx.index < 0 ? hostsOf(',
  }),
  bug(
    'way-back-skips-silent-hosts',
    'a host that is away does not roll back when the others do',
    { ...COMMON, profile: 'leases', budget: 400 },
    { find: 'const mayWait = one.back === true || (', replace: 'const mayWait = (' },
    {
      find: 'if (!isGone && ((isTaken(one) && !isGivenUp) || one.back === true || host.reachable)) return movedOn(rollout);',
      replace: 'if (!isGone && ((isTaken(one) && !isGivenUp) || host.reachable)) return movedOn(rollout);',
    },
  ),
  bug(
    'rollout-lock-not-waited-for',
    'a host begins although its lock has no free slot',
    { ...COMMON, workload: 'slots' },
    {
      find: 'if (lock.holders.length >= lock.slots) return `',
      replace: 'if (lock.holders.length > lock.slots) return `',
    },
  ),
  bug(
    'rollout-slot-freed-early',
    'a host gives its slot back before it has finished',
    { ...COMMON, workload: 'slots' },
    {
      find: 'after = isTaken(change);',
      replace: "after = isTaken(change) && change.step !== 'keeping';",
    },
  ),
  bug(
    'claim-takes-any-voter',
    'a voter goes away under a lock although it is needed',
    { ...COMMON, workload: 'slots' },
    {
      find: 'const why = host === undefined ? undefined : whyNeeded(tx.state, host, []);',
      replace: 'const why = host?.id === 0 ? whyNeeded(tx.state, host, []) : undefined;',
    },
  ),
  bug(
    'rollout-forgets-claims',
    'voters away under a lock count as well for rollouts',
    { ...COMMON, workload: 'slots' },
    { find: 'if (hostId !== undefined) taken.add(hostId);', replace: 'if (hostId === 0) taken.add(hostId);' },
  ),
  bug('each-host-finds-its-revision', 'each host builds the revision that the branch has at that moment', COMMON, {
    find: 'return locked === undefined && spec.flake !== undefined && !isLocalFlake(spec.flake);',
    replace: "return locked === undefined && spec.flake === '';",
  }),
  bug(
    'last-revision-wins',
    'a rollout takes each revision that a host reports',
    { ...COMMON, budget: 200 },
    { find: 'if (!needsRevision(rollout)) return unchanged();', replace: '' },
  ),
];
