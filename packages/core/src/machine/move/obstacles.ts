/** What rules a live move out, and the CPU model that makes one possible. Each reason is a text to follow "because". */

import { CDROM_FAILED, CHANGING_CDROM } from '../../model/boot-limits.ts';
import { usedDevices } from '../../model/device-uses.ts';
import { FROZEN } from '../../model/frozen.ts';
import { type Host, hostLabels } from '../../model/host.ts';
import { type BootState, EMULATED } from '../../model/live.ts';
import { isRenaming, type Vm, type VmSpec, vmVolumes } from '../../model/vm.ts';
import { wantedBuild } from '../../model/wanted-build.ts';
import type { ClusterState } from '../state/state.ts';

/** Why no VM with this spec moves live. */
export function specObstacle(spec: VmSpec): string | undefined {
  const { source } = spec;
  if (source.kind !== 'inline') return undefined;
  if (source.hypervisor !== 'qemu') return `it runs on ${source.hypervisor}: use qemu`;
  if (spec.placement.emulate === true) return 'it is a guest for aarch64, and only guests for x86_64 move live';
  if (usedDevices(spec).length > 0) return 'it has a device or folder of its host: remove that, or use a file server';
  if (source.interfaces.some(({ type }) => type === 'user')) {
    return 'it has user networking, which ends with its process: put it on a network with --net network=NAME';
  }
  const isRouted = source.interfaces.some((one) => one.type === 'tap' && one.routed === true);
  return isRouted ? 'only its host routes to its tap: use a network with a VXLAN, a VLAN or a bridge' : undefined;
}

function diskObstacle(vm: Vm): string | undefined {
  const volumes = vmVolumes(vm);
  const mirrored = volumes.find(({ mirror }) => mirror !== undefined);
  if (mirrored !== undefined) return `its volume ${mirrored.name} is on a mirror, which only one host may open`;
  return (vm.status.evaluated?.disks ?? 0) > volumes.length
    ? 'it has disks or shares that n3x does not manage'
    : undefined;
}

/** An obstacle that usually passes within seconds. */
export function passingObstacle(vm: Vm): string | undefined {
  const { bootState, reason } = vm.status;
  if (bootState === undefined) return undefined;
  const volume = vmVolumes(vm).find(({ created, growing }) => !created || growing === true);
  if (volume !== undefined) return `its volume ${volume.name} is being changed: wait for that`;
  return reason === CHANGING_CDROM || reason === CDROM_FAILED
    ? 'its CD-ROM is being changed: wait for that'
    : undefined;
}

function processObstacle(vm: Vm): string | undefined {
  const { name, spec, status, revision } = vm;
  if (vm.power !== 'running' || vm.deleting || status.pid === undefined) return 'it does not run';
  if (status.reason === FROZEN) return 'it is frozen';
  if (status.runState !== undefined) return `its guest stands still (${status.runState})`;
  if (status.phase !== 'running' && status.phase !== 'unhealthy') return `it is ${status.phase}: wait until it runs`;
  if (status.observedRestarts !== vm.restarts || revision?.state === 'pending' || isRenaming(vm)) {
    return 'it is being updated or restarted: wait for that';
  }
  if (status.bootState === undefined) {
    return spec.source.kind === 'flake'
      ? "its flake needs QEMU, n3x's nixosModules.guest-live, and no user networking, share or device"
      : `its build is too old for that, or a module rules it out: try \`n3xctl vm update ${name} --rebuild\``;
  }
  const isBooted = status.bootedRunner === (wantedBuild(vm)?.runner ?? status.currentRunner);
  return isBooted ? undefined : `it has got a disk since it booted: run \`n3xctl vm restart ${name}\``;
}

function processorObstacle({ processor, cpu, flags = [] }: BootState, { name, facts }: Host): string | undefined {
  const there = facts?.processor;
  if (there === undefined) return `${name} cannot receive guests: it needs x86_64 and the current n3xd`;
  if ((processor === EMULATED) !== (there.id === EMULATED)) return `only one of its host and ${name} has KVM`;
  if (vendorOf(there.id) !== vendorOf(processor)) return `the processor of ${name} is from another vendor`;
  const hasFlags = flags.every((flag) => there.flags?.includes(flag));
  if (cpu === undefined ? there.id === processor : there.models.includes(cpu) && hasFlags) return undefined;
  const wayOut = 'with QEMU on both hosts, a restart may give it a CPU model that they share';
  return `it has booted on the CPU ${cpu ?? processor}, which ${name} lacks: ${wayOut}`;
}

/** Why the VM cannot move live now: to `target`, or else to any host. Undefined when it can. */
export function liveObstacle(vm: Vm, target?: Host): string | undefined {
  const { bootState } = vm.status;
  return (
    specObstacle(vm.spec) ??
    diskObstacle(vm) ??
    passingObstacle(vm) ??
    processObstacle(vm) ??
    (bootState && target && processorObstacle(bootState, target))
  );
}

/** Some systems do not boot on less. So a weaker host never takes this from the guests of others. */
const WITH_AVX2 = 'Haswell-v4';

/** Guests crash when they move between vendors, whatever their CPU model. */
function vendorOf(processor: string): string | undefined {
  return processor.split('-')[0];
}

/**
 * What a guest boots on at `hostId`: the best CPU model that its possible hosts share. It keeps the host's own processor
 * if they all have that, or if it could not move live anyway.
 */
export function bootStateOn(state: ClusterState, vm: Vm, hostId: number): BootState | undefined {
  const { spec } = vm;
  const own = state.host(hostId)?.facts?.processor;
  if (own === undefined || (specObstacle(spec) ?? diskObstacle(vm)) !== undefined) return undefined;
  const { host: pinned, requireLabels } = spec.placement;
  const others = [...state.hosts()]
    .filter((host) => Object.entries(requireLabels).every(([key, value]) => hostLabels(host)[key] === value))
    .flatMap(({ facts }) => facts?.processor ?? [])
    .filter(({ id, models }) => id !== own.id && vendorOf(id) === vendorOf(own.id) && models.length > 0)
    .filter(({ models }) => models.includes(WITH_AVX2) || !own.models.includes(WITH_AVX2));
  const shared = own.models.find((model) => others.every(({ models }) => models.includes(model)));
  const isNeeded = others.length > 0 && pinned === undefined && shared !== undefined;
  const flags = (own.flags ?? []).filter((flag) => others.every((other) => other.flags?.includes(flag)));
  return { processor: own.id, ...(isNeeded && { cpu: shared, flags }) };
}
