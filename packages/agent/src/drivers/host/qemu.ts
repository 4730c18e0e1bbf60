/** Finds the programs and the firmware for image-based VMs. */
import { join } from 'node:path';
import { type QemuFacts, versionRank } from '@n3x/core/model/host/qemu';
import { type Exec, exec } from '../../base/exec.ts';
import { exists } from '../../base/files.ts';

/**
 * The code and the initial variables of OVMF with a flash of 4 MiB. The names are Debian's, and the NixOS module uses
 * them too.
 */
const FIRMWARE_FILES = [
  ['uefi', 'OVMF_CODE_4M.fd', 'OVMF_VARS_4M.fd'],
  ['secure', 'OVMF_CODE_4M.secboot.fd', 'OVMF_VARS_4M.ms.fd'],
] as const;

/** The QEMU, swtpm and firmware files that a host has. */
export interface HostQemu {
  readonly facts: QemuFacts;
  /** Path of the QEMU program. */
  readonly qemu: string;
  readonly swtpm: string | undefined;
  readonly firmwares: ReadonlyMap<string, { readonly firmware: string; readonly variables: string }>;
}

/** Resolves `name` against each directory of the daemon's PATH, and returns the first path that exists. */
export async function onPath(name: string): Promise<string | undefined> {
  for (const directory of (process.env['PATH'] ?? '').split(':')) {
    if (directory !== '' && (await exists(join(directory, name)))) return join(directory, name);
  }
  return undefined;
}

/**
 * Returns the oldest, the newest, and the newest deprecated version of the q35 machine type in the output of `-machine
 * help`. Undefined when it lists none.
 */
export function machineVersions(help: string): Pick<QemuFacts, 'oldest' | 'newest' | 'deprecated'> | undefined {
  const all = [...help.matchAll(/^pc-q35-(\d\d?\.\d\d?) .*?(\(deprecated\))?$/gm)]
    .map(([, version = '', mark]) => ({ version, isDeprecated: mark !== undefined }))
    .sort((a, b) => versionRank(a.version) - versionRank(b.version));
  const oldest = all[0]?.version;
  const newest = all.at(-1)?.version;
  const deprecated = all.findLast(({ isDeprecated }) => isDeprecated)?.version;
  return oldest && newest ? { oldest, newest, ...(deprecated && { deprecated }) } : undefined;
}

/**
 * Finds the host's QEMU. Returns undefined if the host cannot run image-based VMs, whose runners also need socat to
 * shut a guest down. Rejects if QEMU lists no machine types.
 */
export async function findQemu(run: Exec = exec): Promise<HostQemu | undefined> {
  const qemu = process.arch === 'x64' ? await onPath('qemu-system-x86_64') : undefined;
  if (qemu === undefined || (await onPath('socat')) === undefined) return undefined;
  const versions = machineVersions((await run([qemu, '-machine', 'help'], { timeoutMs: 60_000 })).stdout);
  if (versions === undefined) throw new Error('QEMU does not list its machine types');
  const firmwares = new Map<QemuFacts['firmwares'][number], { firmware: string; variables: string }>();
  for (const [kind, code, vars] of FIRMWARE_FILES) {
    const firmware = await onPath(`../share/OVMF/${code}`);
    const variables = await onPath(`../share/OVMF/${vars}`);
    if (firmware !== undefined && variables !== undefined) firmwares.set(kind, { firmware, variables });
  }
  const swtpm = await onPath('swtpm');
  return {
    qemu,
    swtpm,
    firmwares,
    facts: { ...versions, firmwares: ['bios', ...firmwares.keys()], tpm: swtpm !== undefined },
  };
}
