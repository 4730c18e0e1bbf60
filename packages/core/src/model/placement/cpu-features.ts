/** How CPU features relate to each other, and to the QEMU of a guest. */

import type { BootState, Processor } from '../move/live.ts';
import { bootOf, type VmSpec } from '../vm/vm.ts';
import { CPU_FEATURES, namesIn } from './cpu-names.ts';

const SVM_SUB_FEATURES = namesIn(`
  avic decodeassists flushbyasid gmet lbrv npt nrip-save pause-filter pfthreshold svm-lock svme-addr-chk tsc-scale
  v-vmsave-vmload vgif vmcb-clean vnmi`);

/**
 * Returns the parent feature, `vmx` or `svm`, of a sub-feature that is useless without it. Any other feature is
 * returned unchanged.
 */
export function parentFeature(feature: string): string {
  if (feature.startsWith('vmx-')) return 'vmx';
  return SVM_SUB_FEATURES.includes(feature) ? 'svm' : feature;
}

/**
 * Whether a feature can safely be named to a guest's QEMU. An image-based VM runs in the host's QEMU. Nix gives any
 * other guest its own, which may be older and lack newer names.
 */
export function isNameable(feature: string, { source }: VmSpec): boolean {
  return bootOf(source) !== undefined || CPU_FEATURES.names.includes(feature);
}

/**
 * Returns the features that processor `here` has beyond those that a guest has booted with, except those that the guest
 * has turned off. Empty if the guest has a fixed CPU model.
 */
export function surplusOf({ cpu, features, without }: BootState, here: Processor): string[] {
  if (cpu !== undefined || features === undefined) return [];
  const guestFeatures = CPU_FEATURES.unpack(features);
  const off = CPU_FEATURES.unpack(without);
  const surplus = [...CPU_FEATURES.unpack(here.features)].filter((flag) => !guestFeatures.has(flag) && !off.has(flag));
  // Leaves out the sub-features of a parent that the guest does not have.
  return surplus.filter((flag) => parentFeature(flag) === flag || guestFeatures.has(parentFeature(flag)));
}
