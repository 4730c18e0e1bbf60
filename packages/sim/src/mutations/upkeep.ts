/** Planted bugs in how drains and rollouts treat VMs and the only vote. */
import type { Mutation } from './mutation.ts';

/** Settings in which they show: sets of VMs on few hosts, which reboot often. */
const COMMON = { budget: 40, workload: 'upkeep', profile: 'calm', hosts: 3, durationMs: 60_000 } as const;

/** The planted bugs of planned work on hosts. */
export const UPKEEP_MUTATIONS: readonly Mutation[] = [
  {
    ...{ name: 'drain-ignores-sets', summary: 'a drain stops the VMs of a set together', ...COMMON },
    rewrites: [
      { find: "return cause === 'drain' || cause === 'rebalance';", replace: "return cause === 'rebalance';" },
    ],
  },
  {
    ...{ name: 'reboot-ignores-sets', summary: 'a host reboots with more VMs than their set can spare', ...COMMON },
    budget: 120,
    rewrites: [
      {
        find: "if (one.way !== 'reboot' || !hasOtherMembers(",
        replace: "if (one.way === 'reboot' || !hasOtherMembers(",
      },
    ],
  },
  {
    ...{
      name: 'rollout-ignores-vms',
      summary: 'a rollout goes on while the VMs that it has moved are down',
      ...COMMON,
    },
    rewrites: [
      { find: '  return whoIsNotReady(state, rollout, holdingUp(state, rollout));', replace: '  return undefined;' },
    ],
  },
  {
    ...{ name: 'paused-rollout-drains', summary: 'the drain of a paused rollout goes on', ...COMMON, budget: 120 },
    rewrites: [
      {
        find: "if (step !== 'draining' || drained !== true ||",
        replace: "if (step === 'draining' || drained !== true ||",
      },
    ],
  },
  {
    ...{ name: 'canary-without-guest', summary: 'a new system passes without having run a guest', ...COMMON },
    rewrites: [
      { find: 'const isProven = hasGuest(state, host.id);', replace: 'const isProven = true;' },
      {
        find: 'mayMove(state, vm) && isBetterOn(state, vm, host)',
        replace: 'mayMove(state, vm) && hasGuest(state, host.id)',
      },
    ],
  },
  {
    ...{ name: 'vms-stay-crowded', summary: 'the VMs of a set do not return to a host that has rebooted', ...COMMON },
    rewrites: [{ find: 'for (const vm of [...better, ...(isProven', replace: 'for (const vm of [...(isProven' }],
  },
  {
    ...{ name: 'drained-before-start', summary: 'a drain is done before its VMs have started elsewhere', ...COMMON },
    rewrites: [
      { find: '({ stoppedOn }) => stoppedOn === hostId', replace: '({ stoppedOn }) => stoppedOn === -hostId' },
    ],
  },
  {
    ...{ name: 'failing-host-gets-vms', summary: 'a drain sends more VMs to a host on which one fails', ...COMMON },
    ...{ profile: 'default', budget: 200 },
    rewrites: [{ find: "status.phase !== 'failed' || hosts.has(host.id)", replace: "status.phase !== 'lost'" }],
  },
  {
    ...{ name: 'switch-before-lease', summary: 'a live switch does not wait for its longer lease', ...COMMON },
    ...{ workload: 'rollouts', profile: 'default' },
    rewrites: [{ find: "step.action.type !== 'activate' || !awaitsLease(", replace: 'true || !awaitsLease(' }],
  },
  {
    ...{ name: 'only-voter-taken', summary: 'a rollout reboots the only voter of two hosts', ...COMMON, hosts: 2 },
    rewrites: [{ find: 'if (others.length === 0 || others.some(', replace: 'if (others.length <= 1 || others.some(' }],
  },
];
