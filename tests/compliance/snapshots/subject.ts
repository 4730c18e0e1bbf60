/** Two hosts with the volume port and the snapshot port, as the suites of these ports need them. */
import type { HostVolume } from '@n3x/core/model/volume/volume';
import type { ObservedSnapshot, SnapshotAction } from '@n3x/core/ports/snapshots';
import type { ObservedCopy, ObservedVolume, VolumeAction, VolumeOutcome } from '@n3x/core/ports/volumes';

/** What a host has reported last. */
export interface Reported {
  volumes: readonly ObservedVolume[];
  copies: readonly ObservedCopy[];
  snapshots: readonly ObservedSnapshot[];
}

/** One host. It lets the other one read everything. */
export interface PoolHost {
  readonly id: number;
  readonly reported: Reported;
  /** Each resolves with the outcome of the action. */
  volume(action: VolumeAction): Promise<VolumeOutcome>;
  snapshot(action: SnapshotAction): Promise<VolumeOutcome>;
  /** A guest starts at this epoch, writes something new, and ends. */
  write(volume: HostVolume, epoch: number): Promise<void>;
  /** Starts the VM `db` with these volumes, which have been written at epoch 1. */
  run(volumes: readonly HostVolume[]): Promise<{ write(): Promise<void>; end(): Promise<void> }>;
  /** Whether its snapshots are full copies. */
  readonly copies: boolean;
  /** Equal for images with equal data. Undefined when the host has no such volume. */
  content(volume: HostVolume): Promise<string | undefined>;
  /** Replaces the daemon, and waits for the first reports of the new one. */
  restart(): Promise<void>;
  /** Whether the other host can reach it. */
  isReachable: boolean;
}

/** Two hosts with empty pools. */
export type PoolHosts = readonly [PoolHost, PoolHost];

/** A small volume in the default pool. */
export function volumeOf(uid: string, sizeMib = 4): HostVolume {
  return { uid, name: 'data', pool: 'default', sizeMib, fsType: 'ext4' };
}

/** The outcome of every action that succeeds. */
export const OK: VolumeOutcome = { ok: true };

/** Creates a volume, and lets a guest write to it at epoch 1. Resolves with its content. */
export async function filled(host: PoolHost, volume: HostVolume): Promise<string | undefined> {
  await host.volume({ type: 'create', volume });
  await host.write(volume, 1);
  return await host.content(volume);
}

/** Takes a snapshot of volumes that were written at epoch 1 or later. */
export function take(host: PoolHost, id: string, ...volumes: HostVolume[]): Promise<VolumeOutcome> {
  return host.snapshot({ type: 'take', id, volumes: volumes.map((volume) => ({ ...volume, writer: 1 })) });
}

let restores = 0;

/** The content of a volume in a snapshot, as a restore shows it. Undefined when the host cannot restore it. */
export async function contentIn(host: PoolHost, snapshot: string, of: HostVolume): Promise<string | undefined> {
  const volume = { ...of, uid: `v900-${++restores}` };
  await host.volume({ type: 'restore', volume, from: { snapshot, uid: of.uid } });
  return await host.content(volume);
}
