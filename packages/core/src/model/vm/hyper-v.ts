/** Which interfaces of Hyper-V a guest gets ("Hyper-V Enlightenments" in QEMU's manual). */

import type { Processor } from '../move/live.ts';
import { CPU_FEATURES, ENLIGHTENMENTS, namesIn } from '../placement/cpu-names.ts';

/** Windows gets these wherever there is KVM. They need nothing of the processor. */
export const BASIC_HYPER_V = namesIn('hv-relaxed hv-vapic hv-spinlocks hv-time hv-vpindex hv-synic hv-stimer');

/** The enlightenments that Windows gets in addition, from hardware revision 2 on. */
const ADDITIONAL_HYPER_V = namesIn(
  'hv-ipi hv-runtime hv-tlbflush hv-tlbflush-ext hv-frequencies hv-stimer-direct hv-xmm-input',
);

/** QEMU does not start if an enlightenment lacks its prerequisites. */
const PREREQUISITES: ReadonlyMap<string, readonly string[]> = new Map([
  ['hv-synic', ['hv-vpindex']],
  ['hv-stimer', ['hv-synic', 'hv-time']],
  ['hv-stimer-direct', ['hv-stimer']],
  ['hv-ipi', ['hv-vpindex']],
  ['hv-tlbflush', ['hv-vpindex']],
  ['hv-tlbflush-ext', ['hv-tlbflush']],
  ['hv-tlbflush-direct', ['hv-vapic']],
  ['hv-evmcs', ['hv-vapic']],
]);

/** Whether a flag is one of Hyper-V. */
export function isEnlightenment(flag: string): boolean {
  return flag.startsWith('hv-');
}

/** Returns a flag and, recursively, the enlightenments that it requires. */
export function withPrerequisites(flag: string): string[] {
  return [flag, ...(PREREQUISITES.get(flag) ?? []).flatMap(withPrerequisites)];
}

/** Returns the additional enlightenments that Windows gets from hardware revision 2 on, given its CPU's features. */
export function additionalHyperV(features: ReadonlySet<string>): readonly string[] {
  // `hv-evmcs` speeds up Hyper-V inside the guest, and exists only for Intel's virtualization.
  return features.has('vmx') ? [...ADDITIONAL_HYPER_V, 'hv-evmcs'] : ADDITIONAL_HYPER_V;
}

/**
 * Returns the additional enlightenments that a host's KVM or QEMU lacks. Empty if the host has not reported its
 * enlightenments.
 */
export function missingHyperV(processor: Processor | undefined): string[] {
  if (processor?.hyperV === undefined) return [];
  const offered = ENLIGHTENMENTS.unpack(processor.hyperV);
  return additionalHyperV(CPU_FEATURES.unpack(processor.features)).filter((flag) => !offered.has(flag));
}
