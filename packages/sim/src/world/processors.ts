/** Simulates the processors of hosts, and the CPU that a guest sees for a given `-cpu` option of QEMU. */

import type { Processor } from '@n3x/core/model/move/live';
import { PLAIN_MODEL } from '@n3x/core/model/placement/cpu-choice';
import { CPU_FEATURES, CPU_MODELS } from '@n3x/core/model/placement/cpu-names';

/**
 * Returns the host's processor, one of three kinds. Two kinds have the same id but different features, as after a
 * microcode update.
 */
function processorKindOf(hostId: number): { readonly id: string; readonly features: readonly string[] } {
  if (hostId % 3 === 0) return { id: 'GenuineIntel-6-143-8', features: ['avx2', 'pcid', 'avx512f'] };
  return { id: 'GenuineIntel-6-190-0', features: hostId % 3 === 1 ? ['avx2', 'sha-ni', 'pcid'] : ['avx2', 'sha-ni'] };
}

/** Returns the processor as the host reports it. */
export function processorOf(hostId: number): Processor {
  const { id, features } = processorKindOf(hostId);
  return { id, models: [], features: CPU_FEATURES.pack(features), allModels: CPU_MODELS.pack([PLAIN_MODEL]) };
}

/**
 * Returns the CPU that a guest sees with `value` as its `-cpu` option. QEMU leaves out what the host lacks, and only
 * warns.
 */
export function guestCpuOf(hostId: number, value = 'host'): string {
  const { id, features } = processorKindOf(hostId);
  const [model, ...flags] = value.split(',');
  const visible = features.filter(
    (one) => (model === 'host' || flags.includes(`+${one}`)) && !flags.includes(`-${one}`),
  );
  return [model === 'host' ? id : model, ...visible.sort()].join(' ');
}
