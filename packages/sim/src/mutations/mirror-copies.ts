/** Planted bugs of the first content and the snapshots of mirrors. */
import { bug, type Mutation } from './mutation.ts';

const COPIES = { workload: 'mirror-backups', profile: 'calm', budget: 30, hosts: 3, durationMs: 30_000 } as const;

export const MIRROR_COPY_MUTATIONS: readonly Mutation[] = [
  bug('half-restored-mirror-starts', 'a restored mirror counts before its job has written it', COPIES, {
    find: "if (origin?.type === 'outside') return {};",
    replace: "if (origin?.type === 'outside') return report({ mirror: volume.mirror, place: volume.place }, 'whole');",
  }),
  bug('mirror-without-its-image', 'a mirror begins empty while its image is on the way', COPIES, {
    find: 'if (image === null) return { work };',
    replace: 'if (!image) return { work };',
  }),
  bug('restore-loses-mirror', 'a restore writes a plain volume into a mirrored pool', COPIES, {
    find: '=== undefined) return false;\n  return !created || origin !== undefined;',
    replace: '=== undefined) return false;\n  return !created;',
  }),
  bug('running-mirror-read-as-idle', 'a mirror is read without QEMU while its guest writes', COPIES, {
    file: 'host/snapshots/reconcile',
    find: '...(vm === undefined ? {} : { vm }),\n    ...(quiesce && { quiesce }),\n    ...(shouldRun && { shouldRun }),',
    replace: '',
  }),
];
