/**
 * Decides which request goes on while a VM is busy with an activity. Each activity has a column, and each request a
 * row. The formatter leaves this file alone, so that the columns stay aligned.
 */

/** The request goes on. Its other rules still apply. */
const _ = 'goesOn';
/** The request is refused. If n3x makes it by itself, it waits. */
const X = 'refused';
/** Like X from command format 9 on. Before, the request goes on. */
const N = 'refusedSince9';
/** The rule of the request decides, because it depends on the volume, the backup target or the change. */
const O = 'ownRule';

export type Cell = typeof _ | typeof X | typeof N | typeof O;

/** The columns. Each name begins above its cells. A refusal names the first activity that stands in the way. */
export const ACTIVITY_KINDS = [
                    'deletion',
                       'release',
                          'adoption',
                             'difference',
                                'transfer',
                                   'migration',
                                      'departure',
                                         'stream',
                                            'arrival',
                                               'rename',
                                                  'restore',
                                                     'creation',
                                                        'import',
                                                           'rollback',
                                                              'fill',
                                                                 'poolMove',
                                                                    'growth',
                                                                       'backup',
                                                                          'backupUse',
                                                                             'clone',
                                                                                'snapshot',
                                                                                   'switch',
                                                                                      'update',
] as const;

export const TABLE: { readonly [R in Request]: Row<typeof ACTIVITY_KINDS> } = {
  start:           [X, X, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _],
  // A deletion stops the guest anyway, and a forced stop does not ask this table.
  stop:            [X, X, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _],
  restart:         [X, X, _, X, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _],
  // A clone would lose the data that it was promised. Deleting the clone frees the VM.
  deletion:        [_, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, X, _, _, _],
  protection:      [X, X, _, _, _, _, _, _, _, _, _, X, _, _, _, _, _, _, _, _, _, _, _],
  // An update or a rename only restarts the guest, after which a move between pools copies again.
  update:          [X, X, _, O, X, X, X, X, X, _, _, _, _, _, _, _, _, _, _, _, _, _, _],
  rename:          [X, X, N, X, N, X, X, X, X, _, N, X, _, _, _, _, _, X, X, X, X, _, _],
  // A released guest goes on using its images, so no work may still replace, move or copy them. But a release is the
  // way out of an adoption or an update that does not work, and the next replica must not make it fail by chance.
  release:         [X, X, _, _, O, X, X, X, X, X, N, N, N, N, N, N, _, N, _, N, _, _, _],
  handBack:        [X, X, _, X, X, X, X, X, X, X, X, N, X, N, X, X, _, X, _, X, _, _, _],
  // Only the new build knows which images and shares it has.
  transfer:        [X, X, _, X, X, X, X, X, X, X, X, _, X, _, X, X, _, X, _, _, _, _, X],

  // A drain must not wait for hours for a backup, which takes a new snapshot on the new host if it needs one.
  migration:       [X, X, X, X, X, O, O, O, _, _, N, _, X, N, X, X, _, _, _, _, _, _, _],
  // These two rows apply besides `migration`. A move that cannot be live is offline, unless it must be live.
  liveMigration:   [X, X, _, _, _, _, _, _, _, X, _, _, _, _, _, _, X, _, _, _, _, X, X],
  // A snapshot pauses the guest, and would resume it on the source after the hand-over.
  stream:          [_, _, _, _, _, _, _, _, X, _, _, _, _, _, _, _, _, _, _, X, X, _, _],
  // Only disposable VMs are preempted, so work on their data does not count.
  preemption:      [X, X, X, _, _, X, X, X, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _],

  // During a rename, the host would look for the guest under the new name, and treat its volumes as idle.
  snapshot:        [X, X, _, X, X, _, X, X, X, X, _, _, O, _, O, X, _, _, _, _, _, _, _],
  stoppedSnapshot: [X, X, _, X, X, _, X, X, X, _, _, _, O, _, O, X, _, _, _, _, _, _, _],
  // These two also need a snapshot, if the VM has volumes and the request names no earlier snapshot.
  clone:           [X, X, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _],
  backup:          [X, X, _, X, X, _, _, _, _, _, _, _, X, _, X, _, _, O, _, _, _, _, _],
  // These two wait for what ends by itself. Anything else fails them, so that the user gets a warning.
  dueBackup:       [X, X, _, _, N, _, X, X, X, X, _, _, X, _, X, X, _, O, _, _, _, _, _],
  backupRenewal:   [X, X, _, _, X, _, X, X, X, X, _, _, _, _, _, X, _, _, _, _, _, _, _],
  // A restore is the way out for volumes whose data never comes.
  restore:         [X, X, _, X, X, X, X, X, _, _, X, X, _, _, _, X, _, _, _, _, _, _, _],

  // All work that needs the volumes at rest. A volume that leaves its VM takes its move between pools along.
  quiet:           [X, X, _, _, X, X, X, X, _, _, _, _, X, _, _, _, _, _, _, _, _, _, _],
  detachment:      [X, X, _, _, X, X, X, X, _, _, _, _, X, _, _, _, _, _, _, X, _, _, _],
  rollback:        [X, X, _, N, X, X, X, X, _, _, _, _, X, _, _, _, _, _, _, X, _, _, _],
  // It applies besides `quiet`, unless the guest keeps its volumes.
  resolution:      [_, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, X, _, _, _],
  hotplug:         [X, X, _, X, N, X, X, X, X, X, _, _, _, _, _, _, _, _, _, _, _, _, O],
  poolMove:        [X, X, _, X, X, X, X, X, X, X, X, _, O, _, O, O, O, _, _, _, _, _, _],
  growth:          [X, X, _, _, _, X, X, X, _, _, _, _, _, _, _, O, _, _, _, _, _, _, _],
  peerChange:      [X, X, _, _, _, X, X, X, _, _, _, _, O, _, O, _, _, _, _, _, _, _, _],
};

export type ActivityKind = (typeof ACTIVITY_KINDS)[number];

type Row<Columns> = { readonly [Position in keyof Columns]: Cell };

/** The activities without a row. They begin with their VM, as a step of another request, or without any request. */
type Unrequested =
  | 'adoption'
  | 'difference'
  | 'departure'
  | 'arrival'
  | 'creation'
  | 'import'
  | 'fill'
  | 'backupUse'
  | 'switch';

/** What can be asked of a VM: to begin an activity, or one of these. */
export type Request =
  | Exclude<ActivityKind, Unrequested>
  | 'start'
  | 'stop'
  | 'restart'
  | 'protection'
  /** The transfer with which a release begins: from volumes back into the VM's directory. */
  | 'handBack'
  | 'liveMigration'
  | 'preemption'
  /** A snapshot of a VM that has no guest. */
  | 'stoppedSnapshot'
  /** A backup that a schedule wants. */
  | 'dueBackup'
  /** A new snapshot for a backup that has lost its own. */
  | 'backupRenewal'
  | 'quiet'
  /** Takes a volume from a stopped VM, or puts another one in its place. */
  | 'detachment'
  /** Ends a `difference`. */
  | 'resolution'
  /** A new volume for a running guest. */
  | 'hotplug'
  /** Another host for the second image of a mirror. */
  | 'peerChange';
