/** The build that a VM should run, as far as the cluster knows it. */
import type { KnownBuild } from './built.ts';
import { buildGeneration, type Vm } from './vm.ts';

/** Whether the restored build forwards host ports that the VM no longer has. */
export function forwardsOldPorts({ revision, portsGeneration = 1 }: Vm): boolean {
  const madeAt = Math.max(revision?.restores ?? 1, revision?.built?.generation ?? 1);
  return madeAt < portsGeneration;
}

/** The build that the VM should run on any host. Undefined until a host has made it. */
export function wantedBuild(vm: Vm): KnownBuild | undefined {
  const { revision, status } = vm;
  const generation = buildGeneration(vm);
  if (status.built?.generation === generation) return status.built;
  const built = revision?.built;
  return built !== undefined && (built.generation === generation || !forwardsOldPorts(vm)) ? built : undefined;
}
