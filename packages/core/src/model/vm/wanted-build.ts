/** The build that a VM should run, as far as the cluster knows it. */
import type { KnownBuild } from './built.ts';
import { buildGeneration, type Vm } from './vm.ts';

/** Whether the build that a rollback restores has host ports, volumes, keys or a name that the VM no longer has. */
export function restoresOutdated({ revision, portsGeneration = 1, volumesGeneration = 1, renamed }: Vm): boolean {
  // `restores` is the generation of the past revision that the rollback returns to.
  if ((revision?.built?.generation ?? revision?.restores ?? 1) < volumesGeneration) return true;
  const buildMadeAtGeneration = Math.max(revision?.restores ?? 1, revision?.built?.generation ?? 1);
  return buildMadeAtGeneration < Math.max(portsGeneration, renamed?.generation ?? 1);
}

/** The build that the VM should run on any host. Undefined until a host has made it. */
export function wantedBuild(vm: Vm): KnownBuild | undefined {
  const { revision, status } = vm;
  const generation = buildGeneration(vm);
  if (status.built?.generation === generation) return status.built;
  const built = revision?.built;
  return built !== undefined && (built.generation === generation || !restoresOutdated(vm)) ? built : undefined;
}
