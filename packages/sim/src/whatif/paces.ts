/** Estimates each VM's pace (how long it takes to build and to boot) from the VM's events in the real cluster. */
import type { Range } from '@n3x/core/api/whatif';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { vmPhaseSchema } from '@n3x/core/model/vm/vm';

/** The durations for one VM. A duration is absent when the events do not show it. */
export interface Pace {
  buildMs?: Range;
  bootMs?: Range;
}

/** A few samples understate the spread. So a range goes from half of the shortest to twice the longest. */
const SPREAD = 2;
/** A longer step, in ms, is more likely a wrong clock or a wait for a person. */
const STEP_MAX_MS = 1_800_000;

/** Widens a range to cover half to twice the measured `ms`, without exceeding the given maximum. */
function widened(range: Range | undefined, ms: number, maxMs = Number.POSITIVE_INFINITY): Range {
  const [low, high] = range ?? [ms, ms];
  const top = Math.min(maxMs, Math.max(high, ms * SPREAD));
  return [Math.floor(Math.min(low, ms / SPREAD, top)), Math.ceil(top)];
}

/** Measures the pace of each VM from the times between its phase changes. The keys are the VMs' names. */
export function pacesOf(state: ClusterState): Map<string, Pace> {
  const paces = new Map<string, Pace>();
  const currentSteps = new Map<string, { readonly step: string; readonly atMs: number }>();
  for (const { about, reason, message, atMs } of state.events()) {
    const vm = about.kind === 'vm' ? state.vm(about.name) : undefined;
    if (vm === undefined || atMs < vm.createdAtMs) continue;
    // The message of a phase change begins with the new phase. An assignment starts the build, unless it is a move (its
    // message contains ", off "), whose target has built the VM beforehand.
    const step = reason === 'Assigned' && !message.includes(', off ') ? 'building' : (message.split(':')[0] ?? '');
    if (!vmPhaseSchema.safeParse(step).success && reason !== 'Assigned') continue;
    const last = currentSteps.get(vm.name);
    currentSteps.set(vm.name, { step, atMs });
    // Skip implausible durations, since two hosts with different clocks may have written the two events.
    if (last === undefined || atMs < last.atMs || atMs - last.atMs > STEP_MAX_MS) continue;
    const pace = paces.get(vm.name) ?? {};
    const ms = atMs - last.atMs;
    if (last.step === 'building' && step === 'starting') pace.buildMs = widened(pace.buildMs, ms);
    // Limits the boot to 90% of the ready timeout, because a boot that exceeds the timeout would count as a failure.
    const maxBootMs = vm.spec.readyTimeoutSeconds * 900;
    if (last.step === 'starting' && step === 'running') pace.bootMs = widened(pace.bootMs, ms, maxBootMs);
    paces.set(vm.name, pace);
  }
  return paces;
}

/** The times for one run. The first two seeds take the two extremes, so that even a few runs show the whole range. */
export function pacesFor(seed: number, paces: ReadonlyMap<string, Pace>): ReadonlyMap<string, Pace> {
  if (seed > 2) return paces;
  const extremeOf = ([low, high]: Range): Range => (seed === 1 ? [high, high] : [low, low]);
  const extreme = ({ buildMs, bootMs }: Pace): Pace => ({
    ...(buildMs && { buildMs: extremeOf(buildMs) }),
    ...(bootMs && { bootMs: extremeOf(bootMs) }),
  });
  return new Map([...paces].map(([name, pace]) => [name, extreme(pace)]));
}
