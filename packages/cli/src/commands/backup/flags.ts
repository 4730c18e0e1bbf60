/** The flags of the verbs that make and read backups and files. */
import type { ImportFlags } from '../import/import.ts';

/** Flags of these verbs. Each verb has some of them. */
export interface Flags extends ImportFlags {
  readonly target?: string;
  readonly maxAge?: string;
  readonly wait?: boolean;
  readonly start?: boolean;
  readonly quiesce?: true;
  readonly full?: true;
  readonly force?: true;
  readonly yes?: true;
  readonly allProjects?: true;
  readonly all?: true;
  readonly inPlace?: true;
  readonly cluster?: readonly string[];
}

/** Returns the request fields that say where and how a restored or imported VM is created. */
export function newVmOf({ to, pool, start, strict }: Flags) {
  return { host: to, pool, start, strict };
}

/** The flags that name the key and credential files of a backup target. */
export type TargetFiles = { readonly keyFile: string } & Partial<
  Record<'credentialsFile' | 'caFile' | 'sshKeyFile' | 'knownHostsFile', string>
>;
