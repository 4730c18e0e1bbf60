/**
 * The kinds of copies of a VM's data, and a check of their times. This file has no schema, so that n3xctl can load it
 * cheaply.
 */

export const COPY_KINDS = ['backup', 'replica', 'snapshot'] as const;
export type CopyKind = (typeof COPY_KINDS)[number];

/** The clocks of two hosts may differ by this many ms. */
const CLOCK_SLACK_MS = 60_000;

/** Whether a time is in the future. Then a clock has jumped, and the true age is unknown. */
export function isInFuture(atMs: number, wallMs: number): boolean {
  return atMs - wallMs > CLOCK_SLACK_MS;
}
