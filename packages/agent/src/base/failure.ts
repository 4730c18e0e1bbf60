/** Failures of driver actions that the cluster reports to users. */

import { N3xError } from '@n3x/core/base/errors';
import type { RESTART_NEEDED } from '@n3x/core/model/volume/hot-plug';
import { type CANCELLED, type DriverOutcome, type NO_LEASE, PORT_IN_USE } from '@n3x/core/ports/driver';
import type { DISK_FULL, UNCHANGED } from '@n3x/core/ports/snapshots';
import { errorCode } from './files.ts';

/** Stable names for problems of a VM on its host. */
export type FailureReason =
  | typeof UNCHANGED
  | typeof RESTART_NEEDED
  | 'FlakeNotFound'
  | 'AttributeMissing'
  | 'BuildFailed'
  | 'BuildTimedOut'
  | 'BuildKilled'
  | typeof CANCELLED
  | 'NixMissing'
  | 'Unsupported'
  | 'StartFailed'
  | typeof NO_LEASE
  | 'StopFailed'
  | 'StopIgnored'
  | 'NotBuilt'
  | 'KvmMissing'
  | 'QemuMissing'
  | typeof PORT_IN_USE
  | 'NotManaged'
  | 'NotFound'
  | 'NotAdoptable'
  | 'Ambiguous'
  | 'NameTaken'
  | 'StillRunning'
  | 'Collision'
  | 'VolumeMissing'
  | 'DataDropped'
  | 'VolumeStale'
  | 'ImageMissing'
  | 'SecretNotReady'
  | 'VolumeUnstamped'
  | 'PoolMissing'
  | 'PoolFailed'
  | 'MirrorFailed'
  | 'FileSystemFailed'
  | typeof DISK_FULL
  | 'DownloadFailed'
  | 'ChecksumMismatch'
  | 'ImageRefused'
  | 'ConversionFailed'
  | 'SourceUnreachable'
  | 'SourceNotVouched'
  | 'DeviceUnusable'
  | 'OverLimit'
  | 'NotCopied'
  | 'CopyRefused'
  | 'CopyBroken'
  | 'FileRefused'
  | 'HostError';

/** A failed action that a user can do something about. `message` is one line. */
export class DriverFailure extends Error {
  readonly reason: FailureReason;
  readonly retriable: boolean;

  constructor(reason: FailureReason, message: string, retriable: boolean, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.name = 'DriverFailure';
    this.reason = reason;
    this.retriable = retriable;
  }
}

/** The message for a start that came too late for its host's lease. */
export function noLeaseText(name: string): string {
  return `${name} was not started: its host has no lease, or the lease has expired`;
}

/** The failure for a program that could not be started. `spawnError` is the reason, such as `ENOENT`. */
export function cannotRun(reason: FailureReason, program: string, spawnError: string): DriverFailure {
  const message = `cannot run ${program} (${spawnError}): install it on this host, in the PATH of n3xd`;
  return new DriverFailure(reason, message, true);
}

/** A start that failed because host ports of the VM are in use. */
export class PortsInUse extends DriverFailure {
  /** The VM's own ports first, then other used ports that must not replace them. */
  readonly ports: readonly number[];

  constructor(message: string, ports: readonly number[]) {
    super(PORT_IN_USE, message, true);
    this.ports = ports;
  }
}

/**
 * n3xd refuses to use a file, because the Unix user that VMs run as may have replaced it. Actions fail with the reason
 * `FileRefused`.
 */
export class FileRefused extends N3xError {
  constructor(path: string, problem: string, advice = 'remove it, and restart its VM') {
    const message = `${path} ${problem}, so n3xd does not use it: find out who put it there, ${advice}`;
    super('N3X_REFUSED', message, { details: { path, reason: 'FileRefused' } });
  }
}

/** Longest message of an outcome, in characters. */
const MESSAGE_LIMIT = 900;

/** The outcome for an error: a {@link DriverFailure} unchanged, a system error as `DiskFull` or `HostError`. */
export function failedOutcome(error: unknown): DriverOutcome {
  if (error instanceof DriverFailure) {
    const { reason, retriable } = error;
    const ports = error instanceof PortsInUse ? { ports: error.ports } : {};
    return { ok: false, reason, message: oneLine(error.message), retriable, ...ports };
  }
  const code = errorCode(error);
  const message = oneLine(error instanceof Error ? error.message : String(error));
  if (error instanceof FileRefused) return { ok: false, reason: 'FileRefused', message, retriable: true };
  if (code === 'ENOSPC' || code === 'EDQUOT') {
    return { ok: false, reason: 'DiskFull', message: `the host's disk is full: ${message}`, retriable: true };
  }
  return { ok: false, reason: 'HostError', message, retriable: true };
}

function oneLine(text: string): string {
  const line = text.replace(/\s*\n\s*/g, ' | ').trim();
  return line.length > MESSAGE_LIMIT ? `${line.slice(0, MESSAGE_LIMIT)}...` : line;
}
