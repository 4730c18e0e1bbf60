/** Planted bugs in the rule that a copy never collides with its original. */
import { bug, type Mutation } from './mutation.ts';

const TWINS = { workload: 'twins', profile: 'default', hosts: 3, durationMs: 30_000, budget: 30 } as const;

/** The planted bugs of S10. */
export const TWIN_MUTATIONS: readonly Mutation[] = [
  bug('start-without-claims', 'a host starts a build before the log has granted its claims', TWINS, {
    find: 'step = withClaims(state, vm, found, step);',
    replace: '',
  }),
  bug('claims-released-early', 'a VM gives up its claims as soon as it should stop', TWINS, {
    find: "if (vm.power === 'stopped' && isOff(vm)) return { claims: [] };",
    replace: "if (vm.power === 'stopped') return { claims: [] };",
  }),
  bug('shared-storage-is-local', 'a path on shared storage collides only on its own host', TWINS, {
    find: 'if (place.isRemote === true || isOnSharedStorage(vm.spec, place)) return claim;',
    replace: '',
  }),
  bug(
    'released-guests-forgotten',
    'the MAC of a guest that was handed back counts as free',
    { ...TWINS, budget: 60 },
    {
      find: "if (claim.type === 'mac') return guest.macs.includes(claim.id);",
      replace: "if (claim.type === 'mac') return false;",
    },
  ),
  bug('copy-wins', 'of two VMs from one block, the newer one wins', TWINS, {
    find: 'const isOlder = vm.allocation.cid < other.allocation.cid;',
    replace: 'const isOlder = vm.allocation.cid > other.allocation.cid;',
  }),
];
