/** Specs that their hypervisor cannot run. */

import type { NixSystem } from '../model/names.ts';
import { mayHaveAgent } from '../model/vm/guest-agent.ts';
import type { VmSpec } from '../model/vm/vm.ts';
import { fileSystemLabel, tooSmall } from '../model/volume/volume.ts';
import { findUnsupported } from './flake-writer.ts';
import { HYPERVISOR_SUPPORT } from './hypervisor-support.ts';

/** microvm.nix finds the disk with the guest's store by this label (nixos-modules/microvm/mounts.nix). */
const STORE_LABEL = 'nix-store';

/** Reasons why a VM cannot run on any host, one line each. Always empty for a VM with its own flake. */
export function findImpossible(spec: VmSpec): string[] {
  const { source } = spec;
  if (source.kind !== 'inline') return [];
  const { hypervisor, volumes, interfaces } = source;
  const { volumes: volumesMax, interfacesMax, slots, notify, vcpuMax } = HYPERVISOR_SUPPORT[hypervisor];
  const found = findUnsupported(spec);
  for (const { name, fsType } of volumes) {
    if (fileSystemLabel(name, fsType) !== STORE_LABEL) continue;
    found.push(`a volume cannot be named ${name}: the guest finds its /nix/store by that name. Choose another name`);
  }
  // An existing volume has its file system already.
  found.push(...volumes.flatMap((volume) => (volume.from === undefined ? (tooSmall(volume) ?? []) : [])));
  if (volumesMax === 0 && volumes.length > 0) found.push(`${hypervisor} does not start with volumes`);
  else if (volumesMax !== undefined && volumes.length > volumesMax) {
    found.push(`${hypervisor} supports at most ${volumesMax} volumes, but the VM has ${volumes.length}`);
  }
  if (interfacesMax !== undefined && interfaces.length > interfacesMax) {
    found.push(
      `${hypervisor} supports at most ${interfacesMax} network interfaces, but the VM has ${interfaces.length}`,
    );
  }
  if (vcpuMax !== undefined && spec.vcpu > vcpuMax) {
    found.push(`${hypervisor} supports at most ${vcpuMax} vCPUs, but the VM has ${spec.vcpu}`);
  }
  const devices = volumes.length + interfaces.length;
  if (slots !== undefined && devices > slots.max && spec.placement.system !== otherThan(slots.system)) {
    found.push(
      `${hypervisor} supports at most ${slots.max} volumes and interfaces together, but the VM has ${devices}`,
    );
  }
  const isFull =
    volumes.length === volumesMax || (devices === slots?.max && spec.placement.system !== otherThan(slots.system));
  if (spec.secrets !== undefined && isFull)
    found.push(`secrets need one more disk, and ${hypervisor} has no room for it`);
  if ([spec.readiness.type, spec.health?.probe?.type].includes('agent') && !mayHaveAgent(spec)) {
    found.push(`n3x reaches a guest agent only on qemu: use another probe than agent with ${hypervisor}`);
  }
  if (spec.readiness.type === 'notify' && !notify) {
    found.push(`${hypervisor} does not report that its guest has booted: readiness by notify needs cloud-hypervisor`);
  }
  return found;
}

function otherThan(system: NixSystem): NixSystem {
  return system === 'x86_64-linux' ? 'aarch64-linux' : 'x86_64-linux';
}
