/** Random commands about standby hosts. */
import fc from 'fast-check';
import type { Command } from './command.ts';
import type { ClusterState } from './state/state.ts';

/** Commands for an existing VM, if there is one. Some of their hosts do not exist. */
export const arbitraryStandbyCommand: fc.Arbitrary<(state: ClusterState) => Command> = fc
  .record({ nth: fc.nat(3), hostIds: fc.array(fc.integer({ min: 1, max: 4 }), { maxLength: 3 }), fails: fc.boolean() })
  .map(({ nth, hostIds, fails }) => (state: ClusterState): Command => {
    const vms = [...state.vms()];
    const { name = 'none', uid = 'none', standbyHosts = [] } = vms[nth % Math.max(1, vms.length)] ?? {};
    const hostId = standbyHosts[nth % 2]?.hostId;
    if (hostId === undefined) return { type: 'standbyChoose', choices: [{ name, uid, hostIds }] };
    const problem = fails ? { problem: { reason: 'OverLimit', message: 'is full' } } : {};
    return { type: 'standbyReport', hostId, reports: [{ name, uid, runner: '/nix/store/runner', ...problem }] };
  });
