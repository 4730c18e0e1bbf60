/** Random commands about builds: their sources, and the standby hosts that hold them. */
import * as fc from 'fast-check';
import { SOURCE_ROLES } from '../model/vm/built.ts';
import type { Command } from './command.ts';
import type { ClusterState } from './state/state.ts';

/** Commands for an existing VM, if there is one. Some of their hosts do not exist. */
const standbyCommand: fc.Arbitrary<(state: ClusterState) => Command> = fc
  .record({ nth: fc.nat(3), hostIds: fc.array(fc.integer({ min: 1, max: 4 }), { maxLength: 3 }), fails: fc.boolean() })
  .map(({ nth, hostIds, fails }) => (state: ClusterState): Command => {
    const vms = [...state.vms()];
    const { name = 'none', uid = 'none', standbyHosts = [] } = vms[nth % Math.max(1, vms.length)] ?? {};
    const hostId = standbyHosts[nth % 2]?.hostId;
    if (hostId === undefined) return { type: 'standbyChoose', choices: [{ name, uid, hostIds }] };
    const problem = fails ? { problem: { reason: 'OverLimit', message: 'is full' } } : {};
    return { type: 'standbyReport', hostId, reports: [{ name, uid, runner: '/nix/store/runner', ...problem }] };
  });

const sourcesCommand: fc.Arbitrary<(state: ClusterState) => Command> = fc
  .record({ nth: fc.nat(3), role: fc.constantFrom(...SOURCE_ROLES), version: fc.nat(2), isAsked: fc.boolean() })
  .map(({ nth, role, version, isAsked }) => (state: ClusterState): Command => {
    const pin = { ref: `github:a/${role}`, locked: `github:a/${role}/${String(version).repeat(40)}` };
    if (isAsked) return { type: 'clusterSourcesSet', [role]: pin };
    const vms = [...state.vms()];
    const {
      name = 'none',
      uid = 'none',
      generation = 1,
      assignment,
      lookup,
    } = vms[nth % Math.max(1, vms.length)] ?? {};
    if (assignment && !lookup) return { type: 'vmSourcesAsk', hostId: assignment.hostId, name, uid };
    return { type: 'vmSourcesFound', name, uid, generation, pins: [{ ...pin, role }] };
  });

/** One of both kinds. */
export const arbitraryBuildCommand = fc.oneof(
  { weight: 2, arbitrary: standbyCommand },
  { weight: 1, arbitrary: sourcesCommand },
);
