/**
 * Makes the runners of image-based VMs, and prepares the files that a runner needs in its state directory at a start.
 */
import { inlineOf } from '@n3x/core/guest/flake-writer';
import { commonMachine, pinnedMachine, type QemuFacts, qemuProblem } from '@n3x/core/model/host/qemu';
import type { Boot } from '@n3x/core/model/vm/boot';
import type { Built } from '@n3x/core/model/vm/built';
import { hardwareOf } from '@n3x/core/model/vm/hardware-revision';
import type { DriverVm } from '@n3x/core/ports/driver';
import { SEED_DIRECTORY } from '@n3x/core/runner/qemu-arguments';
import { PROGRAMS_FILE, programsText, writeRunner } from '@n3x/core/runner/runner-writer';
import { seedFiles } from '@n3x/core/runner/seed';
import { mkdir, writeFile } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import type { Nix } from '../../../nix/nix-build.ts';
import type { HostProbes } from '../../host/host-probes.ts';
import type { HostQemu } from '../../host/qemu.ts';
import type { Layout } from '../../microvm/layout.ts';

/** What image-based VMs need of their host. */
export interface MachineHost {
  readonly layout: Layout;
  readonly nix: Pick<Nix, 'add'>;
  readonly probes: Pick<HostProbes, 'kvm' | 'qemu'>;
  /** The QEMU facts of all hosts of the cluster. */
  readonly allQemus: () => readonly QemuFacts[];
}

/**
 * Returns the host's QEMU, or throws `QemuMissing` if it cannot run the VM. Placement has checked this, but a host may
 * have lost a program since.
 */
function qemuFor({ probes: { qemu } }: MachineHost, vm: DriverVm, boot: Boot): HostQemu {
  const problem = qemuProblem(qemu?.facts, boot, vm.identity);
  if (qemu !== undefined && problem === undefined) return qemu;
  throw new DriverFailure('QemuMissing', `the host of ${vm.name} lacks ${problem?.lacks}: ${problem?.wayOut}`, true);
}

/** Collects the facts from which a VM's runner and its cloud-init seed are written. */
function machineOf(vm: DriverVm, boot: Boot) {
  const { instanceId = vm.uid, isClone = false } = vm.identity ?? {};
  return {
    ...vm,
    boot,
    source: inlineOf(vm),
    hardware: hardwareOf(vm),
    instanceId,
    isClone,
    isRestored: instanceId !== vm.uid,
  };
}

/** Puts the runner into the Nix store. Rejects with a `DriverFailure` or a system error. */
export async function makeRunner(host: MachineHost, vm: DriverVm, boot: Boot, signal: AbortSignal): Promise<Built> {
  const { facts } = qemuFor(host, vm, boot);
  const machineType = pinnedMachine(boot, vm.identity) ?? commonMachine(boot, facts, host.allQemus());
  const files = writeRunner({ ...machineOf(vm, boot), machineType });
  const runner = await host.nix.add(`microvm-qemu-${vm.name}`, files, host.layout.directory(vm.name), signal);
  return { runner, pins: [], machineType };
}

/**
 * Writes the list of the host's programs and the cloud-init seed into the VM's directory. No process of the VM may be
 * running.
 */
export async function prepareStart(host: MachineHost, vm: DriverVm, boot: Boot): Promise<void> {
  const { layout, probes } = host;
  const { qemu, swtpm = '', firmwares } = qemuFor(host, vm, boot);
  const firmware = firmwares.get(boot.firmware) ?? { firmware: '', variables: '' };
  await layout.writeFile(
    vm.name,
    PROGRAMS_FILE,
    programsText({ qemu, swtpm, ...firmware, accelerator: probes.kvm ? 'kvm' : 'tcg' }),
  );
  const seed = layout.path(vm.name, SEED_DIRECTORY);
  await layout.removeFolder(vm.name, SEED_DIRECTORY);
  if (!boot.cloudInit) return;
  await mkdir(seed, { mode: 0o700 });
  for (const [file, text] of Object.entries(seedFiles(machineOf(vm, boot)))) {
    const path = `${seed}/${file}`;
    await writeFile(path, text, { flag: 'wx', mode: 0o600 });
    await layout.own(path);
  }
  // Hand the directory over last, because its owner can replace the files in it.
  await layout.own(seed);
}
