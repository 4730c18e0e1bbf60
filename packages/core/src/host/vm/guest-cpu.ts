/** Gives each start its CPU, and blocks it while the host cannot. */

import { inForce } from '../../machine/in-force.ts';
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
  /** What it knows of itself. After a reboot, the log may still have the facts from before. */
  readonly facts?: HostFacts | undefined;
}

function processorOf({ state, hostId, facts }: CpuHost): Processor | undefined {
  const own = (facts ?? state.host(hostId)?.facts)?.processor;
  if (own === undefined || inForce(state, 7)) return own;
  // An older build must be able to repeat the CPU.
  return { id: own.id, models: own.models, flags: own.flags };
}

/** Why a VM must not start here now. */
export function cpuBlocker(host: CpuHost, { spec }: Vm): StartBlocker | undefined {
  const doubt = host.facts?.doubt;
  if (doubt?.holdsStarts === true) {
    return { phase: 'building', reason: 'WaitsForProbe', message: `waits for its host: ${doubt.message}` };
  }
  const problem = cpuProblem(processorOf(host), spec.cpu);
  return (
    problem && { phase: 'failed', reason: 'CpuMissing', message: `its host lacks ${problem.lacks}: ${problem.wayOut}` }
  );
}

/** A receiver hides what its host has beyond the guest's CPU. The guest gains what it cannot hide. */
function received(booted: BootState, { spec }: Vm, here: Processor): BootState {
  const gained = surplusOf(booted, here).filter((flag) => !isNameable(flag, spec));
  if (gained.length === 0) return booted;
  return { ...booted, features: CPU_FEATURES.pack([...CPU_FEATURES.unpack(booted.features), ...gained]) };
}

/** The action, with the guest's CPU if it is a start. A receiver's start already says what the guest has booted on. */
export function withCpu(host: CpuHost, vm: Vm, action: DriverAction): DriverAction {
  const here = processorOf(host);
  if (action.type !== 'start' || here === undefined) return action;
  const booted = action.bootState ? received(action.bootState, vm, here) : bootStateOn(host.state, vm, here);
  return { ...action, cpu: { booted, here }, ...(isMovable(host.state, vm) && { bootState: booted }) };
}

/** What to report of a running guest. Without a record, it has this host's features. */
export function reportedBootState(host: CpuHost, booted: BootState): BootState {
  if (booted.processor === EMULATED || (booted.cpu ?? booted.features) !== undefined) return booted;
  const { features, kernelFlags } = processorOf(host) ?? {};
  if (features !== undefined) return { ...booted, features };
  return kernelFlags === undefined ? booted : { ...booted, kernelFlags };
}
