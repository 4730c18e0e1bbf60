/** Limits of hypervisors that a user should know before creating a VM. */

import { emulatedOn, offersSystem } from '../model/emulation.ts';
import { mayHaveAgent } from '../model/guest-agent.ts';
import type { Host } from '../model/host.ts';
import { missingHyperV } from '../model/hyper-v.ts';
import type { NixSystem } from '../model/names.ts';
import type { VmSpec } from '../model/vm.ts';
import { fileSystemLabel, tooSmall } from '../model/volume.ts';
import { findUnsupported } from './flake-writer.ts';
import { HYPERVISOR_SUPPORT } from './hypervisor-support.ts';

/** microvm.nix finds the disk with the guest's store by this label (nixos-modules/microvm/mounts.nix). */
const STORE_LABEL = 'nix-store';
/** Hosts named in one note. */
const NAMED_HOSTS = 4;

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

/** Limits that do not prevent the VM from running, one line each; `hosts` are all hosts of the cluster. */
export function hypervisorNotes(spec: VmSpec, hosts: Iterable<Pick<Host, 'name' | 'facts'>>): string[] {
  const { source, placement } = spec;
  if (source.kind !== 'inline') return [];
  const { hypervisor, interfaces, boot } = source;
  const { shutdown, scriptedInitrd } = HYPERVISOR_SUPPORT[hypervisor];
  const candidates = [...hosts].filter(
    ({ name, facts }) =>
      facts !== undefined &&
      (placement.host === undefined || placement.host === name) &&
      offersSystem(placement, facts),
  );
  const notes: string[] = [];
  const hard = candidates.filter(({ facts }) => facts !== undefined && !shutdown.includes(facts.system));
  if (shutdown.length === 0 || hard.length > 0) {
    const where = shutdown.length === 0 || hard.length === candidates.length ? '' : ` on ${named(hard)}`;
    notes.push(
      `${hypervisor} cannot ask a guest to shut down${where}: each stop, update and move cuts the guest off like a power failure`,
    );
  }
  if (scriptedInitrd === true) {
    notes.push(
      `guests on ${hypervisor} need NixOS's scripted initrd, which NixOS 26.11 plans to remove: a later --rebuild may need another hypervisor`,
    );
  }
  const bare = source.volumes.filter(({ mountPoint }) => mountPoint === undefined).map(({ name }) => name);
  if (bare.length > 0 && boot === undefined) {
    notes.push(
      `the guest gets ${bare.join(', ')} as a disk that is not mounted: a mount point changes that (NAME:SIZE:/PATH)`,
    );
  }
  const without = (...features: string[]) =>
    candidates.filter(({ facts }) => !features.some((feature) => facts?.features.includes(feature)));
  const bridgeless = without('bridge-helper');
  if (interfaces.some(({ type }) => type === 'bridge') && bridgeless.length > 0) {
    notes.push(`interfaces of type bridge need a setuid qemu-bridge-helper, which is missing on ${named(bridgeless)}`);
  }
  const slow = boot === undefined ? [] : without('kvm');
  if (slow.length > 0) notes.push(`there is no KVM on ${named(slow)}, so the guest is emulated there, and very slow`);
  const plainer =
    boot?.os === 'windows' ? candidates.filter(({ facts }) => missingHyperV(facts?.processor).length > 0) : [];
  if (plainer.length > 0) {
    notes.push(
      `Windows runs without some enlightenments that are missing on ${named(plainer)}: "n3xctl host show" names them`,
    );
  }
  const foreign = candidates.filter(({ facts }) => emulatedOn(placement, facts?.system) !== undefined);
  if (foreign.length > 0) notes.push(`the guest is emulated on ${named(foreign)}, so it builds and runs slowly there`);
  const unitless = without('microvm');
  if (spec.readiness.type === 'notify' && unitless.length > 0) {
    notes.push(`readiness by notify needs microvm.nix's host module, which is missing on ${named(unitless)}`);
  }
  return notes;
}

function named(hosts: readonly Pick<Host, 'name'>[]): string {
  const names = hosts.slice(0, NAMED_HOSTS).map(({ name }) => name);
  if (hosts.length > NAMED_HOSTS) names.push(`${hosts.length - NAMED_HOSTS} more`);
  return names.join(', ');
}
