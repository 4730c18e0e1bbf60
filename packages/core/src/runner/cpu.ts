/** Builds the value of QEMU's `-cpu` option (qemu-cpu-models(7)). */

import { type BootState, EMULATED, type Processor } from '../model/move/live.ts';
import { offersFlag, parseCpu } from '../model/placement/cpu-choice.ts';
import { isNameable, surplusOf } from '../model/placement/cpu-features.ts';
import { CPU_FEATURES, ENLIGHTENMENTS } from '../model/placement/cpu-names.ts';
import { BASIC_HYPER_V } from '../model/vm/hyper-v.ts';
import { bootOf, type VmSpec } from '../model/vm/vm.ts';

/** Returns the CPU model that exposes the host's whole processor, for a guest without a named model. */
function wholeProcessor({ processor }: BootState, { source }: VmSpec): string {
  if (processor === EMULATED) return 'max';
  // As in microvm.nix's runners: QEMU aborts if a microVM gets SGX.
  return bootOf(source) === undefined ? 'host,+x2apic,-sgx' : 'host';
}

/** Returns the Hyper-V enlightenment flags for the guest: the paravirtual features that speed up Windows. */
function enlightenments({ processor, hyperV }: BootState, { source }: VmSpec): string[] {
  const runnerDefaults = bootOf(source)?.os === 'windows' && processor !== EMULATED ? BASIC_HYPER_V : [];
  const flags = hyperV === undefined ? runnerDefaults : [...ENLIGHTENMENTS.unpack(hyperV)];
  // The number of tries after which a vCPU says that it waits for a lock.
  return flags.map((flag) => (flag === 'hv-spinlocks' ? `${flag}=0x1fff` : flag));
}

/**
 * Returns the `-cpu` value that gives a guest the CPU of `booted` on the processor `here`. Undefined if the runner's
 * own value already does that.
 */
export function cpuValue(booted: BootState, spec: VmSpec, here: Processor): string | undefined {
  const { cpu, flags = [], features, without, hyperV } = booted;
  const enabledFlags = cpu === undefined ? [] : [...flags, ...CPU_FEATURES.unpack(features)];
  const disabledFlags = [
    // QEMU refuses even to turn off a feature that it does not know.
    ...[...CPU_FEATURES.unpack(without)].filter((flag) => offersFlag(here, flag)),
    // Also turn off what this processor has beyond the one that the guest has booted on.
    ...surplusOf(booted, here).filter((flag) => isNameable(flag, spec)),
  ];
  if ((spec.cpu ?? cpu ?? hyperV) === undefined && disabledFlags.length === 0) return undefined;
  return [
    cpu ?? wholeProcessor(booted, spec),
    ...enabledFlags.map((flag) => `+${flag}`),
    ...disabledFlags.map((flag) => `-${flag}`),
    ...enlightenments(booted, spec),
    ...parseCpu(spec.cpu ?? '').settings,
  ].join();
}
