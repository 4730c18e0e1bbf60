/** Builds the status that a host reports for a VM. */
import { writtenIn } from '../../machine/fields-since.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { VmReport } from '../../machine/vm/commands.ts';
import { restartOf } from '../../model/vm/care.ts';
import { buildGeneration, isHalted, type Vm, type VmStatus } from '../../model/vm/vm.ts';
import type { DriverAction, ObservedVm } from '../../ports/driver.ts';
import type { BackoffView } from './backoff.ts';
import { hasLostBuild, seenUpdating } from './build-trial.ts';
import { recentRestarts } from './ended.ts';
import { foreignRunnerOf, withUnknownData } from './foreign-runner.ts';
import { type CpuHost, reportedBootState } from './guest-cpu.ts';
import type { Seen } from './seen.ts';
import { stopLimitOf } from './stop-limit.ts';
import { switchedRunnerOf } from './switching.ts';
import { type Clocks, seenDuring, seenRunning, seenStopBlocked } from './want.ts';

type Draft = { -readonly [Field in keyof VmStatus]: VmStatus[Field] };

/** The whole status of a VM, from its phase in `seen` and the driver's observation. */
export function statusOf(vm: Vm, seen: Seen, observed: ObservedVm | undefined, input: Clocks & CpuHost): VmStatus {
  const { bootMs, wallMs } = input;
  const own = observed?.managed?.uid === vm.uid ? observed : undefined;
  // The resources that an earlier build evaluated to do not apply to the wanted build.
  const hasWantedBuild = (own?.managed?.builtGeneration ?? 0) >= buildGeneration(vm);
  const evaluated = (hasWantedBuild ? own?.evaluated : undefined) ?? vm.status.evaluated;
  // A halted VM stays halted until a user wants it to run again, whatever else is reported.
  const halt = seen.halt ?? (own?.process === undefined && isHalted(vm) ? vm.status.halt : undefined);
  const built = builtOf(vm, own);
  const recentRestartCount = own === undefined ? 0 : recentRestarts(own, restartOf(vm.spec), bootMs);
  const status: Draft = {
    phase: seen.phase,
    reason: seen.reason.slice(0, 64),
    message: seen.message.slice(0, 1024),
    sinceMs: seen.phase === vm.status.phase ? vm.status.sinceMs : wallMs,
    observedGeneration: vm.generation,
    observedRestarts: own?.managed?.restarts ?? 0,
  };
  // Plain assignments, because every run does this for every VM, and spreads would take several times as long.
  if (own?.process !== undefined) status.pid = own.process.pid;
  if (own?.currentRunner !== undefined) status.currentRunner = own.currentRunner;
  if (own?.bootedRunner !== undefined) status.bootedRunner = own.bootedRunner;
  addSwitch(status, vm, seen, own);
  const foreignRunner = foreignRunnerOf(vm, own);
  if (foreignRunner !== undefined) status.foreignRunner = foreignRunner;
  if (evaluated !== undefined) status.evaluated = foreignRunner === undefined ? evaluated : withUnknownData(evaluated);
  if (built !== undefined) status.built = built;
  if (recentRestartCount !== 0) status.startedAgain = recentRestartCount;
  if (halt !== undefined) status.halt = halt;
  if (seen.waitIndex !== undefined) status.waitIndex = seen.waitIndex;
  if (own?.runState !== undefined) status.runState = own.runState;
  if (own?.killed !== undefined) status.killed = own.killed;
  if (own?.io !== undefined) status.io = own.io;
  if (own?.bootState !== undefined) status.bootState = reportedBootState(input, own.bootState);
  if (own?.emulated === true) status.emulated = true;
  if (own?.clockNotSet === true) status.clockNotSet = true;
  const failedUnits = failedUnitsOf(vm, own);
  if (failedUnits !== undefined) status.failedUnits = failedUnits;
  return status;
}

/** Adds the fields about a switch, which changes the guest's system without a reboot. */
function addSwitch(status: Draft, vm: Vm, seen: Seen, own: ObservedVm | undefined): void {
  const rebootCause = seen.rebootCause ?? vm.status.rebootCause;
  if (rebootCause?.generation === buildGeneration(vm)) status.rebootCause = rebootCause;
  if (own?.lastSwitch === undefined) return;
  const switchedRunner = switchedRunnerOf(own);
  if (switchedRunner !== undefined) status.switchedRunner = switchedRunner;
  if (own.lastSwitch.phase !== 'kept') status.switching = true;
}

/**
 * Returns the guest's failed systemd units. The last list stays until the guest reports a new one, even across a
 * restart or a move. Otherwise an update in between would be blamed for old failures. Only booting a new build clears
 * the list, because that build may report no units at all.
 */
function failedUnitsOf({ status, revision }: Vm, own: ObservedVm | undefined): VmStatus['failedUnits'] {
  if (own?.units?.isComplete === true) return [...own.units.failed];
  if (own?.units !== undefined)
    return [...(own.lastSwitch?.units?.failed ?? status.failedUnits ?? revision?.failedUnitsBefore ?? [])];
  const bootsNewBuild =
    revision?.state === 'pending' && own?.process !== undefined && own.bootedRunner !== status.bootedRunner;
  return bootsNewBuild ? undefined : status.failedUnits;
}

/** Inputs of the VM's build, as found on the host or as known before. */
function builtOf(vm: Vm, own: ObservedVm | undefined): VmStatus['built'] {
  const generation = buildGeneration(vm);
  if (own?.built === undefined || (own.managed?.builtGeneration ?? 0) < generation) return vm.status.built;
  const isNewerThanState = vm.spec.source.kind === 'inline' && (own.managed?.builtGeneration ?? 0) > vm.generation;
  if (isNewerThanState || hasLostBuild(vm, own)) return vm.status.built;
  // A build for a move counts once the driver has compared it with the old host's.
  if (own.managed?.epoch !== vm.assignment?.epoch) return vm.status.built;
  // The driver can only guess the state version of a user's own flake.
  const { stateVersion: _guessed, ...ofFlake } = own.built;
  const built = vm.spec.source.kind === 'inline' ? own.built : ofFlake;
  return { ...built, generation, rebuilds: vm.revision?.rebuilds ?? 0 };
}

/**
 * Returns the status as the cluster's command format (its version of the log's rules) would record it, so that fields
 * which the format omits do not count as a difference.
 */
export function statusInFormat(state: ClusterState, hostId: number, report: VmReport): VmStatus {
  const format = state.cluster?.commandFormat ?? 0;
  const written = writtenIn(format, { type: 'vmReport', hostId, reports: [report] });
  return written.reports[0]?.status ?? report.status;
}

/** The status of a VM with an action in progress. The previous build may keep running during a build. */
export function seenWhile(
  vm: Vm,
  action: DriverAction,
  found: ObservedVm | undefined,
  { backoff, bootMs }: Clocks & { readonly backoff: BackoffView },
): Seen {
  if (action.type === 'stop' && stopLimitOf(vm, found) === 'held') return seenStopBlocked(vm);
  const usual = seenDuring(action, vm.name, backoff);
  const memoryWaitText = usual.phase === 'building' ? found?.buildWaits : undefined;
  const seen: Seen =
    memoryWaitText === undefined ? usual : { phase: 'building', reason: 'WaitsForMemory', message: memoryWaitText };
  const { phase, reason, message } = vm.status;
  const keepsRunning =
    action.type === 'build' && found?.process !== undefined && found.managed?.epoch === vm.assignment?.epoch;
  // If QEMU has paused the guest (`runState`), now or at the last report, report the guest's present state and not the
  // build.
  if (keepsRunning && (found.runState ?? vm.status.runState) !== undefined) return seenRunning(vm, found, bootMs);
  return keepsRunning ? seenUpdating({ phase, reason, message }, seen) : seen;
}
