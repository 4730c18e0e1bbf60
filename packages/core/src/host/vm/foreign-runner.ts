/** Notices a runner that `microvm -u` or `microvm.deploy` has installed in place of n3x's build. */
import type { Evaluated } from '../../model/vm/revision.ts';
import { buildGeneration, isPrebuilt, type Vm } from '../../model/vm/vm.ts';
import { wantedBuild } from '../../model/vm/wanted-build.ts';
import type { ObservedVm } from '../../ports/driver.ts';

/** The runner that the VM has booted or will boot, if n3x did not build it. */
export function foreignRunnerOf(vm: Vm, found: ObservedVm | undefined): string | undefined {
  if (found === undefined) return undefined;
  const { currentRunner, bootedRunner, built, managed } = found;
  const recordedForeign = vm.status.foreignRunner;
  // A running foreign runner counts until its process ends, unless n3x has built the same runner since.
  if (recordedForeign !== undefined && recordedForeign === bootedRunner && recordedForeign !== built?.runner)
    return recordedForeign;
  // The driver reports `built` only if n3x's own build has produced `currentRunner`.
  if (built !== undefined || currentRunner === undefined) return undefined;
  if (currentRunner === recordedForeign) return recordedForeign;
  const isInstalled = managed?.epoch === vm.assignment?.epoch && (managed?.builtGeneration ?? 0) >= buildGeneration(vm);
  const expected = isInstalled ? expectedRunner(vm) : undefined;
  return expected === undefined || expected === currentRunner ? undefined : currentRunner;
}

/** Whether a generation without n3x has installed its own runner for a guest that a host's deploys update. */
export function hasReplacedRunner(vm: Vm, found: ObservedVm): boolean {
  const { source } = vm.spec;
  if (source.kind !== 'flake' || !isPrebuilt(source)) return false;
  return found.currentRunner !== source.ref && foreignRunnerOf(vm, found) !== undefined;
}

/** Returns the runner that the log expects the VM to have installed. */
function expectedRunner(vm: Vm): string | undefined {
  const restored = vm.revision?.restores === undefined ? undefined : vm.revision.runner;
  return wantedBuild(vm)?.runner ?? restored ?? vm.status.built?.runner;
}

/** Strips from an evaluation where the guest keeps data, because a foreign runner may keep data elsewhere too. */
export function withUnknownData({ vcpu, memoryMib, taps, macs, guest }: Evaluated): Evaluated {
  return { vcpu, memoryMib, ...(taps && { taps }), ...(macs && { macs }), ...(guest && { guest }) };
}
