/** Planted bugs in how drains and rollouts treat VMs and the only vote. */
import { bug, type Mutation } from './mutation.ts';

/** Settings in which they show: sets of VMs on few hosts, which reboot often. */
const COMMON = { budget: 40, workload: 'upkeep', profile: 'calm', hosts: 3, durationMs: 60_000 } as const;

/** The planted bugs of planned work on hosts. */
export const UPKEEP_MUTATIONS: readonly Mutation[] = [
  bug('drain-ignores-sets', 'a drain stops the VMs of a set together', COMMON, {
    find: "return cause === 'drain' || cause === 'rebalance';",
    replace: "return cause === 'rebalance';",
  }),
  bug(
    'reboot-ignores-sets',
    'a host reboots with more VMs than their set can spare',
    { ...COMMON, budget: 120 },
    { find: "if (one.way !== 'reboot' || !hasOtherMembers(", replace: "if (one.way === 'reboot' || !hasOtherMembers(" },
  ),
  bug('rollout-ignores-vms', 'a rollout goes on while the VMs that it has moved are down', COMMON, {
    find: '  return whoIsNotReady(state, rollout, holdingUp(state, rollout));',
    replace: '  return undefined;',
  }),
  bug(
    'paused-rollout-drains',
    'the drain of a paused rollout goes on',
    { ...COMMON, budget: 120 },
    {
      find: "if (step !== 'draining' || drained !== true ||",
      replace: "if (step === 'draining' || drained !== true ||",
    },
  ),
  bug(
    'canary-without-guest',
    'a new system passes without having run a guest',
    COMMON,
    { find: 'const isProven = hasGuest(state, host.id);', replace: 'const isProven = true;' },
    {
      find: 'mayMove(state, vm) && isBetterOn(state, vm, host)',
      replace: 'mayMove(state, vm) && hasGuest(state, host.id)',
    },
  ),
  bug('vms-stay-crowded', 'the VMs of a set do not return to a host that has rebooted', COMMON, {
    find: 'for (const vm of [...better, ...(isProven',
    replace: 'for (const vm of [...(isProven',
  }),
  bug('drained-before-start', 'a drain is done before its VMs have started elsewhere', COMMON, {
    find: 'stoppedOn === hostId || (takesBack && wayBack?.hostId === hostId)',
    replace: 'false',
  }),
  bug(
    'failing-host-gets-vms',
    'a drain sends more VMs to a host on which one fails',
    { ...COMMON, profile: 'default', budget: 200 },
    { find: "status.phase !== 'failed' || hosts.has(host.id)", replace: "status.phase !== 'lost'" },
  ),
  bug(
    'switch-before-lease',
    'a live switch does not wait for its longer lease',
    { ...COMMON, workload: 'rollouts', profile: 'default' },
    { find: "step.action.type !== 'activate' || !awaitsLease(", replace: 'true || !awaitsLease(' },
  ),
  bug(
    'only-voter-taken',
    'a rollout reboots the only voter of two hosts',
    { ...COMMON, hosts: 2 },
    { find: 'if (others.length === 0 || others.some(', replace: 'if (others.length <= 1 || others.some(' },
  ),
];
