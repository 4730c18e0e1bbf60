/** Planted bugs of data that moves with its VM: copied too early, counted for another move, or removed too soon. */
import { bug, type Mutation } from './mutation.ts';

/** Settings in which VMs with data move. */
const COPIES = { workload: 'copies', hosts: 3, durationMs: 30_000 } as const;

/** The planted bugs of copies of volumes. */
export const VOLUME_COPY_MUTATIONS: readonly Mutation[] = [
  bug(
    'copied-while-it-runs',
    'the data of a VM is copied while its host has yet to stop it',
    { budget: 40, ...COPIES },
    { find: "now.step === 'copy' ?", replace: "now.step !== 'prepare' ?" },
    {
      find: "if (move?.step !== 'copy' || vm.deleting) continue;",
      replace: "if (move === undefined || move.step === 'prepare' || vm.deleting) continue;",
    },
  ),
  bug(
    'stops-at-part-of-a-copy',
    'a move ends when its target has a copy of the data, whole or not',
    { budget: 20, ...COPIES },
    { find: '      if (copy.isWhole) {', replace: '      if (copy.copiedBytes > 0) {' },
    { find: ' || !copy.isWhole) return undefined;', replace: ') return undefined;' },
  ),
  bug(
    'old-copy-not-kept',
    'a host removes what a volume was copied from before a VM has run with the copy',
    { budget: 20, ...COPIES },
    { find: 'isNewestKnown(found)', replace: '(found.vm !== undefined && found.vm.assignment === null)' },
  ),
  bug(
    'copied-before-it-has-left',
    'a target that has copied the data while the VM runs is given the VM',
    { budget: 60, ...COPIES },
    {
      find: "if (move.targetId !== command.hostId || move.step !== 'copy') return unchanged();\n  const target",
      replace: 'if (move.targetId !== command.hostId) return unchanged();\n  const target',
    },
    {
      find: "if (move?.step !== 'copy' || vm.deleting) continue;",
      replace: 'if (move === undefined || vm.deleting) continue;',
    },
    { find: "now.step === 'copy' ?", replace: 'now.step !== undefined ?' },
  ),
  bug(
    'moved-volume-not-taken',
    'the entry that ends the move of a volume does not say which copy it speaks of',
    { budget: 40, ...COPIES },
    { find: 'move: move.index, alone: true as const };', replace: 'alone: true as const };' },
  ),
  bug(
    'moved-volume-removed-at-once',
    'a host removes a volume of no VM as soon as it is to be moved',
    { budget: 40, ...COPIES, profile: 'calm' },
    {
      find: 'if (volume.deleting !== true || volume.place?.hostId !== hostId) continue;',
      replace: 'if (!(volume.deleting || volume.moving) || volume.place?.hostId !== hostId) continue;',
    },
  ),
];
