/**
 * Decides when a guest must be paused for lack of disk space. QEMU does that itself. Other hypervisors fail the guest's write,
 * and cloud-hypervisor even confirms one of which only a part has fitted.
 */

const MIB = 1_048_576;
/** The free space below which guests are paused: this share of the disk, up to a limit. */
const MARGIN = { share: 0.05, maxBytes: 512 * MIB };
/** Guests continue with this multiple of the margin, so that they do not flap. */
const RESUME_FACTOR = 1.5;
/** The rate, in bytes per ms, at which a disk may fill without a write being lost. It is 2 GiB/s. */
export const FILL_RATE_MAX = (2_048 * MIB) / 1_000;
/** The range of the time in ms between two measurements. */
const LOOK_MS = { min: 100, max: 30_000 };
/** With less, a write may have failed already. */
const EMPTY_BYTES = MIB;

/** A file system or a pool in which the disks of a guest can grow. */
export interface Room {
  readonly sizeBytes: number;
  readonly freeBytes: number;
}

export interface Headroom {
  readonly mustPause: boolean;
  readonly hasRunOut: boolean;
  /** When to measure again. */
  readonly nextMs: number;
}

/** `isPaused` says that the guest is paused for lack of space already. */
export function headroomIn(rooms: readonly Room[], isPaused: boolean): Headroom {
  const spareBytes = Math.min(
    ...rooms.map(({ sizeBytes, freeBytes }) => {
      const marginBytes = Math.min(MARGIN.maxBytes, MARGIN.share * sizeBytes);
      return freeBytes - marginBytes * (isPaused ? RESUME_FACTOR : 1);
    }),
  );
  return {
    mustPause: spareBytes < 0,
    hasRunOut: rooms.some(({ freeBytes }) => freeBytes < EMPTY_BYTES),
    nextMs: Math.min(LOOK_MS.max, Math.max(LOOK_MS.min, spareBytes / FILL_RATE_MAX)),
  };
}
