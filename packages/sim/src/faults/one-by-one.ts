/**
 * Generates faults that never overlap. Each fault hits a healthy cluster, so any damage can be attributed to that fault
 * alone.
 */
import type { Random } from '@n3x/core/base/random';
import { GUEST_SHUTDOWN_MS } from '../world/orderly-stop.ts';
import type { Fault, TimedFault } from './fault-kinds.ts';

/** Time in ms that the cluster gets to recover after the end of a fault. */
export const RECOVERY_MS = 20_000;
/** Time in ms before the first fault, in which VMs start. */
const FIRST_FAULT_MS = 8_000;
/**
 * Minimum and maximum durations in ms of a fault, and of a restart of n3xd. The lease that covers a restart lasts
 * longer than the restart.
 */
const FAULT_DURATION_MS = [8_000, 40_000] as const;
const RESTART_MS = [1_000, 7_000] as const;

const LASTING_TYPES = [
  'stuck-disk',
  'small-packets',
  'isolate',
  'deaf',
  'mute',
  'stall',
  'broken-switch',
  'late-switch',
  'dead-switch',
] as const;

/** Time in ms until a fault is over; infinite if it never ends by itself. */
export function lastsMs(fault: Fault): number {
  if ('forMs' in fault) return fault.forMs ?? Number.POSITIVE_INFINITY;
  const downMs = ('downMs' in fault ? fault.downMs : undefined) ?? Number.POSITIVE_INFINITY;
  return downMs + (fault.type === 'shutdown' ? GUEST_SHUTDOWN_MS : 0);
}

/** Faults for `durationMs` among `names`, ordered by time. `only` limits them to one type. */
export function oneByOne(
  random: Random,
  names: readonly string[],
  durationMs: number,
  only?: Fault['type'],
): TimedFault[] {
  const randomBetween = ([min, max]: readonly [number, number]): number => min + random.below(max - min);
  const faults: TimedFault[] = [];
  for (let atMs = FIRST_FAULT_MS + random.below(2_000); atMs < durationMs;) {
    const host = random.below(2) === 0 ? 'leader' : (names[random.below(names.length)] ?? 'leader');
    const forMs = randomBetween(FAULT_DURATION_MS);
    const kinds: readonly Fault[] = [
      ...LASTING_TYPES.map((type) => ({ type, host, forMs })),
      ...(['crash', 'power', 'shutdown'] as const).map((type) => ({ type, host, downMs: forMs })),
      { type: 'shutdown', host: 'all', downMs: forMs },
      { type: 'stop', host, downMs: randomBetween(RESTART_MS) },
      // `no-fence` is drawn only on request.
      ...(only === 'no-fence' ? [{ type: only, host, forMs }] : []),
      // The network switch between all hosts fails.
      { type: 'partition', groups: names.map((name) => [name]), forMs },
    ];
    const allowed = kinds.filter(({ type }) => type === (only ?? type));
    const fault = allowed[random.below(allowed.length)] ?? { type: 'heal' };
    faults.push({ atMs, fault });
    atMs += lastsMs(fault) + RECOVERY_MS + 1_000;
  }
  return faults;
}
