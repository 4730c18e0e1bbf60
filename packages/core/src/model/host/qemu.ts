/** What a host has for image-based VMs, and which machine type such a VM gets. */
import { z } from 'zod';
import type { Boot, BootIdentity } from '../vm/boot.ts';
import { FIRMWARES } from '../vm/boot-limits.ts';

const versionSchema = z.string().regex(/^\d{1,2}\.\d{1,2}$/);

/** The QEMU of a host. */
export const qemuFactsSchema = z.strictObject({
  /** The oldest and the newest version of its machine types. */
  oldest: versionSchema,
  newest: versionSchema,
  /** The newest version that a later QEMU will remove. */
  deprecated: versionSchema.optional(),
  firmwares: z.array(z.enum(FIRMWARES)).max(FIRMWARES.length),
  /** Whether it has swtpm, and so can give a VM a TPM. */
  tpm: z.boolean(),
});
/** The QEMU of a host. */
export type QemuFacts = z.infer<typeof qemuFactsSchema>;

/**
 * Converts a version like `9.2` into a number for comparisons. It also accepts a machine type that ends in a version.
 */
export function versionRank(text: string): number {
  const [, major, minor] = /(\d+)\.(\d+)$/.exec(text) ?? [];
  return Number(major) * 100 + Number(minor);
}

/** The chipset of a machine, with or without a version. */
export function chipsetOf(machine: string): 'q35' | 'i440fx' {
  return machine.includes('q35') ? 'q35' : 'i440fx';
}

/** The machine type, with its version, that a VM must get. Undefined until its first host has chosen one. */
export function pinnedMachine({ machine }: Boot, identity: BootIdentity | undefined): string | undefined {
  // The spec names a full type, and not just a chipset.
  if (machine !== chipsetOf(machine)) return machine;
  // The type from the VM's first host counts as long as the spec has the same chipset.
  const type = identity?.machineType;
  return type !== undefined && chipsetOf(type) === machine ? type : undefined;
}

/** Whether a QEMU has a machine type. */
export function hasMachine({ oldest, newest }: QemuFacts, type: string): boolean {
  return versionRank(oldest) <= versionRank(type) && versionRank(type) <= versionRank(newest);
}

/** The type for a new machine: the newest that all hosts have, so that the VM can move. */
export function commonMachine({ machine }: Boot, own: QemuFacts, others: readonly QemuFacts[]): string {
  const versions = others.map(({ newest }) => newest).filter((version) => hasMachine(own, version));
  const [version = own.newest] = versions.sort((a, b) => versionRank(a) - versionRank(b));
  return `pc-${chipsetOf(machine)}-${version}`;
}

/** What a host lacks for a VM. */
export interface QemuProblem {
  readonly lacks: string;
  /** The remedy to show the user, without the host's name. */
  readonly wayOut: string;
}

function missingPackageProblem(lacks: string, packages: string): QemuProblem {
  return { lacks, wayOut: `set services.n3x.qemu.enable, or install ${packages} and restart n3xd` };
}

/** Why a host cannot run a machine; undefined when it can. */
export function qemuProblem(
  qemu: QemuFacts | undefined,
  boot: Boot,
  identity: BootIdentity | undefined,
): QemuProblem | undefined {
  if (qemu === undefined) return missingPackageProblem('QEMU on x86_64', 'QEMU and socat');
  if (!qemu.firmwares.includes(boot.firmware))
    return missingPackageProblem(boot.firmware === 'secure' ? 'firmware for Secure Boot' : 'UEFI firmware', 'OVMF');
  if (boot.tpm && !qemu.tpm) return missingPackageProblem('swtpm', 'swtpm');
  const type = pinnedMachine(boot, identity);
  if (type === undefined || hasMachine(qemu, type)) return undefined;
  const wayOut = `give the VM --machine pc-${chipsetOf(type)}-${qemu.newest}, or install another QEMU`;
  return { lacks: `the machine type ${type}`, wayOut };
}
