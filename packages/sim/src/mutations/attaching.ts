/** Planted bugs in attaching and detaching volumes: while they are in use, to two VMs, or on the wrong host. */
import { bug, type Mutation } from './mutation.ts';

/** Settings in which volumes are attached and detached. */
const ATTACHING = { workload: 'attaching', profile: 'flaky', hosts: 3, durationMs: 40_000 } as const;

/** The planted bugs of attaching and detaching. */
export const ATTACHING_MUTATIONS: readonly Mutation[] = [
  bug(
    'detached-while-it-runs',
    'a volume is taken from a VM that has it open',
    { budget: 40, ...ATTACHING },
    {
      find: 'if (refusal !== undefined || vm.assignment === null) return refusal;',
      replace: 'if (refusal !== undefined || vm.uid !== "") return undefined;',
    },
  ),
  bug(
    'stopped-before-it-was-told',
    'a VM counts as stopped by a report of a time before it was to be stopped',
    { budget: 120, ...ATTACHING },
    {
      find: "status.phase === 'stopped' && status.observedGeneration >= requestedGeneration(vm)",
      replace: "status.phase === 'stopped' && requestedGeneration(vm) > 0",
    },
  ),
  bug(
    'attached-where-it-is-not',
    'a volume is attached to a VM of another host',
    { budget: 20, ...ATTACHING },
    {
      find: 'if (assignment.hostId === place.hostId) return undefined;',
      replace: 'if (assignment.hostId !== -1) return undefined;',
    },
    {
      find: "if (anew || rule === 'data' || rule",
      replace: "if (rule === 'data') return false;\n    if (anew || rule",
    },
  ),
  bug(
    'attached-to-two',
    'a volume that a VM has is attached to another one as well',
    { budget: 20, ...ATTACHING },
    { find: '  tx.delete(stored);\n  put(tx, draft.vm);', replace: '  put(tx, draft.vm);' },
  ),
  bug(
    'update-brings-volumes',
    'an update or rollback changes which volumes a VM asks for',
    { budget: 20, ...ATTACHING },
    {
      find: 'if (same(disks(before), disks(spec))) return',
      replace: 'if (same(disks(before), disks(spec)) || name !== "") return',
    },
  ),
  bug(
    'older-epoch-than-its-writer',
    'a volume is stamped with an epoch older than that of its last writer',
    { budget: 120, ...ATTACHING },
    {
      find: 'assignment !== null && volume.writer > assignment.epoch;',
      replace: 'assignment !== null && volume.writer < 0;',
    },
  ),
];
