/**
 * Finds the obstacles to a live migration. An obstacle is a reason why a VM cannot migrate live, worded to follow
 * "because".
 */

import { activeRunner } from '../../model/follow/switching.ts';
import type { Host } from '../../model/host/host.ts';
import { canTakeOver } from '../../model/mirror/mirror.ts';
import { type BootState, EMULATED, type Processor } from '../../model/move/live.ts';
import { attachmentsOf, isCarriedNetwork } from '../../model/needs/needs.ts';
import { flagsText, offersFlag } from '../../model/placement/cpu-choice.ts';
import { CPU_FEATURES, CPU_MODELS, ENLIGHTENMENTS, KERNEL_FLAGS } from '../../model/placement/cpu-names.ts';
import { CDROM_FAILED, CHANGING_CDROM, EFI_VOLUME, TPM_VOLUME } from '../../model/vm/boot-limits.ts';
import { SPEC_OBSTACLES, type SpecObstacle } from '../../model/vm/fields/field.ts';
import { VM_FIELDS } from '../../model/vm/fields/table.ts';
import { FROZEN } from '../../model/vm/frozen.ts';
import { FIRST_HARDWARE, hardwareOf, NEWEST_HARDWARE } from '../../model/vm/hardware-revision.ts';
import { type Vm, type VmSpec, vmVolumes } from '../../model/vm/vm.ts';
import { wantedBuild } from '../../model/vm/wanted-build.ts';
import { dataPlaceText } from '../../model/volume/data-place-text.ts';
import { busyProblem } from '../activity/busy.ts';
import type { ClusterState } from '../state/state.ts';

const BLOCKING_FIELDS = VM_FIELDS.filter(({ mayBlockLiveMigration }) => mayBlockLiveMigration);

const OBSTACLE_TEXTS: Readonly<Record<Exclude<SpecObstacle, 'hypervisor'>, string>> = {
  architecture: 'it is a guest for aarch64, and only guests for x86_64 migrate live',
  device: 'it has a device or folder of its host: remove that, or use a file server',
  userNetwork:
    'it has user networking, which ends with its process: put it on a network with `n3xctl vm update VM --remove-net user --add-net NAME`',
  routedTap: 'only its host routes to its tap: use a network with a VXLAN, a VLAN or a bridge',
};

/** Why no VM with this spec migrates live. */
export function specObstacle(spec: VmSpec): string | undefined {
  const { source } = spec;
  if (source.kind !== 'inline') return undefined;
  const found = BLOCKING_FIELDS.map((field) => field.obstacleIn(spec));
  const first = SPEC_OBSTACLES.find((obstacle) => found.includes(obstacle));
  return first === 'hypervisor' ? `it runs on ${source.hypervisor}: use qemu` : first && OBSTACLE_TEXTS[first];
}

function diskObstacle(vm: Vm): string | undefined {
  const volumes = vmVolumes(vm);
  const mirrored = volumes.filter(({ mirror }) => mirror !== undefined);
  // The swtpm of a receiver writes its state before the hand-over.
  if (mirrored.some(({ name }) => name === TPM_VOLUME.name)) return 'the state of its TPM is on a mirror';
  // A runner with the first hardware revision rewrites the UEFI variables at each start.
  if (mirrored.some(({ name }) => name === EFI_VOLUME.name) && hardwareOf(vm) === FIRST_HARDWARE)
    return `its UEFI variables are on a mirror, and its hardware is old: run \`n3xctl vm update ${vm.name} --hardware ${NEWEST_HARDWARE}\``;
  const [place] = vm.dataPlaces ?? [];
  // Only its host knows the hypervisor of a flake, and volumes alone would not help another one.
  const also =
    vm.spec.source.kind === 'flake' && vm.status.bootState === undefined ? ', and only QEMU migrates live' : '';
  if (place !== undefined) return `n3x cannot copy ${dataPlaceText(place)} while the guest runs${also}`;
  // A `declared` volume serves an image or a share of the guest's own configuration.
  const unused = volumes.find(({ declared }) => declared !== undefined);
  if (unused !== undefined) return `its build does not use its volume ${unused.name}: detach that`;
  return (vm.status.evaluated?.disks ?? 0) > volumes.length
    ? 'it has disks or shares that n3x does not manage'
    : undefined;
}

/** Returns a transient obstacle, which usually ends within seconds. */
export function transientObstacle(state: ClusterState, vm: Vm): string | undefined {
  const { bootState, reason } = vm.status;
  // `bootState` is set only while the VM has a process that can migrate live.
  if (bootState === undefined) return undefined;
  const busy = busyProblem(state, vm, 'liveMigration');
  if (busy !== undefined) return busy;
  const volume = vmVolumes(vm).find(({ created }) => !created);
  if (volume !== undefined) return `its volume ${volume.name} is being changed: wait for that`;
  return reason === CHANGING_CDROM || reason === CDROM_FAILED
    ? 'its CD-ROM is being changed: wait for that'
    : undefined;
}

/** Why the VM's current process cannot migrate live, or undefined if it can. */
function processObstacle(vm: Vm): string | undefined {
  const { name, spec, status } = vm;
  if (vm.power !== 'running' || status.pid === undefined) return 'it does not run';
  if (status.reason === FROZEN) return 'it is frozen';
  if (status.runState !== undefined) return `its guest is paused (${status.runState})`;
  if (status.phase !== 'running' && status.phase !== 'unhealthy') return `it is ${status.phase}: wait until it runs`;
  if (status.observedRestarts !== vm.restarts) return 'it is being restarted: wait for that';
  if (status.bootState === undefined) {
    // The build that it is about to get may be able to migrate live.
    if (vm.revision?.state === 'pending') return 'it is being updated: wait for that';
    if (spec.source.kind === 'flake')
      return "its flake needs QEMU, n3x's nixosModules.guest-live, and no user networking, share or device";
    const rebuild = `\`n3xctl vm update ${name} --rebuild\``;
    return vmVolumes(vm).some(({ mirror }) => mirror !== undefined)
      ? `it has booted under an older n3xd, or its build rules that out: try \`n3xctl vm restart ${name}\`, or ${rebuild}`
      : `its build is too old for that, or a module rules it out: try ${rebuild}`;
  }
  const runsWantedBuild = activeRunner(status) === (wantedBuild(vm)?.runner ?? status.currentRunner);
  return runsWantedBuild ? undefined : `a disk was added since it booted: run \`n3xctl vm restart ${name}\``;
}

/** Whether a VM could migrate live once it runs. */
export function isMovable(vm: Vm): boolean {
  return (specObstacle(vm.spec) ?? diskObstacle(vm)) === undefined;
}

/** Returns the vendor in a processor's id. Guests crash when they migrate between vendors, whatever their CPU model. */
export function vendorOf(processor: string): string | undefined {
  return processor.split('-')[0];
}

/**
 * Returns the CPU features and enlightenments (Hyper-V features) of a guest that a host is known to lack. A host
 * without QEMU knows only its `kernelFlags`.
 */
function missingFlags({ features, kernelFlags, hyperV }: BootState, there: Processor): string[] {
  const needed = [...CPU_FEATURES.unpack(features ?? kernelFlags), ...ENLIGHTENMENTS.unpack(hyperV)];
  if (there.features !== undefined) return needed.filter((flag) => !offersFlag(there, flag));
  if (there.kernelFlags === undefined) return [];
  return needed.filter((flag) => KERNEL_FLAGS.includes(flag) && !CPU_FEATURES.unpack(there.kernelFlags).has(flag));
}

/**
 * Whether a host offers the CPU model that a guest has booted on. Without a model, the guest needs the same type of
 * processor.
 */
function hasModel({ processor, cpu, flags = [] }: BootState, there: Processor): boolean {
  if (cpu === undefined) return there.id === processor;
  const offersModel = there.models.includes(cpu) || CPU_MODELS.unpack(there.allModels).has(cpu);
  return offersModel && flags.every((flag) => there.flags?.includes(flag));
}

/** Why a host cannot reproduce the virtual machine that a guest has booted on. */
function targetObstacle({ spec }: Vm, booted: BootState, { name, facts }: Host): string | undefined {
  const { processor, cpu } = booted;
  const there = facts?.processor;
  if (there === undefined) return `${name} cannot receive guests: it needs x86_64 and the current n3xd`;
  // `EMULATED` is the processor of a host without KVM.
  if ((processor === EMULATED) !== (there.id === EMULATED)) return `only one of its host and ${name} has KVM`;
  if (vendorOf(there.id) !== vendorOf(processor)) return `the processor of ${name} is from another vendor`;
  const choose = 'give it a --cpu that both hosts have';
  if (!hasModel(booted, there)) {
    const restart = 'with QEMU on both hosts, a restart may give it a CPU model that they share';
    return `it has booted on the CPU ${cpu ?? processor}, which ${name} lacks: ${spec.cpu === undefined ? restart : choose}`;
  }
  const missing = missingFlags(booted, there);
  if (missing.length > 0) return `it has booted with ${flagsText(missing)}, which ${name} lacks: ${choose}`;
  if (booted.vsock === true && facts?.vsock === false) {
    return `it has a vsock device, and guests on ${name} cannot open /dev/vhost-vsock: see \`n3xctl doctor\``;
  }
  return undefined;
}

/** Why a receiver cannot make the guest's own taps while the guest still runs. A carried network follows the hand-over. */
function tapObstacle(vm: Vm, { id, name }: Host): string | undefined {
  const carried = attachmentsOf(vm).filter(isCarriedNetwork);
  if (vm.setup?.hostId === id)
    return carried[0] && `${name} uses the name of its tap ${carried[0].link} to carry its network`;
  const named = carried.find(({ isNamed }) => isNamed);
  return named && `its tap-up needs the bridge ${named.bridge}, which follows only after the move`;
}

/** Why a host cannot open all mirrors of a VM while the VM's own host has them open. */
export function mirrorObstacle(vm: Vm, host: Host): string | undefined {
  const volume = vmVolumes(vm).find((one) => one.mirror !== undefined && !canTakeOver(one, host));
  if (volume === undefined) return undefined;
  return volume.mirror?.peer?.hostId === host.id
    ? `the image of its volume ${volume.name} on ${host.name} is out of date`
    : `its volume ${volume.name} is not mirrored to ${host.name}`;
}

/**
 * Returns a note for a plan if a VM could migrate live, but not to `target`, so that it must restart. Otherwise returns
 * an empty string.
 */
export function offlineNote(state: ClusterState, vm: Vm | undefined, target: Host | undefined): string {
  const why = vm === undefined || liveObstacle(state, vm) !== undefined ? undefined : liveObstacle(state, vm, target);
  return why === undefined ? '' : `migrates offline, because ${why}`;
}

/** Why the VM cannot migrate live now: to `target`, or else to any host. Undefined when it can. */
export function liveObstacle(state: ClusterState, vm: Vm, target?: Host): string | undefined {
  const { bootState } = vm.status;
  return (
    specObstacle(vm.spec) ??
    diskObstacle(vm) ??
    transientObstacle(state, vm) ??
    processObstacle(vm) ??
    (bootState &&
      target &&
      (mirrorObstacle(vm, target) ?? tapObstacle(vm, target) ?? targetObstacle(vm, bootState, target)))
  );
}
