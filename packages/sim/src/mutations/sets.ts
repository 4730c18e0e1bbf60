/** Planted bugs of in-place changes and sets of VMs. */
import { bug, type Mutation } from './mutation.ts';

const SETS = { workload: 'sets', hosts: 3, durationMs: 40_000 } as const;
const SERVICES = { ...SETS, workload: 'services', profile: 'calm', budget: 40 } as const;

/** The planted bugs of sets. */
export const SET_MUTATIONS: readonly Mutation[] = [
  bug(
    'kept-member-goes-back',
    'a member returns to old programs against the wish of its set',
    { budget: 120, ...SETS, profile: 'calm' },
    { find: 'back === undefined || keeps', replace: 'back === undefined' },
  ),
  bug('member-stops-at-once', 'a member stops while hosts still send it clients', SERVICES, {
    file: 'host/vm/stop-delay',
    find: 'STOP_DELAY_MS = 5_000',
    replace: 'STOP_DELAY_MS = 0',
  }),
  bug('rollback-reopens-a-port', 'a rollback publishes a port that an update has removed', SERVICES, {
    find: 'keepsAccess: lostForward,',
    replace: '',
  }),
  bug('set-name-for-all', 'the name of a set leads to all its members', SERVICES, {
    file: 'host/networks/names',
    find: 'backends(state, membersOf(state, set))',
    replace: 'membersOf(state, set)',
  }),
  bug('sets-share-a-port', 'a set gets the port of another set', SERVICES, {
    file: 'machine/network/cluster-ports',
    find: 'if (holder.name === name)',
    replace: "if (holder.kind === 'set')",
  }),
  bug(
    'set-gate-ignored',
    'an update goes on without waiting for the VMs that it has changed',
    { budget: 20, ...SETS, profile: 'calm' },
    { find: 'if (unproven.length + 1 > maxUnavailable) {', replace: 'if (unproven.length > 99) {' },
    {
      find: 'if (place.mayServe && down.length + 1 > maxUnavailable) {',
      replace: 'if (place.mayServe && down.length > 99) {',
    },
  ),
  bug(
    'set-unavailable-as-of-the-update',
    'only the VMs that the update itself has down count, not those that are down for other reasons',
    { budget: 40, ...SETS, profile: 'default' },
    {
      find: 'if (place.mayServe && down.length + 1 > maxUnavailable) {',
      replace: 'if (place.mayServe && down.filter((other) => other.unproven).length + 1 > maxUnavailable) {',
    },
  ),
  bug(
    'set-member-forgotten',
    'one VM of those that are too many is left',
    { budget: 20, ...SETS, profile: 'calm' },
    {
      find: 'if (vm?.deleting === false) steps.push',
      replace: 'if (vm?.deleting === false && ordinal > set.replicas) steps.push',
    },
  ),
  bug(
    'rollback-to-the-failed',
    'a VM rolls back to the build before, whatever became of that',
    { budget: 60, ...SETS, profile: 'calm' },
    { find: "return past.findLast(({ outcome }) => outcome === 'ready');", replace: 'return past.at(-1);' },
  ),
  bug(
    'set-failure-not-noted',
    'a set does not learn that a revision has failed on a VM',
    { budget: 20, ...SETS, profile: 'calm' },
    {
      find: "if (outcome !== 'ready') memberFailed",
      replace: "if (outcome !== 'ready' && gate.message === 'never') memberFailed",
    },
  ),
  bug(
    'set-restart-at-once',
    'a restart of a set does not wait for the VMs that it has restarted',
    { budget: 20, ...SETS, profile: 'calm' },
    {
      find: 'progress.places.filter((place) => !place.restarted && whyNotTouch(set, progress, place) === undefined)',
      replace: 'progress.places.filter((place) => !place.restarted && place.vm !== undefined)',
    },
    {
      find: '  const why = whyNotTouch(set, progress, place);\n  if (why !== undefined) return refused(set, why);\n  const memberOf',
      replace: '  const memberOf',
    },
  ),
  bug(
    'stopped-set-starts-members',
    'a set that is stopped makes VMs that run',
    { budget: 20, ...SETS, profile: 'calm' },
    { find: "power: set.power ?? 'running'", replace: "power: 'running'" },
  ),
  bug(
    'restart-not-awaited',
    'a VM counts as available although its restart is still to come',
    { budget: 20, ...SETS, profile: 'calm' },
    {
      find: "return vm.power === 'running' && !vm.deleting && vm.restarts > vm.status.observedRestarts;",
      replace: 'return false;',
    },
  ),
];
