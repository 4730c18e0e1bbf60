/**
 * Moves of VMs between hosts. A move is a field of the VM. Its host stops the VM and removes it, and the assignment
 * ends only when that host confirms this. So a move never runs a VM twice. `live.ts` has moves without a stop.
 */
import { z } from 'zod';
import { weighingSchema } from '../placement/weighing.ts';
import { vmNameSchema } from '../vm/vm-name.ts';
import { liveMigrationSchema } from './live.ts';

/**
 * Why a VM moves, unless it is preempted or has outgrown its host: its host is drained or evacuated, a user moves it,
 * or a plan to rebalance the cluster does.
 */
export const moveCauseSchema = z.enum(['drain', 'evacuate', 'migrate', 'rebalance']);
/** Why a VM moves. */
export type MoveCause = z.infer<typeof moveCauseSchema>;

/**
 * Progress of a move. `prepare`: the VM still runs, and the target reserves capacity and builds it. `leave`: its host
 * stops and removes it. `copy`: only its volumes are left on the host, and the target copies them. After that the
 * target has the VM. A live migration goes from `prepare` to `stream`: the VM still runs, and the target receives its
 * volumes and memory.
 */
export const moveStepSchema = z.enum(['prepare', 'leave', 'copy', 'stream']);
/** Progress of a move. */
export type MoveStep = z.infer<typeof moveStepSchema>;

/** A VM that is leaving its host. */
export const movingSchema = z.discriminatedUnion('cause', [
  /** Preempted by a more important VM. It leaves even if it fits nowhere else. */
  z.strictObject({ cause: z.literal('preempted'), for: vmNameSchema }),
  /** Its build needs more resources than its host has, so the host does not start it. */
  z.strictObject({ cause: z.literal('outgrown') }),
  z.strictObject({
    cause: moveCauseSchema,
    step: moveStepSchema,
    /** Raft index at which the move began. Identifies it among all moves of the VM. */
    index: z.int().min(1),
    /** The host that reserves capacity for the VM. Absent for a stopped VM, which needs none until it starts. */
    targetId: z.int().min(1).optional(),
    /** Wall clock of the start, for display. */
    sinceMs: z.number(),
    /** The comparison of hosts that led to this target. */
    weighing: weighingSchema.optional(),
    /** Bytes of its volumes that the target has copied, as last reported. Absent before the first report. */
    copiedBytes: z.int().min(0).optional(),
    /** Set while it is a live migration. */
    live: liveMigrationSchema.optional(),
    /** Why a running VM migrates offline. Absent if the user asked for that. */
    whyCold: z.string().max(256).optional(),
    /** Set if the VM was given a host only for this move; see `machine/move/parked.ts`. */
    wasParked: z.literal(true).optional(),
  }),
]);
/** A VM that is leaving its host. */
export type Moving = z.infer<typeof movingSchema>;
/** A requested move, as opposed to a preemption or an outgrown host. */
export type Move = Extract<Moving, { step: MoveStep }>;

/** Why the last move of a VM failed. */
export const moveFailureSchema = z.strictObject({
  /** The host that it should have moved to. */
  hostId: z.int().min(1),
  message: z.string().max(256),
  /** Wall clock of the failure. Drains and plans leave the VM alone for a while after it. */
  atMs: z.number(),
  /** For a live migration: the index at which it began. */
  liveIndex: z.int().min(1).optional(),
  /**
   * Set if the VM no longer fitted on its target. The transfer itself did not fail, so a drain may try a live migration
   * again.
   */
  isUnfit: z.literal(true).optional(),
});

/** Maximum number of VMs that move together. */
export const TOGETHER_MAX = 16;

/** Time in ms after a failed move during which only a user may move the VM again. */
export const MOVE_RETRY_MS = 60_000;

interface MayMove {
  readonly moving?: Moving | undefined;
}

/** Returns a VM's move. Undefined if it has none, or leaves because it is preempted or has outgrown its host. */
export function moveOf({ moving }: MayMove): Move | undefined {
  return moving !== undefined && 'step' in moving ? moving : undefined;
}

/** Returns the name of the VM that preempted this VM. */
export function preemptedBy({ moving }: MayMove): string | undefined {
  return moving?.cause === 'preempted' ? moving.for : undefined;
}

/** Whether a VM's host must stop and remove the VM. */
export function isLeaving({ moving }: MayMove): boolean {
  return moving !== undefined && (!('step' in moving) || moving.step === 'leave' || moving.step === 'copy');
}

/** Returns a VM's move while a live migration is copying it (the step `stream`). */
export function streamOf(vm: MayMove): Move | undefined {
  const move = moveOf(vm);
  return move?.step === 'stream' ? move : undefined;
}

/**
 * Whether a drain must still wait before it retries this failed move. After a failed live migration it does not wait,
 * and tries an offline migration at once.
 */
export function delaysDrain({ atMs, liveIndex }: z.infer<typeof moveFailureSchema>, wallMs: number): boolean {
  return liveIndex === undefined && wallMs >= atMs && wallMs < atMs + MOVE_RETRY_MS;
}

/** Returns the id of the host that reserves capacity for a VM's move. */
export function moveTargetId(vm: MayMove): number | undefined {
  return moveOf(vm)?.targetId;
}

/**
 * Whether a VM is assigned to a host or is moving to it. Check this before deleting anything of the VM from that host.
 */
export function isExpectedOn(
  vm: MayMove & { readonly assignment: { readonly hostId: number } | null },
  hostId: number,
): boolean {
  return vm.assignment?.hostId === hostId || moveTargetId(vm) === hostId;
}

/** The VM without its move. Used when its host or target changes in another way. */
export function withoutMove<T extends MayMove>(vm: T): Omit<T, 'moving'> {
  if (vm.moving === undefined) return vm;
  const { moving: _moving, ...rest } = vm;
  return rest;
}
