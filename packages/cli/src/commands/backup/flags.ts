/** The flags of the verbs that make and read backups and files. */
import type { ImportFlags } from '../import/import.ts';

/** Flags of these verbs. Each verb has some of them. */
export interface Flags extends ImportFlags {
  readonly target?: string;
  /** With `--all`: skip VMs whose backup is this much older than the newest one. A duration, or `any`. */
  readonly maxAge?: string;
  readonly wait?: boolean;
  readonly start?: boolean;
  /** Ask the guest to freeze its file systems for the snapshot. */
  readonly quiesce?: boolean;
  /** Read all data, also what has not changed. */
  readonly full?: true;
  readonly force?: true;
  readonly yes?: true;
  readonly allProjects?: true;
  readonly all?: true;
  /** Replace the data of the existing VM, instead of creating one. */
  readonly inPlace?: true;
  /** With `--all`: the names or ids of the clusters whose backups are restored. */
  readonly cluster?: readonly string[];
}

/** Returns the request fields that say where and how a restored or imported VM is created. */
export function newVmFields({ to, pool, start, strict }: Flags) {
  return { host: to, pool, start, strict };
}

/** The flags that name the key and credential files of a backup target. */
export type TargetFiles = { readonly keyFile: string } & Partial<
  Record<'credentialsFile' | 'caFile' | 'sshKeyFile' | 'knownHostsFile', string>
>;
