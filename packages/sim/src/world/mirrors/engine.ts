/**
 * The interface of a simulated mirror engine, DRBD or Ceph. A mirror's data is modelled as the set of the numbers of
 * its writes.
 */
import type { MirrorAction, ObservedMirror } from '@n3x/core/ports/mirrors';

/** Time in ms between two calls of `work`. */
export const WORK_MS = 100;

/** What an engine can ask about the machines. */
export interface EngineEnvironment {
  /** Whether data passes between two hosts. Without `other`: between a host and Ceph. */
  reaches(hostId: number, other?: number): boolean;
  /** Whether a process has the device open, even a frozen one. */
  isBusy(hostId: number, name: string): boolean;
}

/** A model of an engine on all hosts. */
export interface EngineModel {
  /** Returns the mirrors of this engine on a host. */
  inspect(hostId: number): ObservedMirror[];
  /** `waits`: the action has not ended, and must be called again. */
  act(hostId: number, action: MirrorAction): 'done' | 'failed' | 'waits';
  /**
   * Passes a write to the device. `stored`: the write is on a disk, but the guest gets no acknowledgement. `held`: it
   * is not written yet.
   */
  write(hostId: number, name: string, id: number): 'acknowledged' | 'stored' | 'held';
  /** Whether a write on `hostId` would reach the data of host `other`. */
  reaches(hostId: number, other: number, name: string): boolean;
  /** The size that the device has or would have on a host. */
  sizeMib(hostId: number, name: string): number | undefined;
  /**
   * Returns the data that a host has or can reach, or undefined while the engine itself knows that the data is
   * incomplete.
   */
  data(hostId: number, name: string): ReadonlySet<number> | undefined;
  /** The names of the images that are on no host, because Ceph holds them. */
  shared(): string[];
  /** Runs one step of the engine's background work. Returns the names of the mirrors that it has copied. */
  work(): string[];
  /** The host loses its power, and with `isDiskLost` its pool. */
  powerOff(hostId: number, isDiskLost: boolean): void;
}
