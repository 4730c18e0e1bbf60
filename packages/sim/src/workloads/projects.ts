/** Chooses operations on VMs in three projects that are near their quotas. Some VMs turn out larger than requested. */
import type { Random } from '@n3x/core/base/random';
import type { QuotaChanges } from '@n3x/core/model/project/project';
import { type VmSpec, vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { Operation, OperationSource } from './operation.ts';

/** `default` has VMs but no quotas. Some properties of VMs are hidden from their users only where there are quotas. */
const PROJECTS = ['default', 'shop', 'blog'] as const;
const WITH_QUOTAS = ['shop', 'blog'] as const;
const VMS_PER_PROJECT = 4;

/**
 * Returns the spec of a VM, by its number and variant. Three hosts with 16 vCPUs each can hold most of the VMs.
 * Important VMs must preempt others, which the projects' guarantees may forbid.
 */
function specOf(number: number, variant: number): VmSpec {
  const vcpu = [3, 6, 2, 9][number % VMS_PER_PROJECT] ?? 3;
  return vmSpecSchema.parse({
    source: { kind: 'inline', volumes: number === 2 ? [{ name: 'data', sizeMib: 1024 }] : [] },
    vcpu: vcpu + variant,
    memoryMib: 64,
    ...(number === 0 ? {} : { priority: 2 * number }),
    /** The label `sim/grows` makes the built VM need that many more vCPUs. */
    labels: { app: 'x', ...(number === 1 ? { 'sim/grows': '2' } : {}) },
    ...(number === 3 ? { placement: { apart: ['app=x'] } } : {}),
  });
}

function drawQuotas(random: Random): QuotaChanges {
  const pick = (values: readonly (number | null)[]): number | null => values[random.below(values.length)] ?? null;
  return {
    vcpu: { guaranteed: pick([null, 0, 6, 9]), maximum: pick([null, 9, 12, 16]) },
    diskMib: { guaranteed: null, maximum: pick([null, 1024]) },
    vms: { guaranteed: null, maximum: pick([null, 2, 3]) },
  };
}

function projectWrite({ random }: OperationSource): Operation {
  const name = WITH_QUOTAS[random.below(WITH_QUOTAS.length)] ?? 'shop';
  const object = `project/${name}`;
  const roll = random.below(10);
  if (roll < 3) return { type: 'write', object, command: { type: 'projectCreate', name, quotas: {} } };
  if (roll < 9) return { type: 'write', object, command: { type: 'projectSet', name, quotas: drawQuotas(random) } };
  return { type: 'write', object, command: { type: 'projectDelete', name } };
}

/** The next operation of a client. */
export function nextInProjects(source: OperationSource): Operation {
  const { random, sequence } = source;
  if (random.below(4) === 0) return projectWrite(source);
  const number = random.below(VMS_PER_PROJECT);
  const project = PROJECTS[random.below(PROJECTS.length)] ?? 'shop';
  const name = project === 'default' ? `vm-${number}` : `${project}.vm-${number}`;
  const object = `vm/${name}`;
  const roll = random.below(20);
  if (roll < 1) return { type: 'read', object };
  if (roll < 11) {
    const spec = specOf(number, random.below(10) === 0 ? 1 : 0);
    const power = random.below(8) === 0 ? 'stopped' : 'running';
    return { type: 'write', object, command: { type: 'vmCreate', name, uid: `u${sequence}`, spec, power } };
  }
  if (roll < 14) {
    const power = random.below(3) === 0 ? 'stopped' : 'running';
    return { type: 'write', object, command: { type: 'vmSetPower', name, power } };
  }
  return { type: 'write', object, command: { type: 'vmDelete', name } };
}
