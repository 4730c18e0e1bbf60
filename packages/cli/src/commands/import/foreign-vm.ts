/**
 * Defines the common description of a VM from another manager (Proxmox, libvirt or Incus), and helpers for the readers
 * that produce it. The readers fill in that manager's defaults.
 */
import type { Boot } from '@n3x/core/model/vm/boot';
import { UsageError } from '../../sdk/errors/usage-error.ts';

/** A piece of a VM's stored data: a disk, the UEFI variables or the state of a TPM. */
export interface Part {
  /** Its name in the configuration, and for `--disk`. */
  readonly key: string;
  /** Its path on the original host, or in an export. */
  readonly path?: string | undefined;
  /** A hint that tells the user where to find the file. */
  readonly where: string;
}

export interface ForeignDisk extends Part {
  /** A bus that n3x supports, or else the manager's name for the bus. */
  readonly bus: string;
  readonly format: string;
  readonly bytes?: number | undefined;
  /** Why the file at `path` cannot be used on its own, like `has a backing file`. */
  readonly obstacle?: string | undefined;
  /** Whether it stays out of backups. */
  readonly isExcluded?: boolean;
}

export interface ForeignNic {
  /** Its name in messages, like `net0`. */
  readonly key: string;
  readonly model: string;
  readonly mac: string | undefined;
  /** The network or bridge that it was connected to, for messages. */
  readonly link: string;
  readonly vlan: string | undefined;
  /** Its position among the cards that the guest saw, from 0. Guests name their cards by position. */
  readonly place: number;
}

/** A VM of another manager. */
export interface ForeignVm {
  readonly name: string | undefined;
  readonly vcpu: number;
  /** The CPU model, in the syntax of `--cpu`. */
  readonly cpu?: string | undefined;
  readonly memoryMib: number;
  readonly os: Boot['os'];
  /** Whether its hardware clock runs in local time instead of UTC. */
  readonly hasLocalTime: boolean;
  readonly firmware: Boot['firmware'];
  /** Whether its firmware enforces Secure Boot as soon as the UEFI variables contain keys. */
  readonly obeysKeys: boolean;
  /** QEMU's machine type. */
  readonly machine: string;
  readonly uuid: string | undefined;
  /** In boot order. */
  readonly disks: readonly ForeignDisk[];
  readonly nics: readonly ForeignNic[];
  /** Whether it tries the network before any disk. */
  readonly bootsFromNet: boolean;
  /** The store of its UEFI variables. */
  readonly variables: Part | undefined;
  readonly tpm: Part | undefined;
  /** Whether the configuration shows that it has used cloud-init. */
  readonly hadCloudInit: boolean;
  /** Whether it ran, or was suspended, when the configuration was written. */
  readonly wasRunning: boolean;
  /** What its owner has written about it. */
  readonly description?: string | undefined;
  readonly tags?: readonly string[];
  /** Whether it is protected against deletion. */
  readonly isProtected?: boolean;
  /** Settings that n3x leaves out. Their values are omitted, because they may be passwords. */
  readonly dropped: readonly string[];
}

/** The messages that an import collects for the user. */
export interface Findings {
  /** What the original had and the new VM lacks. */
  readonly dropped: string[];
  /** What the new VM has in a different form. */
  readonly changed: string[];
  /** Advice and warnings. */
  readonly notes: string[];
  /** Each of these prevents the import, and says how to fix it. */
  readonly problems: string[];
}

/** Bytes of a MiB. */
export const MIB = 1_048_576;

/** Suffix in `dropped` for a passthrough device, whose setting's name does not show that the guest loses hardware. */
export const PASSTHROUGH_NOTE = '(a device of the old host)';
/** Suffix in `dropped` for custom QEMU arguments, which may also have given the guest hardware. */
export const RAW_QEMU_NOTE = '(arguments of QEMU, with any disk, device or firmware in them)';

/** Returns the error for an attempt to import a container. */
export function containerError(): UsageError {
  return new UsageError('it is a container, which has no kernel to boot: create a VM with --image, and copy the data');
}

/** Throws `UsageError` unless a PC can run the guest. */
export function checkArchitecture(architecture = 'x86_64'): void {
  if (/^(?:x86_64|amd64|i[3-6]86)$/.test(architecture)) return;
  throw new UsageError(
    `it is for ${architecture}, and n3x imports only x86 guests: create a new VM, and copy the data`,
  );
}

/** Parses the value of the setting `key` as a whole number above 0. Throws `UsageError`. */
export function parseCount(key: string, text: string): number {
  if (/^\d{1,15}$/.test(text) && Number(text) > 0) return Number(text);
  throw new UsageError(`${key} is "${text}": write a whole number above 0 there`);
}

/** Parses `a=1,b=2`. A value without a key is stored under the key `first`. */
export function parseProperties(text = '', first = ''): Map<string, string> {
  const parts = text.split(',').map((one) => one.trim());
  return new Map(
    parts.filter(Boolean).map((part) => {
      const [, key = first, value = part] = /^([\w-]+)=(.*)$/.exec(part) ?? [];
      return [key, value];
    }),
  );
}

/** Parses a boolean of Proxmox or Incus. */
export function isOn(text: string | undefined): boolean {
  return /^(?:1|on|yes|true)$/i.test(text ?? '');
}

/** An entry for `dropped` with the options of a device that are not in `known`, if there are any. */
export function unknownOptions(device: string, options: Iterable<string>, known: RegExp): string[] {
  const others = [...options].filter((one) => !known.test(one));
  return others.length === 0 ? [] : [`options of ${device} (${others.join(', ')})`];
}
