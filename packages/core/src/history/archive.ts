/**
 * Stores the usage history of one host, VM or pool in a fixed number of bytes: a ring buffer of minutes and one of half
 * hours. A step is one such interval. Its time determines its slot, and the slot also stores that time. So nothing has
 * to expire, and there is no write position that could be wrong.
 *
 * The bytes of a slot, little-endian:
 * - 0 to 3: the number of the step since 1970
 * - 4 to 9: the number of samples of each metric
 * - 12 to 59: average and peak of each metric, as 32-bit floats
 * - 60 to 63: a checksum. A slot without a valid one is a gap.
 */
import { consolidated, type Figure, GAP, MINUTE_MS, MINUTE_SAMPLES_MAX, merged, type Step, startOf } from './steps.ts';

/** Maximum number of metrics of one archive. */
export const METRICS_MAX = 6;
const SLOT_BYTES = 64;
const CHECKSUM_AT = 60;
/** Slots of a ring: 25.6 hours of minutes, or 32 days of half hours. */
const SLOTS = 1536;
/** The size of an archive. */
export const ARCHIVE_BYTES = 2 * SLOTS * SLOT_BYTES;
/** The unit in which changes are written. */
export const PAGE_BYTES = 4096;
/** The seed of each checksum. A new layout needs a new number, so that slots of the old layout read as gaps. */
const LAYOUT_SEED = 0x6e337801;

interface Ring {
  readonly stepMs: number;
  readonly offset: number;
}
const MINUTES: Ring = { stepMs: MINUTE_MS, offset: 0 };
const HALF_HOURS: Ring = { stepMs: 30 * MINUTE_MS, offset: SLOTS * SLOT_BYTES };

/** The step lengths of views, in seconds. A view uses the first that gives at most `POINTS_MAX` points. */
const VIEW_STEPS = [60, 300, 1800, 7200];
const POINTS_MAX = 400;

/** Steps to add to an archive. */
export interface Steps {
  readonly minutes: readonly Step[];
  readonly halfHours?: readonly Step[];
}

/** A span of history. It has every step, and the last one is still in progress. */
export interface View {
  readonly stepSeconds: number;
  readonly steps: readonly Step[];
}

/** An archive in memory. It works on the given bytes, and any bytes are valid. */
export class Archive {
  readonly bytes: Uint8Array;
  readonly #data: DataView;
  /** The offsets of the pages that {@link add} has changed. */
  readonly changedPages = new Set<number>();

  constructor(bytes: Uint8Array = new Uint8Array(ARCHIVE_BYTES)) {
    this.bytes = bytes;
    this.#data = new DataView(bytes.buffer, bytes.byteOffset, ARCHIVE_BYTES);
  }

  /**
   * Merges steps into the archive, and derives their half hours. If two steps compete for one slot, the one nearer to
   * `wallMs` stays.
   */
  add({ minutes, halfHours = [] }: Steps, wallMs: number): void {
    for (const step of minutes) this.#put(MINUTES, step, wallMs);
    for (const step of halfHours) this.#put(HALF_HOURS, step, wallMs);
    for (const atMs of new Set(minutes.map((one) => startOf(one.atMs, HALF_HOURS.stepMs))))
      this.#put(HALF_HOURS, this.#consolidate(MINUTES, atMs, HALF_HOURS.stepMs), wallMs);
  }

  /** Returns all stored steps, to merge them into another archive. */
  steps(): Required<Steps> {
    const all = (ring: Ring): Step[] =>
      Array.from({ length: SLOTS }, (_, slot) => this.#read(ring, slot)).filter((step) => step !== undefined);
    return { minutes: all(MINUTES), halfHours: all(HALF_HOURS) };
  }

  /** Returns the history of the last `seconds` before `wallMs`, in the shortest steps that fit. */
  view(seconds: number, wallMs: number): View {
    // Steps below half an hour need the ring of minutes to cover the whole span, with ten slots to spare.
    const fitsMinutes = seconds * 1000 < (SLOTS - 10) * MINUTE_MS;
    const fits = (step: number) => seconds / step <= POINTS_MAX && (fitsMinutes || step * 1000 >= HALF_HOURS.stepMs);
    const stepSeconds = VIEW_STEPS.find(fits) ?? Math.max(...VIEW_STEPS);
    const stepMs = stepSeconds * 1000;
    const ring = stepMs < HALF_HOURS.stepMs ? MINUTES : HALF_HOURS;
    const steps: Step[] = [];
    for (let atMs = startOf(wallMs - seconds * 1000, stepMs); atMs <= wallMs; atMs += stepMs)
      steps.push(this.#consolidate(ring, atMs, stepMs));
    return { stepSeconds, steps };
  }

  /** Combines the stored steps of a ring within `spanMs` from `atMs` into one step. */
  #consolidate(ring: Ring, atMs: number, spanMs: number): Step {
    const parts: Step[] = [];
    for (let partMs = Math.max(0, atMs); partMs < atMs + spanMs; partMs += ring.stepMs) {
      const found = this.#read(ring, (partMs / ring.stepMs) % SLOTS);
      if (found?.atMs === partMs) parts.push(found);
    }
    return consolidated(atMs, parts);
  }

  /** Writes a step into its slot, merged with an earlier record of the same step. */
  #put(ring: Ring, step: Step, wallMs: number): void {
    const stepNumber = step.atMs / ring.stepMs;
    // Skip steps whose number does not fit into 32 bits, and steps without samples.
    if (stepNumber !== stepNumber >>> 0 || step.figures.every(({ samples }) => samples === 0)) return;
    const stored = this.#read(ring, stepNumber % SLOTS);
    if (stored !== undefined && Math.abs(stored.atMs - wallMs) < Math.abs(step.atMs - wallMs)) return;
    const { figures } = stored?.atMs === step.atMs ? merged(stored, step) : step;
    const data = this.#data;
    const at = ring.offset + (stepNumber % SLOTS) * SLOT_BYTES;
    data.setUint32(at, stepNumber, true);
    data.setUint16(at + 10, 0);
    for (let metric = 0; metric < METRICS_MAX; metric++) {
      const { samples, average, peak } = figures[metric] ?? GAP;
      data.setUint8(at + 4 + metric, samples);
      data.setFloat32(at + 12 + 8 * metric, average, true);
      data.setFloat32(at + 16 + 8 * metric, peak, true);
    }
    const checksum = this.#checksum(at);
    if (stored === undefined || checksum !== data.getUint32(at + CHECKSUM_AT, true))
      this.changedPages.add(at - (at % PAGE_BYTES));
    data.setUint32(at + CHECKSUM_AT, checksum, true);
  }

  #read(ring: Ring, slot: number): Step | undefined {
    const data = this.#data;
    const at = ring.offset + slot * SLOT_BYTES;
    const stepNumber = data.getUint32(at, true);
    if (stepNumber % SLOTS !== slot || data.getUint32(at + CHECKSUM_AT, true) !== this.#checksum(at)) return undefined;
    const samplesMax = (ring.stepMs / MINUTE_MS) * MINUTE_SAMPLES_MAX;
    const figures: Figure[] = [];
    for (let metric = 0; metric < METRICS_MAX; metric++) {
      const samples = data.getUint8(at + 4 + metric);
      const average = data.getFloat32(at + 12 + 8 * metric, true);
      const peak = data.getFloat32(at + 16 + 8 * metric, true);
      // Validate the figures despite the checksum, because the bytes may come from another host.
      const isValid = samples > 0 && samples <= samplesMax && average >= 0 && average <= peak && Number.isFinite(peak);
      figures.push(isValid ? { samples, average, peak } : GAP);
    }
    return { atMs: stepNumber * ring.stepMs, figures };
  }

  /**
   * Computes the checksum of a slot. Each round is invertible, so a change within one word always changes the result.
   */
  #checksum(slotAt: number): number {
    let sum = LAYOUT_SEED;
    for (let at = slotAt; at < slotAt + CHECKSUM_AT; at += 4) {
      sum = Math.imul(sum ^ this.#data.getUint32(at, true), 0x9e3779b1);
      sum ^= sum >>> 15;
    }
    return sum >>> 0;
  }
}
