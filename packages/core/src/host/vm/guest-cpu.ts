/** Chooses the guest's CPU for each start, and blocks the start while the host cannot provide that CPU. */

import { bootStateOn } from '../../machine/move/boot-state.ts';
import { isMovable } from '../../machine/move/obstacles.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { HostFacts } from '../../model/host/host.ts';
import { type BootState, EMULATED, type Processor } from '../../model/move/live.ts';
import { cpuProblem } from '../../model/placement/cpu-choice.ts';
import { isNameable, surplusOf } from '../../model/placement/cpu-features.ts';
import { CPU_FEATURES } from '../../model/placement/cpu-names.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { DriverAction } from '../../ports/driver.ts';
import type { StartBlocker } from '../volumes/start-blocker.ts';

/** The host that starts a guest. */
export interface CpuHost {
  readonly state: ClusterState;
  readonly hostId: number;
  /** The facts that the host has found locally. After a reboot, the log may still have the facts from before. */
  readonly facts?: HostFacts | undefined;
}

function processorOf({ state, hostId, facts }: CpuHost): Processor | undefined {
  return (facts ?? state.host(hostId)?.facts)?.processor;
}

/** Why a VM must not start here now. */
export function cpuBlocker(host: CpuHost, { spec }: Vm): StartBlocker | undefined {
  // `doubt` is set while a test of the host, such as that of KVM, gives no answer.
  const doubt = host.facts?.doubt;
  if (doubt?.holdsStarts === true) {
    return { phase: 'building', reason: 'WaitsForProbe', message: `waits for its host: ${doubt.message}` };
  }
  const problem = cpuProblem(processorOf(host), spec.cpu);
  return (
    problem && { phase: 'failed', reason: 'CpuMissing', message: `its host lacks ${problem.lacks}: ${problem.wayOut}` }
  );
}

/**
 * Returns the boot state (the virtual hardware that a guest booted with) of a guest that migrates live to this host.
 * The receiving QEMU turns off this host's extra CPU features by name. It may not know some of the names, so those
 * features are added to the guest's.
 */
function receivedBootState(booted: BootState, { spec }: Vm, hostProcessor: Processor): BootState {
  const gained = surplusOf(booted, hostProcessor).filter((flag) => !isNameable(flag, spec));
  if (gained.length === 0) return booted;
  return { ...booted, features: CPU_FEATURES.pack([...CPU_FEATURES.unpack(booted.features), ...gained]) };
}

/**
 * Adds the guest's CPU to a start action. The start of a live migration's receiver already has the state that the guest
 * booted with.
 */
export function withCpu(host: CpuHost, vm: Vm, action: DriverAction): DriverAction {
  const here = processorOf(host);
  if (action.type !== 'start' || here === undefined) return action;
  const booted = action.bootState ? receivedBootState(action.bootState, vm, here) : bootStateOn(host.state, vm, here);
  return { ...action, cpu: { booted, here }, ...(isMovable(vm) && { bootState: booted }) };
}

/** Returns the boot state to report for a running guest. If it records no CPU, this host's features are added. */
export function reportedBootState(host: CpuHost, booted: BootState): BootState {
  if (booted.processor === EMULATED || (booted.cpu ?? booted.features) !== undefined) return booted;
  const { features, kernelFlags } = processorOf(host) ?? {};
  if (features !== undefined) return { ...booted, features };
  return kernelFlags === undefined ? booted : { ...booted, kernelFlags };
}
