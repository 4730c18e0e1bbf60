/** Sets the clock of a guest, which stands still while QEMU pauses it. */
import { type GuestAgent, unlessRefused } from './client.ts';

/** An offset up to this many ms is not corrected. */
const TOLERANCE_MS = 50;
/** A reading with a larger error in ms does not show that a clock is right. */
const ERROR_MAX_MS = 100;
const READINGS = 3;
/** Maximum number of corrections. On a busy host, the time that was sent may be outdated when it arrives. */
const CORRECTIONS = 3;

/** Returns the guest's clock minus the host's, and the margin of error. It uses the quickest of a few readings. */
export async function readClock(agent: GuestAgent): Promise<{ offsetMs: number; errorMs: number }> {
  let best = { offsetMs: 0, errorMs: Number.POSITIVE_INFINITY };
  for (let count = 0; count < READINGS; count += 1) {
    const began = performance.now();
    const guestMs = (await agent.execute('guest-get-time')) / 1e6;
    const errorMs = (performance.now() - began) / 2;
    if (errorMs < best.errorMs) best = { offsetMs: guestMs + errorMs - Date.now(), errorMs };
  }
  return best;
}

/** Sets the guest's clock to the host's time. Resolves only after a reading has confirmed that they agree. */
export async function setClock(agent: GuestAgent): Promise<void> {
  let wasRefused = false;
  for (let count = 0; ; count += 1) {
    const { offsetMs, errorMs } = await readClock(agent);
    if (Math.abs(offsetMs) <= TOLERANCE_MS + errorMs) {
      if (errorMs <= ERROR_MAX_MS) return;
      throw new Error('the guest answers too slowly to compare its clock');
    }
    if (count === CORRECTIONS) throw new Error(`its clock still differs by ${Math.round(offsetMs)} ms`);
    // In a guest without hwclock, `guest-set-time` reports an error. New agents still set the clock. Older ones do not,
    // so GNU `date` is the fallback.
    if (wasRefused) {
      const pid = await unlessRefused(agent.start(`date -s '${(-offsetMs / 1000).toFixed(3)} seconds'`));
      if (pid !== undefined) await agent.ended(pid);
      wasRefused = false;
    } else {
      const time = Math.round(Date.now() + errorMs) * 1e6;
      wasRefused = (await unlessRefused(agent.execute('guest-set-time', { time }))) === undefined;
    }
  }
}
