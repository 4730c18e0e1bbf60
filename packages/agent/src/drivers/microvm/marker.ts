/**
 * The marker: `n3x.json`, next to a VM's `flake` and `current`. It holds what n3x knows about a VM that it manages on
 * this host. n3x leaves VMs without this file alone.
 */

import { join } from 'node:path';
import { RESTART_TIMES_MAX } from '@n3x/core/ports/driver';
import { z } from 'zod';
import { writeFileAtomically } from '../../base/atomic-file.ts';
import { readTrusted } from '../../base/guarded-files.ts';

/** Name of the file in the VM's state directory. */
export const MARKER_FILE = 'n3x.json';

/** A process of the VM, with enough detail to tell it from a later process with the same pid. */
const runSchema = z.strictObject({
  /**
   * The id of this start. With `direct`, it is random, and the process has it in its environment as `N3X_RUN_ID`. With
   * `systemd`, it is the unit's `InvocationID`, and empty until the process runs.
   */
  id: z.string(),
  supervisor: z.enum(['direct', 'systemd']),
  /** Set for a process that n3x did not start, and that therefore has no `N3X_RUN_ID`. */
  unmarked: z.literal(true).optional(),
  /** Null while the start has begun but the pid is not known yet. */
  pid: z.int().min(2).nullable(),
  /** Field 22 of `/proc/<pid>/stat`: clock ticks between the boot of the host and the start of the process. */
  startTicks: z.string().nullable(),
  /** `/proc/sys/kernel/random/boot_id` at the start. */
  bootId: z.string(),
  /** In the time of `Layout.markerMs`; markers of earlier versions have wall time. `startTicks` is exact. */
  startedAtMs: z.number(),
  /** The value of the VM's counter of requested restarts that this start fulfils. */
  restarts: z.int(),
  /** Store path of the runner that was started. */
  runner: z.string(),
  /** Size of `console.log` at the start. Everything after it belongs to this run. */
  consoleOffset: z.int().min(0),
  /** A stop was requested, so the end of the process is not a failure. */
  stopping: z.boolean(),
  /** Whether the guest was seen ready. */
  readySeen: z.boolean(),
  /** Set while the guest is unhealthy: the message of its probe when that was detected. */
  unhealthySaid: z.string().optional(),
});
/** A process of the VM. */
export type Run = z.infer<typeof runSchema>;

const markerSchema = z.strictObject({
  format: z.literal(1),
  uid: z.string(),
  epoch: z.int(),
  /** The generation that the current runner was built for. Zero before the first build. */
  builtGeneration: z.int(),
  /** SHA-256 of everything that the runner was built from. The same input needs no new build. */
  inputHash: z.string().optional(),
  /** The value of the VM's counter of requested restarts at the last start. */
  restarts: z.int(),
  /** Generation of the VM at the last start. */
  startedGeneration: z.int().optional(),
  /** The times at which the VM was started again because its process had ended, oldest first, as in `startedAtMs`. */
  again: z.array(z.number()).max(RESTART_TIMES_MAX).optional(),
  /** Volume images that existed after a start. They hold data and must not be recreated when missing. */
  volumes: z.array(z.string()),
  /** The resources that the built configuration needs. */
  evaluated: z.strictObject({ vcpu: z.int(), memoryMib: z.int(), disks: z.int().optional() }).optional(),
  /** The current process. Null if there is none. */
  run: runSchema.nullable(),
  lastExit: z
    .strictObject({
      code: z.int().nullable(),
      /**
       * The signal that ended the process. With `unhealthy`, this holds QEMU's state of a crashed guest instead. That
       * has no separate field, because an earlier n3xd would refuse one.
       */
      signal: z.string().nullable(),
      /** A time as in `startedAtMs`. */
      atMs: z.number(),
      unhealthy: z.literal(true).optional(),
    })
    .optional(),
});
/** What n3x knows of a VM on this host. */
export type Marker = z.infer<typeof markerSchema>;

/** Why a VM starts. */
export interface StartCause {
  /** The VM's counter of requested restarts. */
  readonly restarts: number;
  readonly generation: number;
  /** Whether it restarts because its process had ended. */
  readonly again: boolean;
  /** Whether the fencing watchdog must freeze or kill it when the host's lease runs out. */
  readonly fenced: boolean;
  /** Whether the guest counts as ready once it notifies its unit. */
  readonly notified?: boolean;
  /** The time that its guest may take to shut down. */
  readonly stopSeconds?: number;
  /** The folder of the control group in which its process must run. A unit has its group anyway. */
  readonly group?: string | undefined;
}

/** The marker of a VM that is about to start. Clears its last exit and updates its restart history. */
export function withStart(marker: Marker, { restarts, generation, again }: StartCause, run: Run): Marker {
  const { lastExit: _, again: before = [], ...rest } = marker;
  const times = again ? [...before, run.startedAtMs].slice(-RESTART_TIMES_MAX) : [];
  return { ...rest, restarts, startedGeneration: generation, again: times, run };
}

/**
 * Undoes {@link withStart} after a failed start: the last exit, the restart history and the counters are again those of
 * `before`. A marker that still has a run stays as it is.
 */
export function withoutStart(marker: Marker, before: Marker): Marker {
  if (marker.run !== null) return marker;
  const { lastExit: _exit, again: _again, startedGeneration: _generation, ...rest } = marker;
  const { lastExit, again, startedGeneration, restarts } = before;
  return {
    ...rest,
    restarts,
    ...(startedGeneration === undefined ? {} : { startedGeneration }),
    ...(again === undefined ? {} : { again }),
    ...(lastExit === undefined ? {} : { lastExit }),
  };
}

/** Reads a VM's marker, like {@link readTrusted}. Throws when it cannot be read or parsed. */
export async function readMarker(directory: string, mustBeOwn = false): Promise<Marker | undefined> {
  const text = await readTrusted(join(directory, MARKER_FILE), mustBeOwn);
  return text === undefined ? undefined : markerSchema.parse(JSON.parse(text));
}

/** Writes a VM's marker. Durable when it resolves. */
export async function writeMarker(directory: string, marker: Marker): Promise<void> {
  await writeFileAtomically(join(directory, MARKER_FILE), `${JSON.stringify(marker, null, 2)}\n`, 0o644);
}
