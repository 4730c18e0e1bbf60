/** How CPU features relate to each other, and to the QEMU of a guest. */

import type { BootState, Processor } from '../move/live.ts';
import { bootOf, type VmSpec } from '../vm/vm.ts';
import { CPU_FEATURES, namesIn } from './cpu-names.ts';

const PARTS_OF_SVM = namesIn(`
  avic decodeassists flushbyasid gmet lbrv npt nrip-save pause-filter pfthreshold svm-lock svme-addr-chk tsc-scale
  v-vmsave-vmload vgif vmcb-clean vnmi`);

/** `vmx` or `svm` for a part of these, which is of no use without them. Otherwise the feature itself. */
export function wholeOf(feature: string): string {
  if (feature.startsWith('vmx-')) return 'vmx';
  return PARTS_OF_SVM.includes(feature) ? 'svm' : feature;
}

/** Whether a guest's QEMU surely knows a feature of its host. Nix gives a guest its own QEMU, which may be older. */
export function isNameable(feature: string, { source }: VmSpec): boolean {
  return bootOf(source) !== undefined || CPU_FEATURES.names.includes(feature);
}

/** The features that the processor `here` would add to a guest without a model, unless the guest has turned them off. */
export function surplusOf({ cpu, features, without }: BootState, here: Processor): string[] {
  if (cpu !== undefined || features === undefined) return [];
  const own = CPU_FEATURES.unpack(features);
  const off = CPU_FEATURES.unpack(without);
  const surplus = [...CPU_FEATURES.unpack(here.features)].filter((flag) => !own.has(flag) && !off.has(flag));
  return surplus.filter((flag) => wholeOf(flag) === flag || own.has(wholeOf(flag)));
}
