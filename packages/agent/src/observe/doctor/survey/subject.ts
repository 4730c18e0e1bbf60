/** The host under examination, with or without a running n3xd. */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import type { LocalStatus } from '@n3x/core/api/schemas';
import type { JoinToken } from '@n3x/core/join/token';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Exec } from '../../../base/exec.ts';
import { readIfThere } from '../../../base/files.ts';
import type { AgentConfig } from '../../../config/config.ts';
import type { DiskHealth } from '../../../drivers/smart/disk-health.ts';

/** What only a running n3xd knows. */
export interface Running {
  readonly local: LocalStatus;
  /** Undefined while the host has no state of a cluster. */
  readonly state: ClusterState | undefined;
  readonly hasQuorum: boolean;
  isConnected(hostId: number): boolean;
  /** Whether the fencing watchdog has frozen this VM here. */
  isFrozen(vm: string): boolean;
  /** The daemon's monitor of disk health. What a check finds through it also updates the warnings. */
  readonly disks?: DiskHealth;
}

/** The host under examination. */
export interface Subject {
  readonly config: AgentConfig;
  readonly exec: Exec;
  /** The directory with `proc`, `sys`, `dev`, `etc` and `run`. Tests use their own. */
  readonly root: string;
  readonly running?: Running;
  /** Set to find out whether the host could join. */
  readonly token?: JoinToken | undefined;
}

/** The text of a file, without surrounding space. Undefined if the file is missing. */
export async function textOf(...path: string[]): Promise<string | undefined> {
  return (await readIfThere(join(...path)))?.trim();
}

/**
 * Returns hashes of the machine id, the boot id and the data directory, which tell machines and daemons apart. They are
 * hashed because machine-id(5) forbids sending the id itself. A hash is empty if its value is unknown.
 */
export async function identityHashes({
  root,
  config,
}: Subject): Promise<{ machine: string; boot: string; data: string }> {
  const hash = (text = '') => text && createHash('sha256').update(`n3x doctor ${text}`).digest('hex').slice(0, 16);
  return {
    machine: hash(await textOf(root, 'etc/machine-id')),
    boot: hash(await textOf(root, 'proc/sys/kernel/random/boot_id')),
    data: hash(config.dataDir),
  };
}
