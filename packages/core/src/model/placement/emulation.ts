/** Guests for aarch64 on hosts of x86_64. QEMU emulates their processor, and Nix builds them through binfmt. */

import { usedDevices } from '../device/device-uses.ts';
import type { HostFacts } from '../host/host.ts';
import type { NixSystem } from '../names.ts';
import type { VmSpec } from '../vm/vm.ts';
import type { Placement } from './placement.ts';

/** The only system that n3x emulates. */
export const EMULATED_SYSTEM: NixSystem = 'aarch64-linux';
/** The feature of a host whose Nix builds for that system too. QEMU comes with the guest's runner. */
export const EMULATES = 'emulates-aarch64';

/** The system that a host of `hostSystem` must emulate for a VM. Undefined if the VM is native there, or allows no emulation. */
export function emulatedOn({ system, emulate }: Placement, hostSystem: NixSystem | undefined): NixSystem | undefined {
  return emulate === true && system !== hostSystem ? system : undefined;
}

/** Whether a host has the system that a VM asks for, or may emulate it. */
export function offersSystem(placement: Placement, facts: HostFacts | undefined): boolean {
  if (placement.system === undefined || placement.system === facts?.system) return true;
  return placement.emulate === true && facts?.features.includes(EMULATES) === true;
}

/** Why a spec cannot have `emulate`, in one line. */
export function emulationProblem(spec: VmSpec): string | undefined {
  const { source, placement } = spec;
  if (placement.emulate === undefined) return undefined;
  if (source.kind === 'flake') return '--emulate cannot change your own flake: set microvm.cpu there instead';
  if (source.boot !== undefined) return '--emulate needs a guest that Nix builds: leave out --image, --iso and --boot';
  if (placement.system !== EMULATED_SYSTEM)
    return `--emulate needs --system ${EMULATED_SYSTEM}: n3x emulates no other system`;
  if (source.hypervisor !== 'qemu') return `${source.hypervisor} cannot emulate a processor: use --hypervisor qemu`;
  if (usedDevices(spec).length === 0) return undefined;
  return 'an emulated guest gets no devices or folders of its host: leave out --device and --share';
}

/**
 * Returns why a host of a different architecture cannot emulate a VM. `lacking`: the VM allows emulation, but the host
 * lacks the feature. `unasked`: the host could, but the VM does not allow it. Undefined if allowing emulation would not
 * help.
 */
export function missingEmulation(spec: VmSpec, facts: HostFacts): 'lacking' | 'unasked' | undefined {
  if (spec.placement.emulate === true) return 'lacking';
  if (!facts.features.includes(EMULATES)) return undefined;
  const problem = emulationProblem({ ...spec, placement: { ...spec.placement, emulate: true } });
  return problem === undefined ? 'unasked' : undefined;
}
