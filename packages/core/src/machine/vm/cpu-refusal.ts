/** Refuses a `cpu` that no host could give its VM. */

import { ERROR_CODES } from '../../base/errors.ts';
import { nearest } from '../../base/near-miss.ts';
import type { Host } from '../../model/host/host.ts';
import { EMULATED } from '../../model/move/live.ts';
import {
  CET,
  CPU_LEVELS,
  CPU_PARTS_MAX,
  type CpuChoice,
  cpuProblem,
  HOST_MODEL,
  parseCpu,
} from '../../model/placement/cpu-choice.ts';
import { CPU_FEATURES, CPU_MODELS, ENLIGHTENMENTS } from '../../model/placement/cpu-names.ts';
import { withPrerequisites } from '../../model/vm/hyper-v.ts';
import type { VmSpec } from '../../model/vm/vm.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';

/** Why this kind of guest cannot choose a CPU at all. */
function guestProblem({ source, placement }: VmSpec): string | undefined {
  if (source.kind === 'flake') return '--cpu cannot change your own flake: set microvm.cpu there instead';
  if (source.hypervisor !== 'qemu')
    return `${source.hypervisor} has no CPU models: use --hypervisor qemu, or --cpu default`;
  return placement.system === 'aarch64-linux' ? '--cpu is for guests of x86_64: use --cpu default' : undefined;
}

/** Why the parsed `--cpu` is invalid. `on` and `off` are its `+FLAG` and `-FLAG` parts. */
function syntaxProblem({ model, on, off, settings, malformed }: CpuChoice): string | undefined {
  if (!/^\w[\w.-]*$/.test(model)) return '--cpu begins with a model, as in host,-vmx';
  if (malformed.length > 0) {
    return `--cpu cannot have "${malformed[0]}": write +FLAG, -FLAG, level=N, kvm=off or hv-vendor-id=NAME`;
  }
  if (on.length + off.length + settings.length > CPU_PARTS_MAX) {
    return `--cpu has more than ${CPU_PARTS_MAX} flags: begin with a closer model`;
  }
  for (const flag of on) {
    const needed = withPrerequisites(flag).find((one) => off.includes(one));
    if (needed !== undefined) return `--cpu cannot have both +${flag} and -${needed}: remove one`;
  }
  return undefined;
}

function unknownNameProblem(what: string, names: readonly string[], known: readonly string[]): string | undefined {
  const name = names.find((one) => !known.includes(one));
  if (name === undefined) return undefined;
  const suggestion = nearest(name, known);
  const wayOut =
    suggestion === undefined ? '`n3xctl host show HOST` lists what a host offers' : `did you mean ${suggestion}?`;
  return `no host has a CPU ${what} ${name}: ${wayOut}`;
}

/** Reports a CPU model or flag that neither n3x nor any host knows. A host may report names that are newer than n3x. */
function nameProblem({ model, on, off }: CpuChoice, hosts: readonly Host[]): string | undefined {
  const packedSets = (field: 'allModels' | 'features') => [
    ...new Set(hosts.map(({ facts }) => facts?.processor?.[field])),
  ];
  const models = packedSets('allModels').flatMap((packed) => [...CPU_MODELS.unpack(packed)]);
  const flags = packedSets('features').flatMap((packed) => [...CPU_FEATURES.unpack(packed)]);
  return (
    unknownNameProblem('model', [model], [HOST_MODEL, ...CPU_LEVELS.keys(), ...CPU_MODELS.names, ...models]) ??
    unknownNameProblem('flag', [...on, ...off], [...CPU_FEATURES.names, ...ENLIGHTENMENTS.names, ...CET, ...flags])
  );
}

/** Why no host can offer the CPU. The message describes one host, if possible one that has reported its features. */
function hostProblem(cpu: string, hosts: readonly Host[]): string | undefined {
  if (hosts.some(({ facts }) => cpuProblem(facts?.processor, cpu) === undefined)) return undefined;
  const host = hosts.find(({ facts }) => facts?.processor?.features !== undefined) ?? hosts[0];
  const processor = host?.facts?.processor;
  const problem = cpuProblem(processor, cpu);
  const kvm = processor?.id === EMULATED ? ' has no KVM, and' : '';
  return problem && `no host can give it the CPU ${cpu}. ${host?.name}${kvm} lacks ${problem.lacks}: ${problem.wayOut}`;
}

/**
 * Refuses the `cpu` of a VM or set if it is invalid or no host offers it. A CPU that is unchanged from `before` is not
 * checked against the hosts again, because they may have changed.
 */
export function cpuRefusal(state: ClusterState, name: string, spec: VmSpec, before?: VmSpec): Verdict | undefined {
  const { cpu } = spec;
  if (cpu === undefined) return undefined;
  const choice = parseCpu(cpu);
  let message = guestProblem(spec) ?? syntaxProblem(choice);
  if (cpu !== before?.cpu) {
    const hosts = [...state.hosts()].sort((a, b) => a.id - b.id);
    message ??= nameProblem(choice, hosts) ?? hostProblem(cpu, hosts);
  }
  if (message === undefined) return undefined;
  return no(ERROR_CODES.invalid, `VM ${name}: ${message}`, { issues: [{ path: 'cpu', message }] });
}
